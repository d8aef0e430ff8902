package failover_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// positionUnknown marks a standby whose WAL position is unknown after a crash.
func positionUnknown(r *pgcluster.Report) { r.PositionKnown, r.Position.LSN = false, 0 }

// formatPlan formats a plan as one line for the result, one for each nonempty detail and one for each node.
func formatPlan(p failover.Plan) []string {
	out := []string{fmt.Sprintf("%s e%d %s -> %q sync %s", p.Kind, p.Epoch, p.From, p.To, p.Sync)}
	add := func(what string, v any) {
		if s := fmt.Sprint(v); s != "" && s != "[]" {
			out = append(out, what+": "+s)
		}
	}
	add("supposed", p.Supposed)
	add("held", p.Held)
	add("recruits", p.Recruits)
	add("refused", p.Refused)
	add("missing", p.Missing)
	add("after", p.After)
	if p.SetAside > 0 {
		add("set aside", p.SetAside)
	}
	if f := p.Forced; f != nil {
		line := fmt.Sprintf("to %q", f.To)
		if f.Loss != nil {
			line += fmt.Sprintf(" loses %d within %s", f.Loss.Bytes, f.Loss.For)
		}
		if f.Unknown != "" {
			line += ", " + f.Unknown + ","
		}
		add("forced", line+" refused "+fmt.Sprintf("%q", f.Refused))
	}
	for _, n := range p.Nodes {
		add(string(n.ID), fmt.Sprintf("%s, %s", n.Choice, n.Why))
	}
	return out
}

func TestPlanFailover(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name  string
		state failover.State
		view  failover.View
		to    pgcluster.NodeID
		want  []string
	}{
		{
			name: "all is well: as if the primary's host were lost", state: steadyState(),
			view: newView(primary(atLSN(108)), standby("n2", atLSN(100)), standby("n3", atLSN(104))),
			want: []string{
				`failover e2 n1 -> "n3" sync ANY 1 (n2)`, "supposed: n1 fails together with its host", "recruits: [n2 n3]", "set aside: 4",
				"n1: primary, -", "n2: no, is missing 4 bytes of WAL that may contain acknowledged commits", "n3: chosen, the only promotable node with every acknowledged commit",
			},
		},
		{
			name:  "the standbys reported before they flushed the barrier",
			state: steadyStateWith(func(s *failover.State) { s.Floor.LSN = 100 }),
			view:  newView(primary(), standby("n2", atLSN(90)), standby("n3", atLSN(90))),
			want: []string{
				`failover e2 n1 -> "n2" sync ANY 1 (n3)`, "supposed: n1 fails together with its host", "recruits: [n2 n3]",
				"n1: primary, -", "n2: chosen, tied with n3, and first by name", "n3: possible, n2 is better: tied with n3, and first by name",
			},
		},
		{
			name: "somebody else is asked for", state: steadyState(), to: "n2",
			view: newView(primary(atLSN(108)), standby("n2", atLSN(100)), standby("n3", atLSN(104))),
			want: []string{
				`failover e2 n1 -> "n3" sync ANY 1 (n2)`, "supposed: n1 fails together with its host", "recruits: [n2 n3]", "set aside: 4",
				`forced: to "" refused "a standby still receives from PostgreSQL on n1"`,
				"n1: primary, -", "n2: no, is missing 4 bytes of WAL that may contain acknowledged commits", "n3: chosen, the only promotable node with every acknowledged commit",
			},
		},
		{
			name:  "priority decides among equals, and nofailover rules out",
			state: changeState(steadyState(), withTags(map[int]pgcluster.Member{2: {Priority: 1}, 3: {Priority: 5}})),
			view:  newView(primary(crashed), standby("n2"), standby("n3")),
			want: []string{
				`failover e2 n1 -> "n3" sync ANY 1 (n2)`, "recruits: [n1 n2 n3]",
				"n1: primary, -", "n2: possible, n3 is better: priority 5, n2 has 1", "n3: chosen, priority 5, n2 has 1",
			},
		},
		{
			name: "F19 a standby is silent: its return or the primary's is needed", state: steadyState(),
			view: withStaleReport(newView(primary(func(r *pgcluster.Report) { r.Senders = r.Senders[:1] }, atLSN(150)), standby("n2")), standby("n3"), time.Minute/2),
			want: []string{
				`failover e2 n1 -> "" sync `, "supposed: n1 fails together with its host", "recruits: [n2]",
				"refused: a failover needs one of: n1, n3", "missing: [n1 n3]",
				`forced: to "n2" loses 50 within 0s refused "a standby still receives from PostgreSQL on n1"`,
				"n1: primary, -", "n2: no, is not known to have every acknowledged commit", "n3: no, is unreachable",
			},
		},
		{
			name: "F19 recruiting already", state: failoverState(failover.PhaseRecruit),
			view: withStaleReport(withStaleReport(newView(standby("n2", pledged(2))), primary(atLSN(130)), 9*time.Second), standby("n3"), 9*time.Second),
			want: []string{
				`failover e2 n1 -> "" sync `, "recruits: [n2]",
				"refused: a failover needs one of: n1, n3", "missing: [n1 n3]",
				`forced: to "n2" loses 30 within 0s refused ""`,
				"n1: primary, -", "n2: no, is not known to have every acknowledged commit", "n3: no, is unreachable",
			},
		},
		{
			name: "F20 power was gone, the primary's host for good, and another's disk: who is left is started first", state: steadyState(),
			view: withPhaseAge(newView(standby("n2", crashed, positionUnknown), standby("n3", withoutData)), time.Minute),
			want: []string{
				`failover e2 n1 -> "" sync `, "supposed: n1 fails together with its host", "recruits: [n2]",
				"refused: a failover needs n1", "missing: [n1]",
				`forced: to "n2", the amount of data loss is unknown until PostgreSQL runs on n2, refused ""`,
				"n1: primary, -", "n2: no, crashed: the WAL position is unknown until PostgreSQL runs", "n3: no, has no data",
			},
		},
		{
			name: "paused", state: changeState(steadyState(), func(s *failover.State) { s.Paused = &failover.Pause{Until: time.Unix(99, 0), Reason: "cables"} }),
			view: newView(primary(crashed), standby("n2"), standby("n3", atLSN(90))),
			want: []string{
				`failover e2 n1 -> "n2" sync ANY 1 (n3)`,
				"held: PostgreSQL on n1 crashed; xpd takes no action, because the cluster is paused until 1970-01-01T00:01:39Z: cables",
				"recruits: [n1 n2 n3]",
				"n1: primary, -", "n2: chosen, the only promotable node with every acknowledged commit", "n3: no, is missing 10 bytes of WAL that may contain acknowledged commits",
			},
		},
		{
			name: "F20 all are down: the primary starts where it is", state: steadyState(),
			view: newView(primary(crashed), standby("n2", crashed), standby("n3", crashed)),
			want: []string{
				`failover e2 n1 -> "n1" sync ANY 1 (n2, n3)`, "recruits: [n1]", "after: writes wait until a standby streams",
				"n1: chosen, has every acknowledged commit, and restarts as primary",
				"n2: no, crashed: the WAL position is unknown until PostgreSQL runs", "n3: no, crashed: the WAL position is unknown until PostgreSQL runs",
			},
		},
		{
			name: "the last standby: writes wait afterwards", state: steadyStateWith(withSyncSet(1, "n2")),
			view: newView(primary(), standby("n2"), standby("n3", crashed)),
			want: []string{
				`failover e2 n1 -> "n2" sync ANY 1 (n1, n3)`, "supposed: n1 fails together with its host", "recruits: [n2 n3]",
				"after: writes wait until a standby streams",
				"n1: primary, -", "n2: chosen, the only promotable node with every acknowledged commit",
				"n3: no, crashed: the WAL position is unknown until PostgreSQL runs",
			},
		},
		{
			name: "nobody may be promoted", state: steadyStateWith(withSyncSet(1, "n2"), withTags(map[int]pgcluster.Member{2: {NoFailover: true}})),
			view: newView(primary(), standby("n2")),
			want: []string{
				`failover e2 n1 -> "" sync `, "supposed: n1 fails together with its host", "recruits: [n2]",
				"refused: a failover needs one of: n1; no other node has all of the WAL of n2, which must not be promoted (nofailover)",
				"missing: [n1]", `forced: to "" refused "a standby still receives from PostgreSQL on n1"`,
				"n1: primary, -", "n2: no, must not be promoted (nofailover)", "n3: no, is unreachable",
			},
		},
		{
			name: "no commit waited", state: steadyStateWith(availableMode, withSyncSet(0, "n2", "n3")), view: newView(primary(func(r *pgcluster.Report) { r.Senders = nil }), standby("n2"), standby("n3")),
			want: []string{
				`failover e2 n1 -> "" sync `, "supposed: n1 fails together with its host", "recruits: [n2 n3]",
				"refused: commits had no synchronous standby, so only n1 has every acknowledged commit", "missing: [n1]",
				`forced: to "n2" loses 0 within 0s refused "a standby still receives from PostgreSQL on n1"`,
				"n1: primary, -", "n2: no, is not known to have every acknowledged commit", "n3: no, is not known to have every acknowledged commit",
			},
		},
		{
			name:  "data loss is accepted already",
			state: failoverState(failover.PhaseRecruit, forcedTo("")),
			view:  withPhaseAge(withStaleReport(newView(standby("n2", pledged(2))), primary(atLSN(130)), 9*time.Second), 9*time.Second),
			want: []string{
				`failover e2 n1 -> "n2" sync ANY 1 (n1, n3)`, "recruits: [n2]", "after: writes wait until a standby streams", "set aside: 30",
				`forced: to "n2" loses 30 within 0s refused ""`,
				"n1: primary, -", "n2: chosen, has the most WAL, and data loss is accepted", "n3: no, is unreachable",
			},
		},
		{
			name: "five nodes: the furthest, then who has less to replay", state: steadyStateWith(withSyncSet(2, "n2", "n3", "n4", "n5"), func(s *failover.State) {
				s.Members = append(s.Members, pgcluster.Member{ID: "n4"}, pgcluster.Member{ID: "n5"})
			}),
			view: newView(primary(crashed), standby("n2", atLSN(90)), standby("n3", atLSN(110)),
				standby("n4", atLSN(110), func(r *pgcluster.Report) { r.Replayed = 105 }), standby("n5", atLSN(120))),
			want: []string{
				`failover e2 n1 -> "n5" sync ANY 2 (n2, n3, n4)`, "recruits: [n1 n2 n3 n4 n5]",
				"n1: primary, -", "n2: no, is missing 20 bytes of WAL that may contain acknowledged commits", "n3: possible, n5 is better: 10 bytes more WAL than n3",
				"n4: possible, n5 is better: 10 bytes more WAL than n4", "n5: chosen, 10 bytes more WAL than n3",
			},
		},
		{
			name: "F26 WAL beside the cluster's history", state: changeState(steadyStateWith(withSyncSet(1, "n2", "n3")), func(s *failover.State) {
				s.Floor = pgcluster.Position{Timeline: 2, LSN: 50}
			}),
			view: newView(primary(), standby("n2"), standby("n3", onTimeline2(1))),
			want: []string{
				`failover e2 n1 -> "n3" sync ANY 1 (n2)`, "supposed: n1 fails together with its host", "recruits: [n2 n3]",
				"n1: primary, -", "n2: no, has WAL that diverges before 2:0/64, and commits up to that position may be acknowledged",
				"n3: chosen, the only promotable node with every acknowledged commit",
			},
		},
		{
			name: "another operation is under way", state: switchoverState(failover.PhaseStop), view: newView(primary(), standby("n2"), standby("n3")),
			want: []string{
				`failover e0 n1 -> "" sync `, "refused: a switchover is in progress (phase stop)",
				"n1: primary, -", "n2: no, -", "n3: no, -",
			},
		},
		{
			name: "not started", state: failover.State{Members: steadyState().Members}, view: newView(),
			want: []string{`failover e0  -> "" sync `, "refused: the cluster has not started yet", "n1: no, -", "n2: no, -", "n3: no, -"},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			got := formatPlan(failover.PlanFailover(tt.state, tt.view, policy, tt.to))
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("PlanFailover() (-want +got):\n%s", diff)
			}
		})
	}
}

// The plan names the same candidate that Decide chooses after the nodes have pledged.
func TestPlanFailover_matchesStep(t *testing.T) {
	t.Parallel()
	v := newView(primary(crashed), standby("n2", atLSN(100)), standby("n3", atLSN(104)))
	plan := failover.PlanFailover(steadyState(), v, policy, "")
	s, orders := failover.Decide(steadyState(), v, policy)
	for _, o := range orders {
		r := v.Reports[o.Node].Report
		pledged(o.Stamp.Epoch)(&r)
		v.Reports[o.Node] = failover.Observation{Report: r, At: v.Now}
	}
	s, _ = failover.Decide(s, v, policy)
	if s.Op.To != plan.To || s.Op.Epoch != plan.Epoch || s.Op.Sync.String() != plan.Sync {
		t.Errorf("Decide promotes %s in epoch %d with %s; the plan was %s in %d with %s",
			s.Op.To, s.Op.Epoch, s.Op.Sync, plan.To, plan.Epoch, plan.Sync)
	}
}

func TestPlanFailover_changesNothing(t *testing.T) {
	t.Parallel()
	for _, s := range []failover.State{steadyState(), failoverState(failover.PhaseRecruit, forcedTo(""))} {
		v := newView(primary(crashed), standby("n2", pledged(2)), standby("n3"))
		state, view := fmt.Sprintf("%+v %+v", s, s.Op), fmt.Sprintf("%+v", v)
		failover.PlanFailover(s, v, policy, "n3")
		failover.PlanSwitchover(s, v, policy, "n3")
		if after := fmt.Sprintf("%+v %+v", s, s.Op); after != state || fmt.Sprintf("%+v", v) != view {
			t.Errorf("planning modified the state or the view: %s\nwas %s", after, state)
		}
	}
}

func TestPlanSwitchover(t *testing.T) {
	t.Parallel()
	healthy := newView(primary(), standby("n2"), standby("n3"))
	tests := []struct {
		name  string
		state failover.State
		view  failover.View
		to    pgcluster.NodeID
		want  []string
	}{
		{
			name: "the first of equals", state: steadyState(), view: healthy,
			want: []string{
				`switchover e2 n1 -> "n2" sync ANY 1 (n3)`, "n1: primary, -",
				"n2: chosen, tied with n3, and first by name", "n3: possible, n2 is better: tied with n3, and first by name",
			},
		},
		{
			name: "asked for", state: steadyState(), view: healthy, to: "n3",
			want: []string{
				`switchover e2 n1 -> "n3" sync ANY 1 (n2)`, "n1: primary, -",
				"n2: possible, could take over immediately", "n3: chosen, the requested node",
			},
		},
		{
			name: "priority", state: changeState(steadyState(), withTags(map[int]pgcluster.Member{3: {Priority: 2}})), view: healthy,
			want: []string{
				`switchover e2 n1 -> "n3" sync ANY 1 (n2)`, "n1: primary, -",
				"n2: possible, n3 is better: priority 2, n2 has 0", "n3: chosen, priority 2, n2 has 0",
			},
		},
		{
			name: "nosync: only by name", state: changeState(steadyStateWith(withSyncSet(1, "n2")), withTags(map[int]pgcluster.Member{3: {NoSync: true}})), view: healthy,
			want: []string{
				`switchover e2 n1 -> "n2" sync ANY 1 (n1, n3)`, "n1: primary, -",
				"n2: chosen, the only node that can take over immediately", "n3: no, is promoted only on request (nosync)",
			},
		},
		{
			name: "refused", state: steadyState(), view: newView(primary(func(r *pgcluster.Report) { r.Senders = nil }), standby("n2"), standby("n3")), to: "n3",
			want: []string{
				`switchover e0 n1 -> "" sync `, "refused: n3 does not stream from n1, or is too far behind", "n1: primary, -",
				"n2: no, does not stream from n1, or is too far behind", "n3: no, does not stream from n1, or is too far behind",
			},
		},
		{
			name: "the better one has much to replay", view: newView(primary(func(r *pgcluster.Report) {
				r.Position.LSN = 40 << 20
				r.Senders[0].Flushed, r.Senders[1].Flushed, r.Senders[1].Replayed = 40<<20, 39<<20, 39<<20
			}), standby("n2"), standby("n3")), state: steadyState(),
			want: []string{
				`switchover e2 n1 -> "n3" sync ANY 1 (n2)`, "n1: primary, -",
				"n2: no, has 39 MiB of WAL to replay before it could accept writes", "n3: chosen, the only node that can take over immediately",
			},
		},
		{
			name: "less to replay", state: steadyState(), view: newView(primary(), standby("n2", func(r *pgcluster.Report) { r.Replayed = 90 }), standby("n3")),
			want: []string{
				`switchover e2 n1 -> "n3" sync ANY 1 (n2)`, "n1: primary, -",
				"n2: possible, n3 is better: 10 bytes less to replay than n2", "n3: chosen, 10 bytes less to replay than n2",
			},
		},
		{
			name: "the primary is silent", state: steadyState(), view: newView(standby("n2"), standby("n3")),
			want: []string{`switchover e0 n1 -> "" sync `, "refused: the primary n1 is unreachable or not running", "n1: primary, -", "n2: no, -", "n3: no, -"},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			got := formatPlan(failover.PlanSwitchover(tt.state, tt.view, policy, tt.to))
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("PlanSwitchover() (-want +got):\n%s", diff)
			}
		})
	}
}
