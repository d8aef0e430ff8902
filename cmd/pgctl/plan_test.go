package main

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// newNodeWithLineage is like newHealthyNode, but adds the epochs, system identifiers and timeline histories that plans
// need.
func newNodeWithLineage(t *testing.T) *node {
	t.Helper()
	n := newHealthyNode(t)
	n.state.Epochs = []failover.Epoch{{Epoch: 4, Node: "n1", Timeline: 3}}
	n.reportLineage()
	return n
}

// reportLineage adds the system identifier and the timeline history to the report of every node.
func (n *node) reportLineage() {
	for _, m := range n.state.Members {
		n.editReport(m.ID, func(r *pgcluster.Report) {
			r.SystemID, r.Lineage = n.state.SystemID, pgcluster.Lineage{{Parent: 1, At: 50, Child: 2}, {Parent: 2, At: 70, Child: 3}}
		})
	}
}

// loseAllButN2 makes n1 and n3 unreachable, and puts the standby n2 behind the primary's last known position.
func loseAllButN2(n *node) {
	situations["failover_recruits"].change(n)
	n.editReport("n2", func(r *pgcluster.Report) { r.Position.LSN -= 0x2000 })
}

func TestPlan(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		args   []string
		change func(*node)
		code   int
	}{
		"failover":          {[]string{"failover"}, func(*node) {}, exitcode.OK},
		"failover_to_other": {[]string{"failover", "n3"}, func(*node) {}, exitcode.OK},
		"failover_blocked":  {[]string{"failover"}, loseAllButN2, exitcode.Failed},
		"failover_one_left": {[]string{"failover"}, func(n *node) {
			n.markUnreachable("n3", 3*time.Hour)
			n.editReport("n1", func(r *pgcluster.Report) { r.Senders = r.Senders[:1] })
		}, exitcode.Failed},
		"failover_paused": {[]string{"failover"}, situations["paused_and_primary_crashed"].change, exitcode.OK},
		"failover_in_place": {[]string{"failover"}, func(n *node) {
			for _, m := range n.state.Members {
				n.editReport(m.ID, func(r *pgcluster.Report) {
					r.Process, r.PositionKnown, r.Senders, r.Receiver = pgcluster.ProcessCrashed, false, nil, pgcluster.Receiver{}
				})
			}
		}, exitcode.OK},
		"switchover":         {[]string{"switchover"}, func(*node) {}, exitcode.OK},
		"switchover_to":      {[]string{"switchover", "n3"}, func(*node) {}, exitcode.OK},
		"switchover_refused": {[]string{"switchover", "n3"}, situations["standby_lost"].change, exitcode.Failed},
		"long_names":         {[]string{"failover"}, useLongNames, exitcode.Failed},
		"unconfirmed":        {[]string{"switchover"}, func(n *node) { n.leader = "" }, exitcode.Unknown},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNodeWithLineage(t)
			tt.change(n)
			args := append([]string{"plan"}, tt.args...)
			got := pgctl(t.Context(), serveNode(t, n), nil, args...)
			if got.code != tt.code {
				t.Errorf("exit code = %d, want %d", got.code, tt.code)
			}
			checkGolden(t, "plan_"+name+".txt", got.transcript(args...))
		})
	}
}

func TestPlan_json(t *testing.T) {
	t.Parallel()
	n := newNodeWithLineage(t)
	got := pgctl(t.Context(), serveNode(t, n), nil, "plan", "switchover", "n3", "--json")
	var printed client.ClusterPlan
	if err := json.Unmarshal([]byte(got.out), &printed); err != nil || got.code != exitcode.OK {
		t.Fatalf("exit code %d, %v\n%s", got.code, err, got.out)
	}
	want := client.ClusterPlan{
		Plan: failover.PlanSwitchover(n.state, n.view, failover.DefaultPolicy(), "n3"), SeenBy: "n2", Confirmed: true,
	}
	if diff := cmp.Diff(want, printed); diff != "" {
		t.Errorf("plan --json (-want +printed):\n%s", diff)
	}
}
