package failover_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// threeVote is the Raft group of steady, led by n2.
func threeVote() failover.Group {
	return failover.Group{Leader: "n2", Confirmed: true, Servers: []failover.Server{
		{ID: "n1", Voter: true}, {ID: "n2", Voter: true}, {ID: "n3", Voter: true},
	}}
}

// healthyReport adds the lease and the clock reading that Examine expects of a healthy node.
func healthyReport(r *pgcluster.Report) { r.LeaseLeft, r.Wall = 3*time.Second, examined }

var examined = time.Date(2026, 11, 22, 3, 0, 0, 0, time.UTC)

func TestExamine(t *testing.T) {
	t.Parallel()
	off := func(d time.Duration) change { return func(r *pgcluster.Report) { r.Wall = examined.Add(d) } }
	free := func(mb uint64) change {
		return func(r *pgcluster.Report) {
			r.Disks = []pgcluster.Disk{
				{Use: "data", Path: "/pg", Free: mb << 20, Total: 1000 << 20},
				{Use: "wal", Path: "/pg/pg_wal", Free: mb << 20, Total: 1000 << 20},
			}
		}
	}
	all := func() failover.View {
		return see(primary(healthyReport), standby("n2", healthyReport), standby("n3", healthyReport))
	}
	n3 := func(c ...change) failover.View {
		return see(primary(healthyReport), standby("n2", healthyReport), standby("n3", append([]change{healthyReport}, c...)...))
	}
	n1 := func(c ...change) failover.View {
		return see(primary(append([]change{healthyReport}, c...)...), standby("n2", healthyReport), standby("n3", healthyReport))
	}
	group := func(edit func(*failover.Group)) failover.Group {
		g := threeVote()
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
		{"all is well", steady(), all(), threeVote(), nil},
		{
			"no leader", steady(), all(), group(func(g *failover.Group) { g.Leader, g.Confirmed = "", false }),
			[]string{"XPD-D002 critical"},
		},
		{
			"a standby is lost", steady(), see(primary(healthyReport, func(r *pgcluster.Report) { r.Senders = r.Senders[:1] }), standby("n2", healthyReport)), threeVote(),
			[]string{"XPD-D008 warning n3", "XPD-D003 warning", "XPD-D009 warning n1", "XPD-D009 warning n2"},
		},
		{
			"the primary and a standby are lost", steady(), see(standby("n2", healthyReport, cut)), threeVote(),
			[]string{"XPD-D001 critical", "XPD-D003 critical", "XPD-D008 warning n1", "XPD-D008 warning n2", "XPD-D008 warning n3"},
		},
		{
			"one does not vote", steady(), all(), group(func(g *failover.Group) { g.Servers[2].Voter = false }),
			[]string{"XPD-D003 warning", "XPD-D004 warning n3"},
		},
		{"the leader is on the primary", steady(), all(), group(func(g *failover.Group) { g.Leader = "n1" }), []string{"XPD-D005 warning n1"}},
		{
			"paused", with(steady(), func(s *failover.State) { s.Paused = &failover.Pause{Until: examined.Add(time.Hour), Reason: "cables"} }), all(), threeVote(),
			[]string{"XPD-D006 warning"},
		},
		{
			"paused while the primary is down",
			with(steady(), func(s *failover.State) { s.Paused = &failover.Pause{Until: examined.Add(time.Hour), Reason: "cables"} }),
			see(primary(healthyReport, crashed), standby("n2", healthyReport, cut), standby("n3", healthyReport, cut)), threeVote(),
			[]string{"XPD-D001 critical", "XPD-D007 critical", "XPD-D006 warning", "XPD-D008 warning n1", "XPD-D008 warning n2", "XPD-D008 warning n3"},
		},
		{
			"far behind", steady(), see(
				primary(healthyReport, func(r *pgcluster.Report) { r.Position.LSN = 17<<20 + 100 }),
				standby("n2", healthyReport, func(r *pgcluster.Report) { r.Position.LSN = 17<<20 + 100 }), standby("n3", healthyReport)), threeVote(),
			[]string{"XPD-D010 warning n3"},
		},
		{
			"16 MB behind", steady(), see(
				primary(healthyReport, func(r *pgcluster.Report) { r.Position.LSN = 16<<20 + 100 }),
				standby("n2", healthyReport, func(r *pgcluster.Report) { r.Position.LSN = 16<<20 + 100 }), standby("n3", healthyReport)), threeVote(),
			nil,
		},
		{"replays slowly", steady(), n1(func(r *pgcluster.Report) { r.Senders[1].ReplayLag = 11 * time.Second }), threeVote(), []string{"XPD-D011 warning n3"}},
		{"10 % free", steady(), n3(free(100)), threeVote(), nil},
		{"less than 10 % free", steady(), n3(free(99)), threeVote(), []string{"XPD-D012 warning n3"}},
		{"5 % free", steady(), n3(free(50)), threeVote(), []string{"XPD-D012 warning n3"}},
		{"less than 5 % free", steady(), n3(free(49)), threeVote(), []string{"XPD-D012 critical n3"}},
		{
			"nobody can connect", steady(), n3(func(r *pgcluster.Report) { r.ConnectStalled = 2 * time.Second }), threeVote(),
			[]string{"XPD-D013 critical n3"},
		},
		{"the disk with the data hangs", steady(), n3(dead), threeVote(), []string{"XPD-D014 critical n3"}},
		{"the disk hangs", steady(), n3(func(r *pgcluster.Report) { r.WriteStalled = 5 * time.Second }), threeVote(), []string{"XPD-D014 critical n3"}},
		{
			"the primary refuses writes", steady(), n1(refusing(time.Second)), threeVote(),
			[]string{"XPD-D001 critical", "XPD-D014 critical n1"},
		},
		{"a former primary could not write, and has no room yet", steady(), n3(refusing(time.Hour)), threeVote(), []string{"XPD-D014 critical n3"}},
		{"roles with MD5 passwords", steady(), n3(func(r *pgcluster.Report) { r.MD5Roles = []string{"shop"} }), threeVote(), []string{"XPD-D058 warning n3"}},
		{
			"a feature reports a finding", steady(),
			n3(func(r *pgcluster.Report) {
				r.Findings = []pgcluster.ReportedFinding{{Code: "XPD-D050", Severity: "warning", Problem: "a sink fails", Do: "fix the sink"}}
			}),
			threeVote(),
			[]string{"XPD-D050 warning n3"},
		},
		{"another collation version", steady(), n3(func(r *pgcluster.Report) { r.Collations = []string{"shop"} }), threeVote(), []string{"XPD-D035 warning n3"}},
		{"no lease", steady(), n3(func(r *pgcluster.Report) { r.LeaseLeft = 0 }), threeVote(), []string{"XPD-D015 warning n3"}},
		{
			"configuration", steady(), n1(func(r *pgcluster.Report) {
				r.Pending, r.Refused, r.Overrides = []string{"max_connections"}, []string{"work_mem: bad"}, []string{"fsync"}
				r.Weak, r.LogicalSlots = []string{"role app"}, []string{"cdc"}
			}), threeVote(),
			[]string{"XPD-D016 warning n1", "XPD-D017 warning n1", "XPD-D018 warning n1", "XPD-D019 warning n1", "XPD-D020 warning n1"},
		},
		{
			"a logical slot to copy", steady(), n3(func(r *pgcluster.Report) { r.UncopiedSlots = []string{"cdc"} }), threeVote(),
			[]string{"XPD-D029 warning n3"},
		},
		{
			"files of another CA", steady(), n3(func(r *pgcluster.Report) { r.UnusedTLS = "of another CA" }), threeVote(),
			[]string{"XPD-D032 warning n3"},
		},
		{
			"a promotion would fail", steady(), n3(unready), threeVote(),
			[]string{"XPD-D030 warning n3"},
		},
		{
			"the archiver fails", steady(), n1(func(r *pgcluster.Report) {
				r.Archive = &pgcluster.Archive{Waiting: 3, Failed: "000000010000000000000004"}
			}), threeVote(),
			[]string{"XPD-D033 warning n1"},
		},
		{"the archiver is busy", steady(), n1(func(r *pgcluster.Report) { r.Archive = &pgcluster.Archive{Waiting: 3} }), threeVote(), nil},
		{
			"slots that hold WAL, or lost it", steady(), n1(func(r *pgcluster.Report) {
				r.Slots = []pgcluster.SlotWAL{{Slot: "xpd_1_n3", Bytes: 1 << 30}, {Slot: "cdc", Lost: true}, {Slot: "xpd_1_n2", Lost: true}}
			}), threeVote(),
			[]string{"XPD-D031 warning n1", "XPD-D031 warning n1"},
		},
		{
			"WAL set aside", steady(), n3(func(r *pgcluster.Report) {
				r.SetAside = []pgcluster.SetAside{{At: examined, Bytes: 1, Path: "/aside/1"}}
			}), threeVote(),
			[]string{"XPD-D021 notice n3"},
		},
		{"a clock is a second off", steady(), n3(off(-time.Second)), threeVote(), nil},
		{"a clock is late", steady(), n3(off(-1100 * time.Millisecond)), threeVote(), []string{"XPD-D026 warning n3"}},
		{"the primary's clock is early", steady(), n1(off(time.Minute)), threeVote(), []string{"XPD-D026 warning n1"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			tt.view.Wall = examined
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

// Nobody is told to start a node again that was removed a moment ago.
func TestExamine_removed(t *testing.T) {
	t.Parallel()
	g := threeVote()
	g.Servers = append(g.Servers, failover.Server{ID: "n4", Voter: true})
	v := see(primary(healthyReport), standby("n2", healthyReport), standby("n3", healthyReport))
	got := failover.Examine(steady(), v, failover.DefaultPolicy(), g)
	if len(got) != 1 || got[0].Code != failover.CodeFewVoters || !strings.HasPrefix(got[0].Do, "wait: n4 was removed") {
		t.Errorf("found %+v, want that n4 votes yet, and to wait", got)
	}
}

// A witness has no disk, no lease and no PostgreSQL to be found fault with.
func TestExamine_witness(t *testing.T) {
	t.Parallel()
	s := with(steady(), func(s *failover.State) { s.Members = append(s.Members, pgcluster.Member{ID: "n4", Witness: true}) })
	v := see(primary(healthyReport), standby("n2", healthyReport), standby("n3", healthyReport), report("n4", pgcluster.RoleNone, []change{empty}))
	if got := failover.Examine(s, v, failover.DefaultPolicy(), threeVote()); len(got) > 0 {
		t.Errorf("found %+v, want nothing", got)
	}
}

func TestLookAndCompare(t *testing.T) {
	t.Parallel()
	s, p := steady(), failover.DefaultPolicy()
	v := see(primary(healthyReport), standby("n2", healthyReport), standby("n3", healthyReport))
	lost := map[pgcluster.NodeID]time.Duration{"n1": 0, "n2": 0, "n3": 0}
	one := failover.Look("n1", s, v, p, threeVote(), lost)
	two := failover.Look("n2", s, silent(v, standby("n3", healthyReport), 4*time.Second), p, threeVote(), map[pgcluster.NodeID]time.Duration{"n1": 6 * time.Second})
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
