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

// trialRunner takes the trial of settings further, or begins one.
type trialRunner struct{ *request }

// AdvanceTrial returns s with its trial of settings taken further, or undone. A driver calls it
// on what [Decide] returned, with the same view. It gives no orders: a restart that it begins
// is carried out by the next decisions.
func AdvanceTrial(s State, v View, p Policy) State {
	d := tryWith(s.clone(), v, p)
	d.advance()
	return d.s
}

// advance takes a trial further. It begins nothing while something else is under way, or in a
// pause. But where no primary opens, what is tried may be the reason, and goes back.
func (d trialRunner) advance() {
	d.regainTrial()
	t := d.s.Trial
	if t == nil || d.s.Paused != nil {
		return
	}
	if d.s.Op != nil || d.s.Primary.Access != AccessOpen {
		if t.Phase != TrialBack && t.Phase != TrialCanary && d.closedFor() >= trialClosed {
			d.revert("no primary opens with it")
		}
		return
	}
	r, ok := d.v.report(d.s.Primary.Node, d.p)
	if !ok || !r.Running() || r.Open != d.s.Primary.Epoch {
		return
	}
	switch t.Phase {
	case TrialCanary:
		d.tryCanary(r)
	case TrialAll:
		d.tryAll(r)
	case TrialConfirm:
		d.awaitConfirmation(r)
	case TrialBack:
		d.goBack(r)
	}
}

// closedFor returns for how long the operation under way has kept clients out.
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

// regainTrial takes back what was tried when a leader that knows no trials dropped it: the
// history has it yet.
func (d trialRunner) regainTrial() {
	if d.s.Trial != nil {
		return
	}
	for _, e := range slices.Backward(d.s.History) {
		switch {
		case e.Trial == nil:
			continue
		case e.Kind == EventTrial:
			d.s.Trial = &Trial{ID: e.Trial.ID, Phase: TrialAll, Set: e.Trial.Set, Was: e.Trial.Was, Undo: e.Trial.Undo, Reason: e.Reason, Began: e.At}
			d.revert("an older xpd has led meanwhile, which knows no trials")
		}
		return
	}
}

// enterTrial begins a phase.
func (d trialRunner) enterTrial(ph TrialPhase) {
	t := d.s.Trial
	t.Phase, t.Since, t.Epoch = ph, d.v.Wall.UTC().Round(0), d.s.Primary.Epoch
	t.Restart, t.Restarts = 0, 0
	if ph != TrialConfirm { // else some node gets other settings
		d.s.Settings.Version = d.newest() + 1
	}
}

// revert gives every node what it had. What people have changed since stays.
func (d trialRunner) revert(why string) {
	t := d.s.Trial
	all := with(d.s.Settings.Postgres, nil)
	for name, value := range t.Set {
		if now, chosen := all[name]; !chosen || now != value {
			continue
		}
		delete(all, name)
		if was, chosen := t.Was[name]; chosen {
			all[name] = was
		}
	}
	if d.s.Settings.Postgres = all; len(all) == 0 {
		d.s.Settings.Postgres = nil
	}
	t.Why = why
	d.enterTrial(TrialBack)
}

func (d trialRunner) tryCanary(r pgcluster.Report) {
	t := d.s.Trial
	f, runs := d.v.standby(t.Canary, d.p)
	why, late := "", d.stillFor() >= t.Watch+trialPatience
	switch {
	case !d.mayTry(t.Canary):
		why = fmt.Sprintf("%s is no standby any more that could try it", t.Canary)
	case runs && f.Config >= d.s.Settings.Version && t.refusedOn(f) != "":
		why = t.refusedOn(f)
	case runs && t.Restart > f.Restarted:
		why = fmt.Sprintf("%s did not restart with it", t.Canary)
	case d.awayFor(r, t.Canary) >= trialAway:
		why = fmt.Sprintf("%s does not stream any more", t.Canary)
	case !runs || f.Config < d.s.Settings.Version || !d.joinable(r, t.Canary):
		if late {
			why = fmt.Sprintf("%s has not come to run with it", t.Canary)
		}
	case len(t.pendingOn(f)) > 0:
		if t.Restart == 0 {
			why = d.restartTried([]pgcluster.NodeID{t.Canary}, late)
		} else {
			why = fmt.Sprintf("%s waits for yet another restart", t.Canary)
		}
	case !t.InForce:
		t.InForce, t.Since = true, d.v.Wall.UTC().Round(0)
	case d.suffering(min(t.Watch, requestsWindow)) != "":
		why = d.suffering(0)
	case d.age(t.Since) < t.Watch:
	case d.replays(r, t.Canary) != "":
		if late {
			why = fmt.Sprintf("%s %s", t.Canary, d.replays(r, t.Canary))
		}
	default:
		d.tryEverywhere()
		return
	}
	if why != "" {
		d.revert(why)
	}
}

// tryEverywhere makes what is tried the cluster's, unless somebody has changed it meanwhile.
func (d trialRunner) tryEverywhere() {
	t, set := d.s.Trial, &d.s.Settings
	for _, name := range slices.Sorted(maps.Keys(t.Set)) {
		if quoted(set.Postgres, name) != quoted(t.Was, name) {
			d.revert(fmt.Sprintf("somebody has changed %s meanwhile", name))
			return
		}
	}
	set.Postgres = with(set.Postgres, t.Set)
	d.enterTrial(TrialAll)
}

// mayTry reports whether a standby may be a canary.
func (d trialRunner) mayTry(id pgcluster.NodeID) bool {
	m, member := d.s.Member(id)
	return member && m.Data() && !m.Leaving && !d.s.absent(id) && id != d.s.Primary.Node
}

// awayFor returns for how long a node has not streamed from the primary, whose report is r.
func (d trialRunner) awayFor(r pgcluster.Report, id pgcluster.NodeID) time.Duration {
	if s, ok := r.Sender(id); ok && s.Streaming {
		return 0
	}
	return d.v.Now - max(d.v.Streamed[id], d.v.Since)
}

// restartTried begins to restart nodes, or says why that cannot be if it is late.
func (d trialRunner) restartTried(todo []pgcluster.NodeID, late bool) string {
	if len(todo) == 0 {
		return "nobody is there to be restarted"
	}
	id := pgcluster.NodeID("")
	if d.s.Trial.Phase == TrialCanary {
		id = todo[0]
	}
	refusal := cmp.Or(d.refuseRestart(id), d.needed(todo))
	if refusal != "" {
		if late {
			return refusal
		}
		return ""
	}
	d.begin(Operation{Kind: KindRestart, From: d.s.Primary.Node, Todo: todo, All: id == "", Reason: "settings are tried"}, PhaseRestart)
	d.s.Trial.Restart = d.s.Op.ID
	d.s.Trial.Restarts++
	return ""
}

// needed says which standby commits cannot do without yet, or "". While a restart waits for
// another one, that one could not become part of the sync set.
func (d trialRunner) needed(nodes []pgcluster.NodeID) string {
	r, _ := d.v.report(d.s.Primary.Node, d.p)
	for _, id := range nodes {
		if id != r.Node && !d.spare(r, id) {
			return fmt.Sprintf("commits need %s", id)
		}
	}
	return ""
}

// tried is how far the nodes are with what they are to have.
type tried struct {
	behind  []pgcluster.NodeID // have not written it yet
	waiting []pgcluster.NodeID // for a restart
	refused string
	away    string
}

func (d trialRunner) tried(r pgcluster.Report) tried {
	var out tried
	for _, m := range d.s.dataMembers() {
		if m.Leaving || d.s.absent(m.ID) {
			continue
		}
		if m.ID != r.Node && d.awayFor(r, m.ID) >= trialAway {
			out.away = fmt.Sprintf("%s does not stream any more", m.ID)
			continue
		}
		f, ok := d.v.report(m.ID, d.p)
		switch {
		case !ok || f.Config < d.s.Settings.Version, m.ID != r.Node && !d.joinable(r, m.ID): // it restarts, perhaps
			out.behind = append(out.behind, m.ID)
			continue
		case len(d.s.Trial.pendingOn(f)) > 0:
			out.waiting = append(out.waiting, m.ID)
		}
		out.refused = cmp.Or(out.refused, d.s.Trial.refusedOn(f))
	}
	return out
}

func (d trialRunner) tryAll(r pgcluster.Report) {
	t, now := d.s.Trial, d.tried(r)
	late := d.stillFor() >= trialPatience
	why := cmp.Or(now.refused, now.away, d.failedOver(t.Epoch))
	switch {
	case why != "":
	case len(now.behind) > 0:
		if late {
			why = fmt.Sprintf("%s did not take it", explain.List(now.behind))
		}
	case len(now.waiting) > 0 && t.Restart == 0:
		why = d.restartTried(d.restartsNeeded(r, now.waiting), late)
	case len(now.waiting) > 0:
		why = fmt.Sprintf("%s did not restart with it", explain.List(now.waiting))
	default:
		d.enterTrial(TrialConfirm)
		t.Until = t.Since.Add(t.Within)
	}
	if why != "" {
		d.revert(why)
	}
}

// restartsNeeded returns the nodes that wait for a restart, in the order in which all would be
// restarted; all nodes, if a setting gets lower: standbys do not show yet that they wait.
func (d trialRunner) restartsNeeded(r pgcluster.Report, waiting []pgcluster.NodeID) []pgcluster.NodeID {
	order := d.restartOrder()
	if len(r.Lower) > 0 {
		return order
	}
	return slices.DeleteFunc(order, func(id pgcluster.NodeID) bool { return !slices.Contains(waiting, id) })
}

func (d trialRunner) awaitConfirmation(r pgcluster.Report) {
	t, now := d.s.Trial, d.tried(r)
	why := cmp.Or(now.refused, now.away, d.failedOver(t.Epoch), d.suffering(requestsWindow+requestsWindow/2))
	if !d.v.Wall.Before(t.Until) || d.age(t.Since) >= t.Within {
		why = "nobody has confirmed it in time"
	}
	if why != "" {
		d.revert(why)
	}
}

// failedOver says that a primary was lost since an epoch, or "".
func (d trialRunner) failedOver(epoch uint64) string {
	for _, e := range slices.Backward(d.s.History) {
		if e.Epoch <= epoch {
			break
		}
		if e.Kind == string(KindFailover) {
			return fmt.Sprintf("%s was lost with it: %s", e.From, e.Reason)
		}
	}
	return ""
}

// stillFor returns for how long nothing has happened, neither to the trial nor else.
func (d trialRunner) stillFor() time.Duration {
	last := d.s.Trial.Since
	if n := len(d.s.History); n > 0 && d.s.History[n-1].At.After(last) {
		last = d.s.History[n-1].At
	}
	return d.age(last)
}

// age returns how long ago something was. Another leader may have noted it, whose clock is
// not this one's: then it is at least as long as this node has led.
func (d trialRunner) age(at time.Time) time.Duration {
	led := d.v.Now - d.v.Since
	if age := d.v.Wall.Sub(at); age >= 0 && age <= led {
		return age
	}
	return led
}

// suffering says how requests suffer since a while after the phase began, or "". Before, a
// restart may be why.
func (d trialRunner) suffering(after time.Duration) string {
	const much, few = 50 * time.Millisecond, 20
	if d.age(d.s.Trial.Since) < after {
		return ""
	}
	for _, m := range d.s.Members {
		r, ok := d.v.report(m.ID, d.p)
		switch q := r.Requests; {
		case !ok || q == nil || q.Count < few:
		case q.Failed*100 > q.Count:
			return fmt.Sprintf("%d of %d requests failed at %s", q.Failed, q.Count, m.ID)
		case d.s.Trial.Usual > 0 && q.P95 > 2*d.s.Trial.Usual+much:
			return fmt.Sprintf("of 100 requests at %s, 95 take up to %s; before, up to %s", m.ID, q.P95.Round(time.Millisecond), d.s.Trial.Usual.Round(time.Millisecond))
		}
	}
	return ""
}

// goBack restarts nodes that have to be for what they had, and ends the trial.
func (d trialRunner) goBack(r pgcluster.Report) {
	t, now := d.s.Trial, d.tried(r)
	late := d.stillFor() >= trialPatience
	switch {
	case len(now.behind) > 0 && !late:
		return
	case len(now.waiting) > 0 && t.Restarts < trialRestarts:
		if refusal := d.restartTried(d.restartsNeeded(r, now.waiting), late); refusal == "" {
			return
		}
	}
	left := ""
	if nodes := slices.Concat(now.behind, now.waiting); len(nodes) > 0 {
		left = fmt.Sprintf("; %s takes that once it is restarted", explain.List(nodes))
	}
	d.endTrial(EventTakenBack, t.Why+left)
}

func (d trialRunner) endTrial(kind, reason string) {
	t := d.s.Trial
	d.record(Event{
		At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: kind, Node: t.Canary, Reason: reason, Trial: t.record(),
		Took: max(0, d.v.Wall.Sub(t.Began)).Round(time.Millisecond),
	})
	d.s.Trial = nil
}
