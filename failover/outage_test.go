package failover_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestStep_noLeader(t *testing.T) {
	t.Parallel()
	leaderContact := func(leader, before time.Duration) func(*pgcluster.Report) {
		return func(r *pgcluster.Report) { r.LeaderFor, r.Leaderless = leader, before }
	}
	const s = time.Second
	alone := []pgcluster.Report{primary(leaderContact(4*s, 130*s)), standby("n3", leaderContact(3*s, 0))} // n3 has just started.
	for name, tt := range map[string]struct {
		reports []pgcluster.Report
		history []failover.Event
		want    string // A prefix of the event's reason, or "" for no event.
	}{
		"two of three were gone, and one is back": {reports: alone, want: "no Raft leader for 2m10s, until 2026-11-21T11:59:56Z: "},
		"none of them heard one, and the first to lose it was n2": {
			reports: []pgcluster.Report{primary(leaderContact(4*s, 20*s)), standby("n2", leaderContact(3*s, 90*s))}, want: "no Raft leader for 20s, ",
		},
		"recorded already":         {reports: alone, history: []failover.Event{{At: noon.Add(-s), Kind: "no leader"}}},
		"there was one before":     {reports: alone, history: []failover.Event{{At: noon.Add(-time.Minute), Kind: "no leader"}}, want: "no Raft leader for 2m10s, "},
		"n2 was cut off alone":     {reports: []pgcluster.Report{primary(leaderContact(9000*s, 0)), standby("n2", leaderContact(4*s, 600*s)), standby("n3", leaderContact(9000*s, 0))}},
		"an election":              {reports: []pgcluster.Report{primary(leaderContact(4*s, 0)), standby("n2", leaderContact(4*s, 0))}},
		"not every node has said":  {reports: []pgcluster.Report{primary(leaderContact(s, 130*s)), standby("n3", leaderContact(s, 0))}},
		"who would have heard one": {reports: []pgcluster.Report{primary(leaderContact(100*s, 130*s)), standby("n2", leaderContact(4*s, 226*s))}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			st := steadyState()
			st.History = tt.history
			v := newView(tt.reports...)
			v.Wall = noon
			next, _ := failover.Decide(st, v, policy)
			got := ""
			for _, e := range next.History[len(tt.history):] {
				if e.Kind == "no leader" {
					got += e.Reason
				}
			}
			if (got == "") != (tt.want == "") || !strings.HasPrefix(got, tt.want) {
				t.Errorf("recorded %q, want %q", got, tt.want)
			}
			again, _ := failover.Decide(next, v, policy)
			if len(again.History) != len(next.History) {
				t.Errorf("recorded twice: %+v", again.History)
			}
		})
	}
}
