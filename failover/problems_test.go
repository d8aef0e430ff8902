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

func controlFileMissing(r *pgcluster.Report) {
	r.Damaged = "open pg_control: no such file or directory"
}

func partlyRewound(r *pgcluster.Report) { crashed(r); r.Torn = true }

func localeMissing(r *pgcluster.Report) { r.Lacks = []string{"locale de_DE.UTF-8 (database shop)"} }

// diskFull marks a node whose disk has no space for another WAL segment.
func diskFull(r *pgcluster.Report) {
	r.Disks = []pgcluster.Disk{{Use: "data", Path: "/pg", Free: 3 << 20, Total: 900 << 20}}
}

func certificateExpiresIn(in time.Duration) reportChange {
	return func(r *pgcluster.Report) { r.CertificateEnds = examinedAt.Add(in) }
}

func withLockQueue(q pgcluster.LockQueue) reportChange {
	return func(r *pgcluster.Report) { r.Locks = []pgcluster.LockQueue{q} }
}

// formatFindings returns all findings of a cluster, one per line.
func formatFindings(s failover.State, v failover.View) string {
	v.Wall = examinedAt
	var b strings.Builder
	for _, f := range failover.Examine(s, v, policy, threeVoterGroup()) {
		fmt.Fprintf(&b, "%s %s %s: %s; DO %s\n", f.Code, f.Severity, f.Node, f.Problem, f.Do)
	}
	return b.String()
}

func TestExamine_suggestsRemedies(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	three := func(one, two, three reportChange) failover.View {
		return newView(primary(healthyReport, one), standby("n2", healthyReport, two), standby("n3", healthyReport, three))
	}
	index := pgcluster.LockQueue{PID: 4711, User: "ann", Program: "psql", State: "idle in transaction", Database: "xpd", Waiting: 3, For: 12 * time.Second}
	ours := index
	ours.Service = true
	for _, tt := range []struct {
		name         string
		state        failover.State
		view         failover.View
		level        failover.Level
		wantTexts    []string
		unwantedText string
	}{
		{
			name: "a control file is gone", view: three(healthyReport, healthyReport, controlFileMissing), level: failover.LevelDegraded,
			wantTexts: []string{"XPD-D036 critical n3", "pgctl reclone n3"},
		},
		{
			name: "that of the primary", view: three(controlFileMissing, healthyReport, healthyReport), level: failover.LevelDegraded,
			wantTexts: []string{"XPD-D036 critical n1", "pgctl switchover"},
		},
		{
			name: "a host lacks a locale", view: three(healthyReport, localeMissing, healthyReport), level: failover.LevelOK,
			wantTexts: []string{"XPD-D037 warning n2", "de_DE.UTF-8"},
		},
		{
			name: "both standbys lack it", view: three(healthyReport, localeMissing, localeMissing), level: failover.LevelDegraded,
			wantTexts: []string{"XPD-D009 warning n1", "not ready"},
		},
		{name: "all lack it: no node is worse than another", view: three(localeMissing, localeMissing, localeMissing), level: failover.LevelOK, unwantedText: "XPD-D009"},
		{
			name: "an old PostgreSQL runs", level: failover.LevelOK,
			view:      three(healthyReport, healthyReport, func(r *pgcluster.Report) { r.Version, r.Installed = "15.18", "15.20" }),
			wantTexts: []string{"XPD-D038 warning n3", "15.18", "15.20", "pgctl restart"},
		},
		{name: "a certificate lasts", view: three(healthyReport, healthyReport, certificateExpiresIn(31*day)), level: failover.LevelOK, unwantedText: "XPD"},
		{name: "it ends within 30 days", view: three(healthyReport, healthyReport, certificateExpiresIn(29*day)), level: failover.LevelOK, wantTexts: []string{"XPD-D039 warning n3", "xpd certs"}},
		{name: "it ends tomorrow", view: three(healthyReport, healthyReport, certificateExpiresIn(day)), level: failover.LevelDegraded, wantTexts: []string{"XPD-D039 critical n3"}},
		{
			name: "it has ended, and the node is not heard any more", level: failover.LevelDegraded,
			view:      withStaleReport(three(withoutSenders("n3"), healthyReport, healthyReport), standby("n3", healthyReport, certificateExpiresIn(-time.Minute)), time.Minute),
			wantTexts: []string{"XPD-D039 critical n3", "expired at"}, unwantedText: "systemctl start",
		},
		{
			name: "this node's has ended, and it hears nobody", level: failover.LevelNoWrites,
			view:      newView(standby("n2", healthyReport, notStreaming, certificateExpiresIn(-time.Minute))),
			wantTexts: []string{"XPD-D039 critical n2"}, unwantedText: "systemctl start",
		},
		{
			name: "the service waits for a lock", view: three(withLockQueue(ours), healthyReport, healthyReport), level: failover.LevelNoWrites,
			wantTexts: []string{"XPD-D001 critical", "session 4711 of ann (psql)", "idle in transaction", "pg_terminate_backend(4711)"},
		},
		{name: "others do", view: three(withLockQueue(index), healthyReport, healthyReport), level: failover.LevelOK, wantTexts: []string{"XPD-D040 warning n1", "pg_terminate_backend(4711)"}},
		{
			name: "for a prepared transaction", view: three(withLockQueue(pgcluster.LockQueue{Database: "xpd", Waiting: 1, For: time.Minute, Service: true}), healthyReport, healthyReport),
			level: failover.LevelNoWrites, wantTexts: []string{"ROLLBACK PREPARED"}, unwantedText: "pg_terminate_backend",
		},
		{
			name: "one node cannot connect to another", level: failover.LevelOK,
			view:      three(healthyReport, func(r *pgcluster.Report) { r.Unreached = []pgcluster.NodeID{"n1"} }, healthyReport),
			wantTexts: []string{"XPD-D024 warning n1", "from n2"},
		},
		{
			name: "nor has it tried again since that was started", level: failover.LevelOK, unwantedText: "XPD-D024",
			view: three(func(r *pgcluster.Report) { healthyReport(r); r.RunsSince = r.Wall.Add(-time.Second) }, func(r *pgcluster.Report) { r.Unreached = []pgcluster.NodeID{"n1"} }, healthyReport),
		},
		{
			name: "all disks are full", state: failoverState(failover.PhaseRecruit), level: failover.LevelNoWrites,
			view:      newView(primary(healthyReport, crashed, pledged(2), diskFull), standby("n2", healthyReport, pledged(2), diskFull), standby("n3", healthyReport, pledged(2), diskFull)),
			wantTexts: []string{"DO free disk space on n1, n2, n3"}, unwantedText: "postgres.log",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			if tt.state.Members == nil {
				tt.state = steadyState()
			}
			tt.view.Wall = examinedAt
			if got := failover.Explain(tt.state, tt.view, policy).Level; got != tt.level {
				t.Errorf("level %s, want %s", got, tt.level)
			}
			got := formatFindings(tt.state, tt.view)
			for _, want := range tt.wantTexts {
				if !strings.Contains(got, want) {
					t.Errorf("%q is missing from\n%s", want, got)
				}
			}
			if tt.unwantedText != "" && strings.Contains(got, tt.unwantedText) {
				t.Errorf("%q must not appear in\n%s", tt.unwantedText, got)
			}
		})
	}
}

// AboutWrites, which pgctl why uses, also includes a finding that does not block writes yet.
func TestAboutWrites_coversEveryCase(t *testing.T) {
	t.Parallel()
	v := newView(primary(healthyReport), standby("n2", healthyReport), standby("n3", healthyReport, certificateExpiresIn(20*24*time.Hour)))
	v.Wall = examinedAt
	if got := explain.AboutWrites(failover.Examine(steadyState(), v, policy, threeVoterGroup())); len(got) != 1 {
		t.Errorf("AboutWrites() = %+v, want the certificate finding", got)
	}
}

func TestPlans_withNodesThatCannotServe(t *testing.T) {
	t.Parallel()
	for name, defect := range map[string]reportChange{"damaged": controlFileMissing, "lacking": localeMissing} {
		v := newView(primary(), standby("n2", defect), standby("n3"))
		if to := failover.PlanSwitchover(steadyState(), v, policy, "").To; to != "n3" {
			t.Errorf("%s: a switchover is to %q, want n3", name, to)
		}
		if to := failover.PlanFailover(steadyState(), v, policy, "").To; to != "n3" {
			t.Errorf("%s: a failover is to %q, want n3", name, to)
		}
		if got := failover.Explain(steadyState(), v, policy).IfDies[0].Outcome; got != "n3 becomes primary" {
			t.Errorf("%s: if the primary dies: %s", name, got)
		}
	}
	if to := failover.PlanSwitchover(steadyState(), newView(primary(controlFileMissing), standby("n2"), standby("n3")), policy, "").To; to == "" {
		t.Error("the role cannot be moved away from a damaged primary")
	}

	// The old primary had every commit, but its data directory is partly rewound.
	v := withPhaseAge(newView(primary(partlyRewound), standby("n2", pledged(2))), time.Second)
	if plan := failover.PlanFailover(failoverState(failover.PhaseRecruit), v, policy, ""); plan.To != "" || !strings.Contains(plan.Refused, "n3") {
		t.Errorf("the plan promotes %q, with the refusal %q; want a refusal that requires n3", plan.To, plan.Refused)
	}
	v = newView(primary(), standby("n2"), standby("n3", partlyRewound))
	plan := failover.PlanFailover(steadyState(), v, policy, "")
	if plan.To != "" || !strings.Contains(plan.Nodes[2].Why, "rewound") || strings.Contains(plan.Refused, "runs on n3") {
		t.Errorf("the plan is to promote %q; refused: %q; of n3: %s", plan.To, plan.Refused, plan.Nodes[2].Why)
	}
}

func TestReclone_again(t *testing.T) {
	t.Parallel()
	s, err := failover.Reclone(steadyState(), newView(primary(), standby("n2"), standby("n3")), policy, "n3", false, "")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := failover.Reclone(s, newView(primary(), standby("n2"), standby("n3", stopped)), policy, "n3", false, ""); !isRefused(err) {
		t.Errorf("Reclone() while the copy is made = %v, want it refused", err)
	}
	fails := func(r *pgcluster.Report) { r.Order.Error = "pg_basebackup failed" }
	again, err := failover.Reclone(s, newView(primary(), standby("n2"), standby("n3", stopped, fails)), policy, "n3", false, "")
	if err != nil || again.Absent["n3"].ID <= s.Absent["n3"].ID {
		t.Errorf("Reclone() after a failure = %+v, %v, want another copy", again.Absent, err)
	}
}

func TestStep_allDisksAreFull(t *testing.T) {
	t.Parallel()
	ended := primary(crashed, pledged(2), diskFull)
	runSteps(t, []stepCase{
		{
			name: "no standby is promoted that has as little room", state: failoverState(failover.PhaseRecruit),
			view: withPhaseAge(newView(ended, standby("n2", pledged(2), diskFull), standby("n3", pledged(2), diskFull)), time.Second),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n1 with ANY 1 (n2, n3)
				> n1 lead e2 ANY 1 (n2, n3) barrier true open false`,
		},
		{
			name: "one that has room is", state: failoverState(failover.PhaseRecruit),
			view: newView(ended, standby("n2", pledged(2), diskFull), standby("n3", pledged(2))),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n3 with ANY 1 (n2)
				> n3 lead e2 ANY 1 (n2) barrier true open false`,
		},
		{
			name: "and any, if the primary's host is gone", state: failoverState(failover.PhaseRecruit),
			view: newView(standby("n2", pledged(2), diskFull), standby("n3", pledged(2), diskFull)),
			want: `
				n1 closed e1 ANY 1 (n2, n3) floor 1:0/64
				failover e2 promote n2 with ANY 1 (n3)
				> n2 lead e2 ANY 1 (n3) barrier true open false`,
		},
	})
}

func TestLogicalSlotLost(t *testing.T) {
	t.Parallel()
	viewWithSlots := func(epoch uint64, slots ...string) failover.View {
		v := newView(primary(healthyReport, func(r *pgcluster.Report) { r.Open, r.LogicalSlotsIn, r.LogicalSlots = epoch, epoch, slots }), standby("n2", healthyReport), standby("n3", healthyReport))
		v.Wall = examinedAt
		return v
	}
	s := steadyState()
	step := func(epoch uint64, v failover.View, lost bool, when string) {
		t.Helper()
		s.Primary.Epoch = epoch
		s, _ = failover.Decide(s, v, policy)
		if got := formatFindings(s, v); strings.Contains(got, "XPD-D041 warning : logical slot cdc") != lost || strings.Contains(got, "slot dropped") {
			t.Errorf("%s: want lost = %t, got the findings\n%s", when, lost, got)
		}
	}
	step(1, viewWithSlots(1, "cdc", "dropped", "kept"), false, "at first")
	step(1, viewWithSlots(1, "cdc", "kept"), false, "after one was dropped on purpose")
	step(2, viewWithSlots(1), false, "before the new primary has looked")
	step(2, viewWithSlots(2, "kept"), true, "after a change of primary")
	if last := s.History[len(s.History)-1]; last.Kind != "slot lost" {
		t.Errorf("the history ends with %+v", last)
	}
	step(3, viewWithSlots(3, "kept"), true, "after another one")
	before := s
	step(3, viewWithSlots(3, "cdc", "kept"), false, "once it is made anew")
	s = before
	late := viewWithSlots(3, "kept")
	late.Wall = examinedAt.Add(8 * 24 * time.Hour)
	step(3, late, false, "a week later")
}
