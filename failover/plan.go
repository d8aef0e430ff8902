package failover

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Plan is the dry run of a failover or switchover: what the real rules would do if the operation started now. Computing
// a plan changes nothing.
type Plan struct {
	Kind  Kind             `json:"kind" jsonschema:"enum=failover,enum=switchover"`
	Asked pgcluster.NodeID `json:"asked,omitempty"` // The node that the operator wants to promote.
	From  pgcluster.NodeID `json:"from,omitempty"`
	Epoch uint64           `json:"epoch,omitempty"` // The epoch that the operation would open.

	Supposed string `json:"supposed,omitempty"` // The plan's assumptions that are false or unverified.
	Held     string `json:"held,omitempty"`     // The reason why the operation would not start automatically, although it is possible.

	// The nodes that would pledge to the new epoch, that is, durably promise to reject the old primary.
	Recruits []pgcluster.NodeID `json:"recruits,omitempty"`
	Quorum   int                `json:"quorum,omitempty"` // The number of nodes in "of" that must pledge, unless the old primary pledges. It is 0 if no node must.
	Of       []pgcluster.NodeID `json:"of,omitempty"`     // The nodes that hold the acknowledged writes.

	To      pgcluster.NodeID   `json:"to,omitempty"`      // The node that would be promoted. It is empty if the operation is refused.
	Why     string             `json:"why,omitempty"`     // The reason for choosing this node.
	Refused string             `json:"refused,omitempty"` // The reason why the operation is impossible.
	Missing []pgcluster.NodeID `json:"missing,omitempty"` // If the operation is refused, the unreachable nodes whose return could make it possible.

	Warnings []string `json:"warnings,omitempty"` // What the promoted node would lack, and what else the operator should know.

	Sync  string `json:"sync,omitempty"`  // The synchronous replication rule that the new primary would start with.
	After string `json:"after,omitempty"` // The reason why writes would still be blocked afterwards. It is empty if writes would continue.
	// The bytes of unacknowledged WAL that only the old primary has, according to the last reports, or -1 if unknown.
	SetAside int64         `json:"set_aside_bytes"`
	Forced   *PlanForced   `json:"forced,omitempty"` // The plan that applies if the operator accepts data loss.
	Nodes    []PlannedNode `json:"nodes"`
}

// PlanForced is the dry run of a forced failover, in which the operator accepts data loss.
//
//openapi:inline
type PlanForced struct {
	To      pgcluster.NodeID `json:"to,omitempty"`
	Loss    *DataLoss        `json:"loss,omitempty"`    // The minimum loss. It is absent if no node would be promoted or if the loss is unknown.
	Unknown string           `json:"unknown,omitempty"` // The reason why the loss is not known yet.
	Refused string           `json:"refused,omitempty"` // The reason why a forced failover is currently refused.

	MaxReplay time.Duration `json:"max_replay_ns,omitempty"` // With backups, the default limit for replaying the archived WAL first, which can reduce the loss.
	Warning   string        `json:"warning,omitempty"`       // The effect of the forced failover on subscriptions.
}

// WhyNone is the value of PlannedNode.Why if the choice needs no reason.
const WhyNone = string(explain.Irrelevant)

// PlannedNode describes one data node in a Plan.
//
//openapi:inline
type PlannedNode struct {
	ID       pgcluster.NodeID   `json:"id"`
	Choice   Choice             `json:"choice"`
	Why      string             `json:"why"`
	State    string             `json:"state"` // The node's state, as in the cluster's status.
	Timeline pgcluster.Timeline `json:"timeline"`
	LSN      pgcluster.LSN      `json:"lsn"`
	Gap      int64              `json:"gap_bytes"` // The WAL by which the node is behind the primary, or -1 if unknown.
	Age      time.Duration      `json:"age_ns"`    // The age of the node's report, or -1 if there has been no report.
}

// Choice says whether a plan would promote a node.
//
//openapi:schema {"enum": ["chosen", "possible", "no", "primary"]}
type Choice string

// Values of Choice.
const (
	ChoiceChosen   Choice = "chosen"   // The node would be promoted.
	ChoicePossible Choice = "possible" // The node is eligible, but another node is better.
	ChoiceNo       Choice = "no"       // The node would not be promoted.
	ChoicePrimary  Choice = "primary"  // The node is the current primary.
)

// planner runs the rules on a copy of the state to predict their outcome.
type planner struct{ decision }

func newPlanner(s State, v View, p Policy) planner { return planner{newDecision(s, v, p)} }

// asAssessment returns an assessment of the planner's state and view.
func (d *planner) asAssessment() *assessment { return &assessment{d.evaluator} }

// PlanFailover predicts the failover that is needed or running or, if the primary is healthy, the failover that its
// loss would cause. It assumes that every reachable node pledges when ordered to. If no node is certain to have every
// acknowledged commit, or if a node other than to would be chosen, the plan also predicts ForceFailover.
func PlanFailover(s State, v View, p Policy, to pgcluster.NodeID) Plan {
	d := newPlanner(s.clone(), v, p)
	if d.s.Op != nil {
		d.s.Op.Replay = nil // A plan cannot predict the archived WAL.
	}
	out := Plan{Kind: KindFailover, Asked: to, From: s.Primary.Node, SetAside: -1}
	switch {
	case s.IsStandbySite() || s.isTakingOver():
		out.Refused = noPrimaryToReplace
	case len(s.Epochs) == 0:
		out.Refused = explain.NotStarted{}.String()
	case s.Op != nil && s.Op.Phase != PhaseRecruit:
		out.Refused = s.Op.busyReason()
	}
	if out.Refused != "" {
		out.Nodes = d.plannedNodes(func(pgcluster.NodeID) (Choice, explain.Fact) { return ChoiceNo, explain.Irrelevant })
		return out
	}
	if held := d.asAssessment().blockedFailover(); held != nil {
		out.Held = held.String()
	}
	if d.s.Op == nil {
		out.Supposed = d.simulateFailover()
	}
	out.Epoch, out.From = d.s.Op.Epoch, d.s.Op.From
	out.Quorum, out.Of = s.Sync.Durable.Quorum(), s.Sync.Durable.Members
	// The existing pledges may be enough, in which case the failover does not wait for the other nodes.
	next, orders := Decide(d.s, d.v, p)
	d.orders = orders
	outcome := newPlanner(next, d.v, p)
	if next.Op.To != "" {
		d.orders = nil
	}
	out.Recruits = d.expectedRecruits()
	if next.Op.To == "" {
		d.v = d.v.withPledges(out.Recruits, d.s.Op.Epoch)
		outcome = d.decideAfterPledges()
	}
	if op := outcome.s.Op; op.To != "" {
		out.To, out.Sync, out.After = op.To, op.Sync.String(), outcome.blockerAfterwards()
		out.SetAside = outcome.divergedBytes()
		if lost := op.dataLoss(); lost != nil {
			out.Forced = &PlanForced{To: op.To, Loss: lost} // Data loss was accepted earlier.
		}
	} else {
		out.Refused, out.Missing = d.explainNoCandidate()
	}
	d.explainChoices(&out)
	if out.To == "" || (to != "" && to != out.To) {
		out.Forced = d.planForced(s, v, to)
	}
	actual := newAssessment(s, v, p) // Show the real status of the nodes, not the simulated status.
	for i, n := range out.Nodes {
		out.Nodes[i] = actual.plannedNode(n.ID, n.Choice, n.Why)
	}
	return out
}

// simulateFailover starts the needed failover on the planner's state. If the primary is healthy, it first simulates the
// primary's loss and returns that assumption as text.
func (d *planner) simulateFailover() string {
	f, lost := d.primaryLost()
	assumption := ""
	if !lost {
		id := d.s.Primary.Node
		assumption = explain.Lost{Node: id}.String()
		d.v = d.v.withConfirmedPositions(id, d.p).withUnreachableNode(id, d.p)
		f = primaryLoss{reason: assumption}
	}
	d.v.PhaseSince = d.v.Now
	d.beginFailover(f)
	return assumption
}

// expectedRecruits returns the nodes that have pledged or would pledge.
func (d *planner) expectedRecruits() []pgcluster.NodeID {
	ids := slices.Collect(maps.Keys(d.pledgedReports()))
	for _, o := range d.orders {
		if o.Kind == pgcluster.OrderRecruit && !slices.Contains(ids, o.Node) && !hasUnusableData(d.v.Reports[o.Node].Report) {
			ids = append(ids, o.Node)
		}
	}
	slices.Sort(ids)
	return ids
}

// decideAfterPledges runs Decide on the simulated pledges. If no node is chosen, it runs Decide again as if
// Policy.RecruitWait had passed.
func (d *planner) decideAfterPledges() planner {
	for _, since := range []time.Duration{d.v.PhaseSince, d.v.Now - d.p.RecruitWait} {
		v := d.v
		v.PhaseSince = min(v.PhaseSince, since)
		next, _ := Decide(d.s, v, d.p)
		if next.Op != nil && next.Op.Phase != PhaseRecruit {
			d.v = v
			return newPlanner(next, v, d.p)
		}
		d.v = v
	}
	return *d
}

// explainNoCandidate returns the reason why no node is chosen, and the unreachable nodes whose return might help.
func (d *planner) explainNoCandidate() (string, []pgcluster.NodeID) {
	var missing []pgcluster.NodeID
	for _, m := range d.s.dataMembers() {
		if _, ok := d.v.report(m.ID, d.p); !ok && (m.ID == d.s.Op.From || d.s.Sync.Durable.Has(m.ID)) {
			missing = append(missing, m.ID)
		}
	}
	later, unknownPosition := d.v.withStartedStandbys(d.expectedRecruits())
	running := newAssessment(d.s, later, d.p)
	if _, sure := running.safePosition(running.pledgedReports()); sure && len(unknownPosition) > 0 {
		return explain.Unread{What: "no node is known to have all acknowledged commits until", Nodes: unknownPosition}.String(), missing
	}
	return cmp.Or(running.recruitBlocker().String(), "no available node is known to have all acknowledged commits"), missing
}

// blockerAfterwards returns the reason why writes would be blocked after the operation, or "".
func (d *planner) blockerAfterwards() string {
	op, n := d.s.Op, 0
	for _, m := range d.s.dataMembers() {
		_, ok := d.v.standby(m.ID, d.p)
		rejoins := op.Kind == KindSwitchover && m.ID == op.From
		if (ok || rejoins) && m.ID != op.To && d.s.mayJoinSyncSet(m.ID) {
			n++
		}
	}
	switch {
	case n >= op.Sync.K:
		return ""
	case d.s.Settings.Mode == ModeAvailable:
		return explain.GoOn{After: d.p.StandbyLost}.String()
	}
	return explain.AwaitStandbys{K: op.Sync.K}.String()
}

// divergedBytes returns how much WAL the old primary has beyond the chosen node's position, or -1 if unknown.
func (d *planner) divergedBytes() int64 {
	from, seen := d.v.Reports[d.s.Op.From]
	to, ok := d.v.report(d.s.Op.To, d.p)
	switch {
	case d.s.Op.To == d.s.Op.From:
		return 0
	case !seen || !ok || !from.Report.PositionKnown:
		return -1
	}
	return walGap(from.Report.Position.LSN, to.Position.LSN)
}

// walGap returns the bytes of WAL by which b is behind a, or 0 if b is ahead. The result is capped to fit an int64.
func walGap(a, b pgcluster.LSN) int64 { return int64(min(max(a, b)-b, 1<<62)) }

// planForced simulates a forced failover on top of the plan. The argument to is the node that the operator has named, or "".
// planForced also checks whether the real state s and view v would refuse the request.
func (d *planner) planForced(s State, v View, to pgcluster.NodeID) *PlanForced {
	out := &PlanForced{Warning: strings.Join(d.warnAboutSubscriptions(), "; ")}
	if d.canReplayArchive() {
		out.MaxReplay = d.p.MaxReplay
	}
	_, currentErr := ForceFailover(s, v, d.p, to, "")
	out.Refused = refusalReason(currentErr)
	next, err := ForceFailover(d.s, d.v, d.p, to, "")
	if err != nil {
		if out.Refused == "" {
			out.Refused = refusalReason(err)
		}
		return out
	}
	later, unknownPosition := d.v.withStartedStandbys(d.expectedRecruits())
	later = later.withPledges(slices.Collect(maps.Keys(d.pledgedReports())), next.Op.Epoch) // A forced failover has a later epoch.
	later.PhaseSince, next.Op.Replay = d.v.Now-max(d.p.Lease, d.p.RecruitWait), nil
	if next, _ = Decide(next, later, d.p); next.Op.To == "" {
		if out.Refused == "" {
			out.Refused = "no reachable node can be promoted"
		}
		return out
	}
	out.To, out.Loss = next.Op.To, next.Op.dataLoss()
	if len(unknownPosition) > 0 {
		out.Loss, out.Unknown = nil, explain.Unread{What: "the amount of data loss is unknown until", Nodes: unknownPosition}.String()
	}
	return out
}

// ForceCommand returns the pgctl command that requests ForceFailover.
func (p Plan) ForceCommand() string {
	if p.Asked != "" {
		return "pgctl failover --accept-data-loss --to " + string(p.Asked)
	}
	return "pgctl failover --accept-data-loss"
}

// LastResort returns the command that promotes a node at the risk of losing acknowledged writes, and a description of
// the loss. Both are empty if ForceFailover would refuse or if a lossless failover is possible.
func (p Plan) LastResort() (command, loss string) {
	f := p.Forced
	canForce := f != nil && f.To != "" && f.Refused == ""
	losslessSuffices := p.To != "" && (p.Asked == "" || p.Asked == p.To)
	if !canForce || losslessSuffices {
		return "", ""
	}
	return p.ForceCommand(), f.Lacks()
}

// Lacks returns a description of the data that the forced failover would lose.
func (f PlanForced) Lacks() string {
	switch {
	case f.Loss != nil:
		return f.Loss.String()
	case f.Unknown != "":
		return f.Unknown
	}
	return "no data loss is known"
}

// refusalReason returns the reason of a *RefusedError, or "" for any other error and for nil.
func refusalReason(err error) string {
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		return refused.Reason
	}
	return ""
}

// withConfirmedPositions returns v with each standby at least at the position that the standby has confirmed to the primary id. A standby's
// own report can be older than the primary's, and can even precede the barrier commit that set State.Floor.
func (v View) withConfirmedPositions(id pgcluster.NodeID, p Policy) View {
	primary, ok := v.report(id, p)
	if !ok {
		return v
	}
	v.Reports = maps.Clone(v.Reports)
	for _, s := range primary.Senders {
		if o := v.Reports[s.Node]; s.Streaming && isPositionedStandby(o.Report) && o.Report.Position.LSN < s.Flushed {
			o.Report.Position, o.Report.Lineage = pgcluster.Position{Timeline: primary.Lineage.Current(), LSN: s.Flushed}, primary.Lineage
			v.Reports[s.Node] = o
		}
	}
	return v
}

// withUnreachableNode returns v as it would be after Policy.Silence in which no node had contact with node id.
func (v View) withUnreachableNode(id pgcluster.NodeID, p Policy) View {
	reports := make(map[pgcluster.NodeID]Observation, len(v.Reports))
	for n, o := range v.Reports {
		if n != id {
			o.At += p.Silence
			if o.Report.Receiver.Upstream == id {
				o.Report.Receiver.Streaming = false
			}
		}
		reports[n] = o
	}
	v.Now += p.Silence
	v.Reports = reports
	return v
}

// withPledges returns v as it would be after the nodes ids have pledged to epoch. It assumes no WAL position for a
// standby that would have to be started first.
func (v View) withPledges(ids []pgcluster.NodeID, epoch uint64) View {
	reports := maps.Clone(v.Reports)
	for _, id := range ids {
		o := reports[id]
		o.Report.Recruited, o.Report.Receiver = epoch, pgcluster.Receiver{}
		if o.Report.Role == pgcluster.RolePrimary && !o.Report.Down() {
			// A primary stops in order to pledge, and the shutdown may not be clean.
			o.Report.Process, o.Report.PositionKnown, o.Report.Senders = pgcluster.ProcessStopped, false, nil
		}
		reports[id] = o
	}
	v.Reports = reports
	return v
}

// withStartedStandbys returns v as it would be with PostgreSQL running on the standbys among ids. It also returns the
// standbys whose real WAL position is still unknown.
func (v View) withStartedStandbys(ids []pgcluster.NodeID) (View, []pgcluster.NodeID) {
	reports := maps.Clone(v.Reports)
	var unknownPosition []pgcluster.NodeID
	for _, id := range ids {
		o := reports[id]
		if o.Report.Role == pgcluster.RoleStandby && !isPositionedStandby(o.Report) {
			o.Report.Process, o.Report.PositionKnown = pgcluster.ProcessRunning, true
			reports[id] = o
			unknownPosition = append(unknownPosition, id)
		}
	}
	v.Reports = reports
	return v, unknownPosition
}

// PlanSwitchover returns what Switchover would do.
func PlanSwitchover(s State, v View, p Policy, to pgcluster.NodeID) Plan {
	if s.isFenced(s.Primary.Node) && to == "" {
		return PlanFailover(s, v, p, to) // A switchover from a fenced primary runs as a failover.
	}
	out := Plan{Kind: KindSwitchover, Asked: to, From: s.Primary.Node}
	d := newPlanner(s.clone(), v, p)
	next, err := Switchover(s, v, p, to, "")
	if out.Refused = refusalReason(err); out.Refused == "" {
		outcome := newPlanner(next, v, p)
		op := next.Op
		op.Sync = outcome.nextSync(op.To)
		out.To, out.Epoch, out.Sync, out.After = op.To, op.Epoch, op.Sync.String(), outcome.blockerAfterwards()
		for _, text := range d.findFlaws(op.To).describe(flawMinor, flawFatal) {
			out.Warnings = append(out.Warnings, "on "+string(op.To)+", "+text)
		}
	}
	r, ok := v.report(s.Primary.Node, p)
	out.Nodes = d.plannedNodes(func(id pgcluster.NodeID) (Choice, explain.Fact) {
		if !ok || s.Op != nil {
			return ChoiceNo, explain.Irrelevant
		}
		return d.switchoverChoice(r, id, out)
	})
	for _, n := range out.Nodes {
		if n.Choice == ChoiceChosen {
			out.Why = n.Why
		}
	}
	return out
}
