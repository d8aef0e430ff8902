package main

import (
	"encoding/json"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/monitorcmd"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestWhy(t *testing.T) {
	t.Parallel()
	for _, name := range []string{
		"ok", "standby_lost", "failover_recruits", "sync_standbys_stopped", "paused_and_primary_crashed",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNodeWithLineage(t)
			situations[name].change(n)
			got := pgctl(t.Context(), serveNode(t, n), nil, "why")
			if want := situations[name].code; got.code != want {
				t.Errorf("exit code = %d, want %d, as of status", got.code, want)
			}
			checkGolden(t, "why_"+name+".txt", got.transcript("why"))
		})
	}
}

func TestWhy_nofailover(t *testing.T) {
	t.Parallel()
	n := newNodeWithLineage(t)
	loseAllButN2(n)
	n.state.Sync.Durable = n.state.Sync.Durable.Without("n3")
	n.state.Members[1].NoFailover = true
	checkGolden(t, "why_nofailover.txt", pgctl(t.Context(), serveNode(t, n), nil, "why").transcript("why"))
}

// After a power outage on all hosts, n1 does not return and n3 has an empty disk. The commands plan, why and doctor
// must recommend the same action that the forced failover performs.
func TestLastResort(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"plan", "failover"}, {"why"}, {"doctor"}, {"failover", "--accept-data-loss"}} {
		t.Run(args[0], func(t *testing.T) {
			t.Parallel()
			n := newNodeWithLineage(t)
			n.markUnreachable("n1", time.Minute)
			n.editReport("n2", func(r *pgcluster.Report) {
				r.Process, r.PositionKnown, r.Position.LSN, r.Receiver = pgcluster.ProcessCrashed, false, 0, pgcluster.Receiver{}
			})
			n.editReport("n3", func(r *pgcluster.Report) {
				*r = pgcluster.Report{Node: "n3", Role: pgcluster.RoleNone, Process: pgcluster.ProcessStopped}
			})
			n.advanceOperation = scriptOperation("failover", "n2", failover.PhasePromote, failover.PhaseBarrier)
			got := pgctl(t.Context(), serveAs(t, n, "n2"), strings.NewReader("n1\n"), args...)
			checkGolden(t, "last_resort_"+args[0]+".txt", got.transcript(args...))
		})
	}
}

// serveAs starts a server for n, and sets the HTTP address of the members in ids to that server.
func serveAs(t *testing.T, n *node, ids ...pgcluster.NodeID) string {
	t.Helper()
	n.state.Members = slices.Clone(n.state.Members)
	server := serveNode(t, n)
	u, err := url.Parse(server)
	if err != nil {
		t.Fatal(err)
	}
	host, raw, err := net.SplitHostPort(u.Host)
	if err != nil {
		t.Fatal(err)
	}
	port, err := strconv.Atoi(raw)
	if err != nil {
		t.Fatal(err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for i, m := range n.state.Members {
		n.state.Members[i].Host = "127.0.0.1"
		if slices.Contains(ids, m.ID) {
			n.state.Members[i].Host, n.state.Members[i].HTTPPort = host, port
		}
	}
	return server
}

// Without a Raft leader, pgctl queries every node and presents the result as unconfirmed.
func TestWhy_noLeader(t *testing.T) {
	t.Parallel()
	for name, answers := range map[string][]pgcluster.NodeID{
		"no_leader_alone":    {"n1"},
		"no_leader_majority": {"n1", "n2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNodeWithLineage(t)
			situations["no_leader_others_silent"].change(n)
			got := pgctl(t.Context(), serveAs(t, n, answers...), nil, "why")
			if got.code != exitcode.Unknown {
				t.Errorf("exit code = %d, want %d", got.code, exitcode.Unknown)
			}
			checkGolden(t, "why_"+name+".txt", got.transcript("why"))
		})
	}
}

func TestWhy_json(t *testing.T) {
	t.Parallel()
	n := newNodeWithLineage(t)
	situations["no_leader_others_silent"].change(n)
	got := pgctl(t.Context(), serveAs(t, n, "n1"), nil, "why", "--json")
	var w monitorcmd.WhyReport
	if err := json.Unmarshal([]byte(got.out), &w); err != nil {
		t.Fatalf("output is not JSON: %v\n%s", err, got.out)
	}
	if got.code != exitcode.Unknown || w.Confirmed || !slices.Equal(w.Missing, []pgcluster.NodeID{"n2", "n3"}) || len(w.Do) == 0 ||
		len(w.Asked) != 3 || w.Asked[0].Error != "" || w.Asked[1].Error == "" {
		t.Errorf("why --json = %d, %+v", got.code, w)
	}
}
