package failover_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

func damaged(r *pgcluster.Report) { r.Damaged = "open pg_control: no such file or directory" }

func partlyRewound(r *pgcluster.Report) { crashed(r); r.Torn = true }

func lacking(r *pgcluster.Report) { r.Lacks = []string{"locale de_DE.UTF-8 (database shop)"} }

// full is a disk without room for another file of WAL.
func full(r *pgcluster.Report) {
	r.Disks = []pgcluster.Disk{{Use: "data", Path: "/pg", Free: 3 << 20, Total: 900 << 20}}
}

func certificateEnds(in time.Duration) change {
	return func(r *pgcluster.Report) { r.CertificateEnds = examined.Add(in) }
}

func locked(q pgcluster.LockQueue) change {
	return func(r *pgcluster.Report) { r.Locks = []pgcluster.LockQueue{q} }
}

// findingsText is all that is said of a cluster.
func findingsText(s failover.State, v failover.View) string {
	v.Wall = examined
	var b strings.Builder
	for _, f := range failover.Examine(s, v, policy, threeVote()) {
		fmt.Fprintf(&b, "%s %s %s: %s; DO %s\n", f.Code, f.Severity, f.Node, f.Problem, f.Do)
	}
	return b.String()
}

func TestExamine_suggestsRemedies(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	three := func(one, two, three change) failover.View {
		return see(primary(healthyReport, one), standby("n2", healthyReport, two), standby("n3", healthyReport, three))
	}
	index := pgcluster.LockQueue{PID: 4711, User: "ann", Program: "psql", State: "idle in transaction", Database: "xpd", Waiting: 3, For: 12 * time.Second}
	ours := index
	ours.Service = true
	for _, tt := range []struct {
		name     string
		state    failover.State
		view     failover.View
		level    failover.Level
		says     []string
		saysNone string
	}{
		{
			name: "a control file is gone", view: three(healthyReport, healthyReport, damaged), level: failover.LevelDegraded,
			says: []string{"XPD-D036 critical n3", "pgctl reclone n3"},
		},
		{
			name: "that of the primary", view: three(damaged, healthyReport, healthyReport), level: failover.LevelDegraded,
			says: []string{"XPD-D036 critical n1", "pgctl switchover"},
		},
		{
			name: "a host lacks a locale", view: three(healthyReport, lacking, healthyReport), level: failover.LevelOK,
			says: []string{"XPD-D037 warning n2", "de_DE.UTF-8"},
		},
		{
			name: "both standbys lack it", view: three(healthyReport, lacking, lacking), level: failover.LevelDegraded,
			says: []string{"XPD-D009 warning n1", "not ready"},
		},
		{name: "all lack it: no node is worse than another", view: three(lacking, lacking, lacking), level: failover.LevelOK, saysNone: "XPD-D009"},
		{
			name: "an old PostgreSQL runs", level: failover.LevelOK,
			view: three(healthyReport, healthyReport, func(r *pgcluster.Report) { r.Version, r.Installed = "15.18", "15.20" }),
			says: []string{"XPD-D038 warning n3", "15.18", "15.20", "pgctl restart"},
		},
		{name: "a certificate lasts", view: three(healthyReport, healthyReport, certificateEnds(31*day)), level: failover.LevelOK, saysNone: "XPD"},
		{name: "it ends within 30 days", view: three(healthyReport, healthyReport, certificateEnds(29*day)), level: failover.LevelOK, says: []string{"XPD-D039 warning n3", "xpd certs"}},
		{name: "it ends tomorrow", view: three(healthyReport, healthyReport, certificateEnds(day)), level: failover.LevelDegraded, says: []string{"XPD-D039 critical n3"}},
		{
			name: "it has ended, and the node is not heard any more", level: failover.LevelDegraded,
			view: silent(three(without("n3"), healthyReport, healthyReport), standby("n3", healthyReport, certificateEnds(-time.Minute)), time.Minute),
			says: []string{"XPD-D039 critical n3", "expired at"}, saysNone: "systemctl start",
		},
		{
			name: "this node's has ended, and it hears nobody", level: failover.LevelNoWrites,
			view: see(standby("n2", healthyReport, cut, certificateEnds(-time.Minute))),
			says: []string{"XPD-D039 critical n2"}, saysNone: "systemctl start",
		},
		{
			name: "the service waits for a lock", view: three(locked(ours), healthyReport, healthyReport), level: failover.LevelNoWrites,
			says: []string{"XPD-D001 critical", "session 4711 of ann (psql)", "idle in transaction", "pg_terminate_backend(4711)"},
		},
		{name: "others do", view: three(locked(index), healthyReport, healthyReport), level: failover.LevelOK, says: []string{"XPD-D040 warning n1", "pg_terminate_backend(4711)"}},
		{
			name: "for a prepared transaction", view: three(locked(pgcluster.LockQueue{Database: "xpd", Waiting: 1, For: time.Minute, Service: true}), healthyReport, healthyReport),
			level: failover.LevelNoWrites, says: []string{"ROLLBACK PREPARED"}, saysNone: "pg_terminate_backend",
		},
		{
			name: "one node cannot connect to another", level: failover.LevelOK,
			view: three(healthyReport, func(r *pgcluster.Report) { r.Unreached = []pgcluster.NodeID{"n1"} }, healthyReport),
			says: []string{"XPD-D024 warning n1", "from n2"},
		},
		{
			name: "nor has it tried again since that was started", level: failover.LevelOK, saysNone: "XPD-D024",
			view: three(func(r *pgcluster.Report) { healthyReport(r); r.RunsSince = r.Wall.Add(-time.Second) }, func(r *pgcluster.Report) { r.Unreached = []pgcluster.NodeID{"n1"} }, healthyReport),
		},
		{
			name: "all disks are full", state: failing(failover.PhaseRecruit), level: failover.LevelNoWrites,
			view: see(primary(healthyReport, crashed, pledged(2), full), standby("n2", healthyReport, pledged(2), full), standby("n3", healthyReport, pledged(2), full)),
			says: []string{"DO free disk space on n1, n2, n3"}, saysNone: "postgres.log",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			if tt.state.Members == nil {
				tt.state = steady()
			}
			tt.view.Wall = examined
			if got := failover.Explain(tt.state, tt.view, policy).Level; got != tt.level {
				t.Errorf("level %s, want %s", got, tt.level)
			}
			got := findingsText(tt.state, tt.view)
			for _, want := range tt.says {
				if !strings.Contains(got, want) {
					t.Errorf("%q is not said in\n%s", want, got)
				}
			}
			if tt.saysNone != "" && strings.Contains(got, tt.saysNone) {
				t.Errorf("%q is said in\n%s", tt.saysNone, got)
			}
		})
	}
}

// Whatever is wrong, why tells of it.
func TestAboutWrites_coversEveryCase(t *testing.T) {
	t.Parallel()
	v := see(primary(healthyReport), standby("n2", healthyReport), standby("n3", healthyReport, certificateEnds(20*24*time.Hour)))
	v.Wall = examined
	if got := explain.AboutWrites(failover.Examine(steady(), v, policy, threeVote())); len(got) != 1 {
		t.Errorf("why tells %+v, want the certificate", got)
	}
}

func TestPlans_withNodesThatCannotServe(t *testing.T) {
	t.Parallel()
	for name, unfit := range map[string]change{"damaged": damaged, "lacking": lacking} {
		v := see(primary(), standby("n2", unfit), standby("n3"))
		if to := failover.PlanSwitchover(steady(), v, policy, "").To; to != "n3" {
			t.Errorf("%s: a switchover is to %q, want n3", name, to)
		}
		if to := failover.PlanFailover(steady(), v, policy, "").To; to != "n3" {
			t.Errorf("%s: a failover is to %q, want n3", name, to)
		}
		if got := failover.Explain(steady(), v, policy).IfDies[0].Outcome; got != "n3 becomes primary" {
			t.Errorf("%s: if the primary dies: %s", name, got)
		}
	}
	if to := failover.PlanSwitchover(steady(), see(primary(damaged), standby("n2"), standby("n3")), policy, "").To; to == "" {
		t.Error("the role cannot be moved away from a damaged primary")
	}

	// The old primary would have everything, but half of it is rewound.
	v := waited(see(primary(partlyRewound), standby("n2", pledged(2))), time.Second)
	if plan := failover.PlanFailover(failing(failover.PhaseRecruit), v, policy, ""); plan.To != "" || !strings.Contains(plan.Refused, "n3") {
		t.Errorf("the plan is to promote %q; refused: %q, want that it needs n3", plan.To, plan.Refused)
	}
	v = see(primary(), standby("n2"), standby("n3", partlyRewound))
	plan := failover.PlanFailover(steady(), v, policy, "")
	if plan.To != "" || !strings.Contains(plan.Nodes[2].Why, "rewound") || strings.Contains(plan.Refused, "runs on n3") {
		t.Errorf("the plan is to promote %q; refused: %q; of n3: %s", plan.To, plan.Refused, plan.Nodes[2].Why)
	}
}

func TestReclone_again(t *testing.T) {
	t.Parallel()
	s, err := failover.Reclone(steady(), see(primary(), standby("n2"), standby("n3")), policy, "n3", false, "")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := failover.Reclone(s, see(primary(), standby("n2"), standby("n3", stopped)), policy, "n3", false, ""); !isRefused(err) {
		t.Errorf("Reclone() while the copy is made = %v, want it refused", err)
	}
	fails := func(r *pgcluster.Report) { r.Order.Error = "pg_basebackup failed" }
	again, err := failover.Reclone(s, see(primary(), standby("n2"), standby("n3", stopped, fails)), policy, "n3", false, "")
	if err != nil || again.Absent["n3"].ID <= s.Absent["n3"].ID {
		t.Errorf("Reclone() after a failure = %+v, %v, want another copy", again.Absent, err)
	}
}

func TestStep_allDisksAreFull(t *testing.T) {
	t.Parallel()
	ended := primary(crashed, pledged(2), full)
	runSteps(t, []stepCase{
		{
			name: "no standby is promoted that has as little room", state: failing(failover.PhaseRecruit),
			view: waited(see(ended, standby("n2", pledged(2), full), standby("n3", pledged(2), full)), time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n1 with ANY 1 (n2, n3)
				> n1 lead e2 ANY 1 (n2, n3) barrier true open false`,
		},
		{
			name: "one that has room is", state: failing(failover.PhaseRecruit),
			view: see(ended, standby("n2", pledged(2), full), standby("n3", pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n3 with ANY 1 (n2)
				> n3 lead e2 ANY 1 (n2) barrier true open false`,
		},
		{
			name: "and any, if the primary's host is gone", state: failing(failover.PhaseRecruit),
			view: see(standby("n2", pledged(2), full), standby("n3", pledged(2), full)),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n2 with ANY 1 (n3)
				> n2 lead e2 ANY 1 (n3) barrier true open false`,
		},
	})
}

func TestLogicalSlotLost(t *testing.T) {
	t.Parallel()
	has := func(epoch uint64, slots ...string) failover.View {
		v := see(primary(healthyReport, func(r *pgcluster.Report) { r.Open, r.LogicalSlotsIn, r.LogicalSlots = epoch, epoch, slots }), standby("n2", healthyReport), standby("n3", healthyReport))
		v.Wall = examined
		return v
	}
	s := steady()
	step := func(epoch uint64, v failover.View, lost bool, when string) {
		t.Helper()
		s.Primary.Epoch = epoch
		s, _ = failover.Decide(s, v, policy)
		if got := findingsText(s, v); strings.Contains(got, "XPD-D041 warning : logical slot cdc") != lost || strings.Contains(got, "slot dropped") {
			t.Errorf("%s: lost should be %t, and found is\n%s", when, lost, got)
		}
	}
	step(1, has(1, "cdc", "dropped", "kept"), false, "at first")
	step(1, has(1, "cdc", "kept"), false, "after one was dropped on purpose")
	step(2, has(1), false, "before the new primary has looked")
	step(2, has(2, "kept"), true, "after a change of primary")
	if last := s.History[len(s.History)-1]; last.Kind != "slot lost" {
		t.Errorf("the history ends with %+v", last)
	}
	step(3, has(3, "kept"), true, "after another one")
	before := s
	step(3, has(3, "cdc", "kept"), false, "once it is made anew")
	s = before
	late := has(3, "kept")
	late.Wall = examined.Add(8 * 24 * time.Hour)
	step(3, late, false, "a week later")
}
