package failover_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// threeVoterGroup returns the Raft group of steadyState, with n2 as the leader.
func threeVoterGroup() failover.Group {
	return failover.Group{Leader: "n2", Confirmed: true, Servers: []failover.Server{
		{ID: "n1", Voter: true}, {ID: "n2", Voter: true}, {ID: "n3", Voter: true},
	}}
}

// healthyReport adds the lease and the clock reading that Examine expects of a healthy node.
func healthyReport(r *pgcluster.Report) { r.LeaseLeft, r.Wall = 3*time.Second, examinedAt }

var examinedAt = time.Date(2026, 11, 22, 3, 0, 0, 0, time.UTC)

func TestExamine(t *testing.T) {
	t.Parallel()
	clockOffset := func(d time.Duration) reportChange { return func(r *pgcluster.Report) { r.Wall = examinedAt.Add(d) } }
	withFreeMB := func(mb uint64) reportChange {
		return func(r *pgcluster.Report) {
			r.Disks = []pgcluster.Disk{
				{Use: "data", Path: "/pg", Free: mb << 20, Total: 1000 << 20},
				{Use: "wal", Path: "/pg/pg_wal", Free: mb << 20, Total: 1000 << 20},
			}
		}
	}
	healthyView := func() failover.View {
		return newView(primary(healthyReport), standby("n2", healthyReport), standby("n3", healthyReport))
	}
	viewWithN3 := func(c ...reportChange) failover.View {
		return newView(primary(healthyReport), standby("n2", healthyReport), standby("n3", append([]reportChange{healthyReport}, c...)...))
	}
	viewWithN1 := func(c ...reportChange) failover.View {
		return newView(primary(append([]reportChange{healthyReport}, c...)...), standby("n2", healthyReport), standby("n3", healthyReport))
	}
	group := func(edit func(*failover.Group)) failover.Group {
		g := threeVoterGroup()
		edit(&g)
		return g
	}
	tests := []struct {
		name  string
		state failover.State
		view  failover.View
		group failover.Group
		want  []string
	}{
		{"all is well", steadyState(), healthyView(), threeVoterGroup(), nil},
		{
			"no leader", steadyState(), healthyView(), group(func(g *failover.Group) { g.Leader, g.Confirmed = "", false }),
			[]string{"XPD-D002 critical"},
		},
		{
			"a standby is lost", steadyState(), newView(primary(healthyReport, func(r *pgcluster.Report) { r.Senders = r.Senders[:1] }), standby("n2", healthyReport)), threeVoterGroup(),
			[]string{"XPD-D008 warning n3", "XPD-D003 warning", "XPD-D009 warning n1", "XPD-D009 warning n2"},
		},
		{
			"the primary and a standby are lost", steadyState(), newView(standby("n2", healthyReport, notStreaming)), threeVoterGroup(),
			[]string{"XPD-D001 critical", "XPD-D003 critical", "XPD-D008 warning n1", "XPD-D008 warning n2", "XPD-D008 warning n3"},
		},
		{
			"one does not vote", steadyState(), healthyView(), group(func(g *failover.Group) { g.Servers[2].Voter = false }),
			[]string{"XPD-D003 warning", "XPD-D004 warning n3"},
		},
		{"the leader is on the primary", steadyState(), healthyView(), group(func(g *failover.Group) { g.Leader = "n1" }), []string{"XPD-D005 warning n1"}},
		{
			"paused", changeState(steadyState(), func(s *failover.State) {
				s.Paused = &failover.Pause{Until: examinedAt.Add(time.Hour), Reason: "cables"}
			}), healthyView(), threeVoterGroup(),
			[]string{"XPD-D006 warning"},
		},
		{
			"paused while the primary is down",
			changeState(steadyState(), func(s *failover.State) {
				s.Paused = &failover.Pause{Until: examinedAt.Add(time.Hour), Reason: "cables"}
			}),
			newView(primary(healthyReport, crashed), standby("n2", healthyReport, notStreaming), standby("n3", healthyReport, notStreaming)), threeVoterGroup(),
			[]string{"XPD-D001 critical", "XPD-D007 critical", "XPD-D006 warning", "XPD-D008 warning n1", "XPD-D008 warning n2", "XPD-D008 warning n3"},
		},
		{
			"far behind", steadyState(), newView(
				primary(healthyReport, func(r *pgcluster.Report) { r.Position.LSN = 17<<20 + 100 }),
				standby("n2", healthyReport, func(r *pgcluster.Report) { r.Position.LSN = 17<<20 + 100 }), standby("n3", healthyReport)), threeVoterGroup(),
			[]string{"XPD-D010 warning n3"},
		},
		{
			"16 MB behind", steadyState(), newView(
				primary(healthyReport, func(r *pgcluster.Report) { r.Position.LSN = 16<<20 + 100 }),
				standby("n2", healthyReport, func(r *pgcluster.Report) { r.Position.LSN = 16<<20 + 100 }), standby("n3", healthyReport)), threeVoterGroup(),
			nil,
		},
		{"replays slowly", steadyState(), viewWithN1(func(r *pgcluster.Report) { r.Senders[1].ReplayLag = 11 * time.Second }), threeVoterGroup(), []string{"XPD-D011 warning n3"}},
		{"10 % free", steadyState(), viewWithN3(withFreeMB(100)), threeVoterGroup(), nil},
		{"less than 10 % free", steadyState(), viewWithN3(withFreeMB(99)), threeVoterGroup(), []string{"XPD-D012 warning n3"}},
		{"5 % free", steadyState(), viewWithN3(withFreeMB(50)), threeVoterGroup(), []string{"XPD-D012 warning n3"}},
		{"less than 5 % free", steadyState(), viewWithN3(withFreeMB(49)), threeVoterGroup(), []string{"XPD-D012 critical n3"}},
		{
			"nobody can connect", steadyState(), viewWithN3(func(r *pgcluster.Report) { r.ConnectStalled = 2 * time.Second }), threeVoterGroup(),
			[]string{"XPD-D013 critical n3"},
		},
		{"the disk with the data hangs", steadyState(), viewWithN3(dataDiskStalled), threeVoterGroup(), []string{"XPD-D014 critical n3"}},
		{"the disk hangs", steadyState(), viewWithN3(func(r *pgcluster.Report) { r.WriteStalled = 5 * time.Second }), threeVoterGroup(), []string{"XPD-D014 critical n3"}},
		{
			"the primary refuses writes", steadyState(), viewWithN1(refusingWrites(time.Second)), threeVoterGroup(),
			[]string{"XPD-D001 critical", "XPD-D014 critical n1"},
		},
		{"a former primary could not write, and has no room yet", steadyState(), viewWithN3(refusingWrites(time.Hour)), threeVoterGroup(), []string{"XPD-D014 critical n3"}},
		{"roles with MD5 passwords", steadyState(), viewWithN3(func(r *pgcluster.Report) { r.MD5Roles = []string{"shop"} }), threeVoterGroup(), []string{"XPD-D058 warning n3"}},
		{
			"a feature reports a finding", steadyState(),
			viewWithN3(func(r *pgcluster.Report) {
				r.Findings = []pgcluster.ReportedFinding{{Code: "XPD-D050", Severity: "warning", Problem: "a sink fails", Do: "fix the sink"}}
			}),
			threeVoterGroup(),
			[]string{"XPD-D050 warning n3"},
		},
		{"another collation version", steadyState(), viewWithN3(func(r *pgcluster.Report) { r.Collations = []string{"shop"} }), threeVoterGroup(), []string{"XPD-D035 warning n3"}},
		{"no lease", steadyState(), viewWithN3(func(r *pgcluster.Report) { r.LeaseLeft = 0 }), threeVoterGroup(), []string{"XPD-D015 warning n3"}},
		{
			"configuration", steadyState(), viewWithN1(func(r *pgcluster.Report) {
				r.Pending, r.Refused, r.Overrides = []string{"max_connections"}, []string{"work_mem: bad"}, []string{"fsync"}
				r.Weak, r.LogicalSlots = []string{"role app"}, []string{"cdc"}
			}), threeVoterGroup(),
			[]string{"XPD-D016 warning n1", "XPD-D017 warning n1", "XPD-D018 warning n1", "XPD-D019 warning n1", "XPD-D020 warning n1"},
		},
		{
			"a logical slot to copy", steadyState(), viewWithN3(func(r *pgcluster.Report) { r.UncopiedSlots = []string{"cdc"} }), threeVoterGroup(),
			[]string{"XPD-D029 warning n3"},
		},
		{
			"files of another CA", steadyState(), viewWithN3(func(r *pgcluster.Report) { r.UnusedTLS = "of another CA" }), threeVoterGroup(),
			[]string{"XPD-D032 warning n3"},
		},
		{
			"a promotion would fail", steadyState(), viewWithN3(loginsFail), threeVoterGroup(),
			[]string{"XPD-D030 warning n3"},
		},
		{
			"the archiver fails", steadyState(), viewWithN1(func(r *pgcluster.Report) {
				r.Archive = &pgcluster.Archive{Waiting: 3, Failed: "000000010000000000000004"}
			}), threeVoterGroup(),
			[]string{"XPD-D033 warning n1"},
		},
		{"the archiver is busy", steadyState(), viewWithN1(func(r *pgcluster.Report) { r.Archive = &pgcluster.Archive{Waiting: 3} }), threeVoterGroup(), nil},
		{
			"slots that hold WAL, or lost it", steadyState(), viewWithN1(func(r *pgcluster.Report) {
				r.Slots = []pgcluster.SlotWAL{{Slot: "xpd_1_n3", Bytes: 1 << 30}, {Slot: "cdc", Lost: true}, {Slot: "xpd_1_n2", Lost: true}}
			}), threeVoterGroup(),
			[]string{"XPD-D031 warning n1", "XPD-D031 warning n1"},
		},
		{
			"WAL set aside", steadyState(), viewWithN3(func(r *pgcluster.Report) {
				r.SetAside = []pgcluster.SetAside{{At: examinedAt, Bytes: 1, Path: "/aside/1"}}
			}), threeVoterGroup(),
			[]string{"XPD-D021 notice n3"},
		},
		{"a clock is a second off", steadyState(), viewWithN3(clockOffset(-time.Second)), threeVoterGroup(), nil},
		{"a clock is late", steadyState(), viewWithN3(clockOffset(-1100 * time.Millisecond)), threeVoterGroup(), []string{"XPD-D026 warning n3"}},
		{"the primary's clock is early", steadyState(), viewWithN1(clockOffset(time.Minute)), threeVoterGroup(), []string{"XPD-D026 warning n1"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			tt.view.Wall = examinedAt
			var got []string
			for _, f := range failover.Examine(tt.state, tt.view, failover.DefaultPolicy(), tt.group) {
				got = append(got, strings.TrimSpace(string(f.Code)+" "+string(f.Severity)+" "+string(f.Node)))
				if f.Problem == "" || f.Do == "" {
					t.Errorf("%s says %q, do %q", f.Code, f.Problem, f.Do)
				}
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("findings (-want +got):\n%s", diff)
			}
		})
	}
}

// A node that was just removed is still a Raft voter. The finding must advise waiting, not restarting the node.
func TestExamine_removed(t *testing.T) {
	t.Parallel()
	g := threeVoterGroup()
	g.Servers = append(g.Servers, failover.Server{ID: "n4", Voter: true})
	v := newView(primary(healthyReport), standby("n2", healthyReport), standby("n3", healthyReport))
	got := failover.Examine(steadyState(), v, failover.DefaultPolicy(), g)
	if len(got) != 1 || got[0].Code != failover.CodeFewVoters || !strings.HasPrefix(got[0].Do, "wait: n4 was removed") {
		t.Errorf("found %+v, want the advice to wait for the removal of n4", got)
	}
}

// A witness has no data disk, lease or PostgreSQL, so their absence is not a finding.
func TestExamine_witness(t *testing.T) {
	t.Parallel()
	s := changeState(steadyState(), func(s *failover.State) { s.Members = append(s.Members, pgcluster.Member{ID: "n4", Witness: true}) })
	v := newView(primary(healthyReport), standby("n2", healthyReport), standby("n3", healthyReport), newReport("n4", pgcluster.RoleNone, []reportChange{withoutData}))
	if got := failover.Examine(s, v, failover.DefaultPolicy(), threeVoterGroup()); len(got) > 0 {
		t.Errorf("found %+v, want nothing", got)
	}
}

func TestLookAndCompare(t *testing.T) {
	t.Parallel()
	s, p := steadyState(), failover.DefaultPolicy()
	v := newView(primary(healthyReport), standby("n2", healthyReport), standby("n3", healthyReport))
	lost := map[pgcluster.NodeID]time.Duration{"n1": 0, "n2": 0, "n3": 0}
	one := failover.Look("n1", s, v, p, threeVoterGroup(), lost)
	two := failover.Look("n2", s, withStaleReport(v, standby("n3", healthyReport), 4*time.Second), p, threeVoterGroup(), map[pgcluster.NodeID]time.Duration{"n1": 6 * time.Second})
	if diff := cmp.Diff([]failover.Peer{{Node: "n1", Lost: 6 * time.Second}, {Node: "n3", Heard: 4 * time.Second, Lost: -1}}, two.Peers); diff != "" {
		t.Errorf("n2 sees (-want +got):\n%s", diff)
	}
	two.Epoch = 0
	var got []string
	for _, f := range failover.Compare([]pgcluster.NodeID{"n1", "n2", "n3"}, []failover.Sight{one, two}) {
		got = append(got, string(f.Code)+" "+string(f.Node)+" "+f.Problem)
	}
	want := []string{
		"XPD-D024 n1 the node's PostgreSQL is unreachable from every node that responds to pgctl",
		"XPD-D025 n2 the node is on epoch 0, but other nodes are on epoch 1",
		"XPD-D022 n3 the node's xpd does not respond to pgctl",
		"XPD-D023 n3 the node's xpd is unreachable from n2",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("findings (-want +got):\n%s", diff)
	}
}
