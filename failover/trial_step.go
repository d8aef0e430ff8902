package failover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// trialRunner starts and advances a trial of settings, which tests PostgreSQL settings on one standby (the canary) before
// it applies them to all nodes.
type trialRunner struct{ *request }

// AdvanceTrial advances or reverts the trial of settings in s. A driver calls it on the result of [Decide], with the
// same view. It returns no orders: if it starts a restart, later calls of Decide carry that restart out.
func AdvanceTrial(s State, v View, p Policy) State {
	d := newTrialRunner(s.clone(), v, p)
	d.advance()
	return d.s
}

// advance runs one step of the trial. It starts nothing during a pause or an operation. However, if no primary comes up,
// the trial's settings may be the cause, so it reverts them.
func (d trialRunner) advance() {
	d.recoverDroppedTrial()
	t := d.s.Trial
	if t == nil || d.s.Paused != nil {
		return
	}
	if d.s.Op != nil || d.s.Primary.Access != AccessOpen {
		if t.Phase != TrialBack && t.Phase != TrialCanary && d.closedFor() >= trialClosedLimit {
			d.revert("no primary accepted writes with the new settings")
		}
		return
	}
	r, ok := d.v.report(d.s.Primary.Node, d.p)
	if !ok || !r.Running() || r.Open != d.s.Primary.Epoch {
		return
	}
	switch t.Phase {
	case TrialCanary:
		d.advanceCanary(r)
	case TrialAll:
		d.advanceRollout(r)
	case TrialConfirm:
		d.awaitConfirmation(r)
	case TrialBack:
		d.finishRevert(r)
	}
}

// closedFor returns how long the running operation has blocked writes.
func (d trialRunner) closedFor() time.Duration {
	if d.s.Op == nil {
		return 0
	}
	for _, step := range d.s.Op.Steps {
		if !slices.Contains([]Phase{PhaseCheckpoint, PhaseRepoint, PhaseRestart}, step.Phase) {
			return d.age(step.At)
		}
	}
	return 0
}

// recoverDroppedTrial reverts a trial that a leader from an older release dropped from the state. It reconstructs the
// trial from the history.
func (d trialRunner) recoverDroppedTrial() {
	if d.s.Trial != nil {
		return
	}
	for _, e := range slices.Backward(d.s.History) {
		switch {
		case e.Trial == nil:
			continue
		case e.Kind == EventTrial:
			d.s.Trial = &Trial{ID: e.Trial.ID, Phase: TrialAll, Set: e.Trial.Set, Was: e.Trial.Was, Undo: e.Trial.Undo, Reason: e.Reason, Began: e.At}
			d.revert("an older xpd that does not support trials was the Raft leader during the trial")
		}
		return
	}
}

// enterTrial moves the trial to phase ph. Except for TrialConfirm, it raises the settings version, so that the nodes reload
// their settings.
func (d trialRunner) enterTrial(ph TrialPhase) {
	t := d.s.Trial
	t.Phase, t.Since, t.Epoch = ph, d.v.Wall.UTC().Round(0), d.s.Primary.Epoch
	t.Restart, t.Restarts = 0, 0
	if ph != TrialConfirm { // Every other phase changes the settings of some node.
		d.s.Settings.Version = d.highestConfigVersion() + 1
	}
}

// revert restores the previous settings on every node. It keeps the settings that an operator has changed in the
// meantime.
func (d trialRunner) revert(why string) {
	t := d.s.Trial
	settings := mergeSettings(d.s.Settings.Postgres, nil)
	for name, value := range t.Set {
		if now, configured := settings[name]; !configured || now != value {
			continue
		}
		delete(settings, name)
		if was, configured := t.Was[name]; configured {
			settings[name] = was
		}
	}
	if d.s.Settings.Postgres = settings; len(settings) == 0 {
		d.s.Settings.Postgres = nil
	}
	t.Why = why
	d.enterTrial(TrialBack)
}

// advanceCanary restarts the canary if necessary and observes it for Trial.Watch. It then applies the settings to all
// nodes. It reverts the trial instead if the canary rejects a setting, stops streaming or falls behind, or if request errors
// or latency rise. The argument r is the primary's report.
func (d trialRunner) advanceCanary(r pgcluster.Report) {
	t := d.s.Trial
	f, runs := d.v.standby(t.Canary, d.p)
	why, timedOut := "", d.idleFor() >= t.Watch+trialStepTimeout
	switch {
	case !d.canBeCanary(t.Canary):
		why = fmt.Sprintf("%s is no longer a standby that can test the settings", t.Canary)
	case runs && f.Config >= d.s.Settings.Version && t.rejectionOn(f) != "":
		why = t.rejectionOn(f)
	case runs && t.Restart > f.Restarted:
		why = fmt.Sprintf("%s did not restart with the new settings", t.Canary)
	case d.disconnectedFor(r, t.Canary) >= trialDisconnectLimit:
		why = fmt.Sprintf("%s is no longer streaming", t.Canary)
	case !runs || f.Config < d.s.Settings.Version || !d.isCaughtUp(r, t.Canary):
		if timedOut {
			why = fmt.Sprintf("%s did not start streaming with the new settings in time", t.Canary)
		}
	case len(t.pendingOn(f)) > 0:
		if t.Restart == 0 {
			why = d.restartForTrial([]pgcluster.NodeID{t.Canary}, timedOut)
		} else {
			why = fmt.Sprintf("%s still has settings pending after its restart", t.Canary)
		}
	case !t.InForce:
		t.InForce, t.Since = true, d.v.Wall.UTC().Round(0)
	case d.requestRegression(min(t.Watch, requestsWindow)) != "":
		why = d.requestRegression(0)
	case d.age(t.Since) < t.Watch:
	case d.replayBacklog(r, t.Canary) != "":
		if timedOut {
			why = fmt.Sprintf("%s %s", t.Canary, d.replayBacklog(r, t.Canary))
		}
	default:
		d.applyToAllNodes()
		return
	}
	if why != "" {
		d.revert(why)
	}
}

// applyToAllNodes makes the trial's settings cluster-wide. It reverts the trial instead if an operator has changed one
// of them in the meantime.
func (d trialRunner) applyToAllNodes() {
	t, set := d.s.Trial, &d.s.Settings
	for _, name := range slices.Sorted(maps.Keys(t.Set)) {
		if quoteSetting(set.Postgres, name) != quoteSetting(t.Was, name) {
			d.revert(fmt.Sprintf("%s was changed during the trial", name))
			return
		}
	}
	set.Postgres = mergeSettings(set.Postgres, t.Set)
	d.enterTrial(TrialAll)
}

// canBeCanary reports whether node id is a standby that can serve as the canary.
func (d trialRunner) canBeCanary(id pgcluster.NodeID) bool {
	m, member := d.s.Member(id)
	isDataNode := member && m.Data()
	return isDataNode && !m.Leaving && !d.s.isAbsent(id) && id != d.s.Primary.Node
}

// disconnectedFor returns how long node id has not streamed from the primary, whose report is r.
func (d trialRunner) disconnectedFor(r pgcluster.Report, id pgcluster.NodeID) time.Duration {
	if s, ok := r.Sender(id); ok && s.Streaming {
		return 0
	}
	return d.v.Now - max(d.v.Streamed[id], d.v.Since)
}

// restartForTrial starts a restart of the nodes in todo. If the restart is not possible yet, it returns the reason if
// timedOut is true, and otherwise "" so that the caller retries.
func (d trialRunner) restartForTrial(todo []pgcluster.NodeID, timedOut bool) string {
	if len(todo) == 0 {
		return "no node is available to restart"
	}
	id := pgcluster.NodeID("")
	if d.s.Trial.Phase == TrialCanary {
		id = todo[0]
	}
	refusal := cmp.Or(d.refuseRestart(id), d.refuseNeededStandby(todo))
	if refusal != "" {
		if timedOut {
			return refusal
		}
		return ""
	}
	d.beginOperation(Operation{Kind: KindRestart, From: d.s.Primary.Node, Todo: todo, All: id == "", Reason: "settings trial"}, PhaseRestart)
	d.s.Trial.Restart = d.s.Op.ID
	d.s.Trial.Restarts++
	return ""
}

// refuseNeededStandby returns a refusal that names a standby in nodes that commits still need, or "". The check comes
// before the restart, because a replacement could not join the sync set while the restart waits for it.
func (d trialRunner) refuseNeededStandby(nodes []pgcluster.NodeID) string {
	r, _ := d.v.report(d.s.Primary.Node, d.p)
	for _, id := range nodes {
		if id != r.Node && !d.canSpare(r, id) {
			return fmt.Sprintf("restarting %s would block commits", id)
		}
	}
	return ""
}

// trialProgress is the nodes' progress in applying the current settings.
type trialProgress struct {
	behind       []pgcluster.NodeID // Nodes that have not written the settings yet, are unreachable, or have not caught up with the primary.
	waiting      []pgcluster.NodeID // Nodes that need a restart.
	refused      string             // A description of a setting that PostgreSQL rejected, or "".
	disconnected string             // A description of a standby that has stopped streaming, or "".
}

// progress returns how far the nodes have applied the current settings. The argument r is the primary's report.
func (d trialRunner) progress(r pgcluster.Report) trialProgress {
	var out trialProgress
	for _, m := range d.s.dataMembers() {
		if m.Leaving || d.s.isAbsent(m.ID) {
			continue
		}
		if m.ID != r.Node && d.disconnectedFor(r, m.ID) >= trialDisconnectLimit {
			out.disconnected = fmt.Sprintf("%s is no longer streaming", m.ID)
			continue
		}
		f, ok := d.v.report(m.ID, d.p)
		switch {
		case !ok || f.Config < d.s.Settings.Version, m.ID != r.Node && !d.isCaughtUp(r, m.ID): // The node may be restarting.
			out.behind = append(out.behind, m.ID)
			continue
		case len(d.s.Trial.pendingOn(f)) > 0:
			out.waiting = append(out.waiting, m.ID)
		}
		out.refused = cmp.Or(out.refused, d.s.Trial.rejectionOn(f))
	}
	return out
}

// advanceRollout waits until all nodes run with the trial's settings, restarting them if necessary, and then asks for
// confirmation.
func (d trialRunner) advanceRollout(r pgcluster.Report) {
	t, status := d.s.Trial, d.progress(r)
	timedOut := d.idleFor() >= trialStepTimeout
	why := cmp.Or(status.refused, status.disconnected, d.failoverSince(t.Epoch))
	switch {
	case why != "":
	case len(status.behind) > 0:
		if timedOut {
			why = fmt.Sprintf("%s did not apply the new settings in time", explain.List(status.behind))
		}
	case len(status.waiting) > 0 && t.Restart == 0:
		why = d.restartForTrial(d.restartsNeeded(r, status.waiting), timedOut)
	case len(status.waiting) > 0:
		why = fmt.Sprintf("%s did not restart with the new settings", explain.List(status.waiting))
	default:
		d.enterTrial(TrialConfirm)
		t.Until = t.Since.Add(t.Within)
	}
	if why != "" {
		d.revert(why)
	}
}

// restartsNeeded returns the nodes that need a restart, in rolling restart order. If the primary's report r shows a
// decrease of a setting that must not be lower on a standby (Report.Lower), it returns all nodes. The standbys can apply such a
// decrease only after the primary, so they are not yet in waiting.
func (d trialRunner) restartsNeeded(r pgcluster.Report, waiting []pgcluster.NodeID) []pgcluster.NodeID {
	order := d.restartOrder()
	if len(r.Lower) > 0 {
		return order
	}
	return slices.DeleteFunc(order, func(id pgcluster.NodeID) bool { return !slices.Contains(waiting, id) })
}

// awaitConfirmation runs the confirm phase. It reverts the trial if PostgreSQL rejects a setting, a standby stops streaming,
// a node cannot connect, request errors or latency rise, a failover has occurred, or no operator confirms in time. The argument r
// is the primary's report.
func (d trialRunner) awaitConfirmation(r pgcluster.Report) {
	t, status := d.s.Trial, d.progress(r)
	why := cmp.Or(status.refused, status.disconnected, d.failoverSince(t.Epoch), d.connectionFailure(r), d.requestRegression(restartGracePeriod))
	if !d.v.Wall.Before(t.Until) || d.age(t.Since) >= t.Within {
		why = "the settings were not confirmed in time"
	}
	if why != "" {
		d.revert(why)
	}
}

// failoverSince describes the latest failover after epoch, or returns "".
func (d trialRunner) failoverSince(epoch uint64) string {
	for _, e := range slices.Backward(d.s.History) {
		if e.Epoch <= epoch {
			break
		}
		if e.Kind == string(KindFailover) {
			return fmt.Sprintf("the primary %s failed with the new settings: %s", e.From, e.Reason)
		}
	}
	return ""
}

// idleFor returns the time since the trial's last step or the last history event, whichever is later.
func (d trialRunner) idleFor() time.Duration {
	last := d.s.Trial.Since
	if n := len(d.s.History); n > 0 && d.s.History[n-1].At.After(last) {
		last = d.s.History[n-1].At
	}
	return d.age(last)
}

// age returns the time since at. An earlier leader with a different clock may have recorded at. If at lies outside this
// node's leadership, age returns the duration of that leadership, as a lower bound.
func (d trialRunner) age(at time.Time) time.Duration {
	led := d.v.Now - d.v.Since
	if age := d.v.Wall.Sub(at); age >= 0 && age <= led {
		return age
	}
	return led
}

// connectionFailure describes a node that cannot connect to the primary, whose report is r, or returns "". Unlike
// requestRegression, this check needs no traffic.
func (d trialRunner) connectionFailure(r pgcluster.Report) string {
	for _, m := range d.s.dataMembers() {
		f, ok := d.v.report(m.ID, d.p)
		switch {
		case !ok || d.s.isAbsent(m.ID) || !slices.Contains(f.Unreached, r.Node):
		case len(r.Crowd) > 0:
			return fmt.Sprintf("%s cannot connect to PostgreSQL on %s, because all connections are in use", m.ID, r.Node)
		case d.age(d.s.Trial.Since) >= restartGracePeriod:
			return fmt.Sprintf("%s cannot connect to PostgreSQL on %s", m.ID, r.Node)
		}
	}
	return ""
}

// requestRegression describes a node on which more than 1 % of the requests fail or the p95 latency has more than doubled, or
// returns "". It returns "" during the first gracePeriod of the current phase, because a restart may have caused the regression.
func (d trialRunner) requestRegression(gracePeriod time.Duration) string {
	const latencyMargin, minRequests = 50 * time.Millisecond, 20
	if d.age(d.s.Trial.Since) < gracePeriod {
		return ""
	}
	for _, m := range d.s.Members {
		r, ok := d.v.report(m.ID, d.p)
		switch q := r.Requests; {
		case !ok || q == nil:
		case q.Failed*100 > q.Count:
			return fmt.Sprintf("%d of %d requests failed on %s", q.Failed, q.Count, m.ID)
		case q.Count < minRequests: // The percentile of so few requests is noise.
		case d.s.Trial.Usual > 0 && q.P95 > 2*d.s.Trial.Usual+latencyMargin:
			return fmt.Sprintf("the p95 request latency on %s is %s, and was %s before the trial",
				m.ID, q.P95.Round(time.Millisecond), d.s.Trial.Usual.Round(time.Millisecond))
		}
	}
	return ""
}

// finishRevert restarts the nodes that need a restart for the previous settings, and then ends the trial.
func (d trialRunner) finishRevert(r pgcluster.Report) {
	t, status := d.s.Trial, d.progress(r)
	timedOut := d.idleFor() >= trialStepTimeout
	switch {
	case len(status.behind) > 0 && !timedOut:
		return
	case len(status.waiting) > 0 && t.Restarts < maxTrialRestarts:
		if refusal := d.restartForTrial(d.restartsNeeded(r, status.waiting), timedOut); refusal == "" {
			return
		}
	}
	pendingNote := ""
	if nodes := slices.Concat(status.behind, status.waiting); len(nodes) > 0 {
		pendingNote = fmt.Sprintf("; the previous settings take effect on %s after a restart", explain.List(nodes))
	}
	d.endTrial(EventTakenBack, t.Why+pendingNote)
}

// endTrial removes the trial from the state and records a history event of the given kind.
func (d trialRunner) endTrial(kind, reason string) {
	t := d.s.Trial
	d.record(Event{
		At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: kind, Node: t.Canary, Reason: reason, Trial: t.record(),
		Took: max(0, d.v.Wall.Sub(t.Began)).Round(time.Millisecond),
	})
	d.s.Trial = nil
}
