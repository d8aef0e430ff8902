package failover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Wish is a request for a trial of PostgreSQL settings. The settings in Set run on one standby (the canary) for the duration Watch
// and then on all nodes. They are reverted unless an operator confirms them within the duration Within.
type Wish struct {
	Set    map[string]string
	Watch  time.Duration
	Within time.Duration
	Reason string
}

func newTrialRunner(s State, v View, p Policy) trialRunner {
	q := newRequest(s, v, p)
	return trialRunner{&q}
}

// Try starts a trial of settings; see Trial. It returns a *RefusedError if the settings are invalid or already
// configured, and unless every node streams and supports trials.
func Try(s State, v View, p Policy, spec Wish) (State, error) {
	q := newTrialRunner(s.clone(), v, p)
	set := map[string]string{}
	for name, value := range spec.Set {
		if now, configured := s.Settings.Postgres[name]; !configured || now != value {
			set[name] = value
		}
	}
	canary, refusal := q.chooseCanary()
	switch merged := mergeSettings(s.Settings.Postgres, set); {
	case refusal != "":
	case spec.Watch < 0 || spec.Watch > maxWatch:
		refusal = fmt.Sprintf("the watch period %s is out of range: use 0s to %s", spec.Watch, maxWatch)
	case spec.Within < time.Second || spec.Within > maxWithin:
		refusal = fmt.Sprintf("the confirmation timeout %s is out of range: use 1s to %s", spec.Within, maxWithin)
	case len(set) == 0:
		refusal = "all settings already have the requested values"
	default:
		refusal = cmp.Or(refuseSettings(merged), refuseChange(s, merged), refusePrograms(s, v, merged))
	}
	if refusal != "" {
		return s, &RefusedError{refusal}
	}
	t := Trial{Set: set, Canary: canary, Watch: spec.Watch, Within: spec.Within, Reason: spec.Reason, Usual: q.baselineLatency()}
	q.beginTrial(t)
	if canary == "" {
		q.applyToAllNodes()
	} else {
		q.enterTrial(TrialCanary)
	}
	return q.s, nil
}

// beginTrial stores t and records its start in the history. If t.Undo is not 0, t reverts the confirmed trial with that ID.
// Otherwise beginTrial saves the currently configured values in t.Was.
func (d trialRunner) beginTrial(t Trial) {
	t.ID, t.Began = d.nextID(), d.v.Wall.UTC().Round(0)
	if t.Reason == "" {
		t.Reason = defaultReason
	}
	verb := ""
	if t.Undo != 0 {
		verb = "revert "
	} else {
		for name := range t.Set {
			if was, configured := d.s.Settings.Postgres[name]; configured {
				t.Was = mergeSettings(t.Was, map[string]string{name: was})
			}
		}
	}
	d.s.Trial = &t
	d.record(Event{
		At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: EventTrial, Node: t.Canary, Trial: t.record(),
		Reason: fmt.Sprintf("%s%s: %s", verb, t.record().Changes(), t.Reason),
	})
}

// baselineLatency returns the highest current p95 request latency of any node. A trial compares later latencies with it.
func (d trialRunner) baselineLatency() time.Duration {
	var highest time.Duration
	for _, m := range d.s.Members {
		if r, ok := d.v.report(m.ID, d.p); ok && r.Requests != nil {
			highest = max(highest, r.Requests.P95)
		}
	}
	return highest
}

// chooseCanary returns the standby that gets the settings first, or the reason why no trial can start. Both results are
// empty in a single-node cluster.
func (d trialRunner) chooseCanary() (pgcluster.NodeID, string) {
	primary := d.s.Primary.Node
	switch {
	case d.s.IsStandbySite():
		return "", d.s.explainNoPrimary()
	case d.s.Trial != nil:
		return "", "a settings trial is already running: run pgctl tune confirm or pgctl tune undo first"
	case d.s.Paused != nil:
		return "", "the cluster is paused: run pgctl resume first"
	}
	if refusal := d.refuseRestart(""); refusal != "" {
		return "", refusal
	}
	r, _ := d.v.report(primary, d.p)
	for _, m := range d.s.Members {
		f, ok := d.v.report(m.ID, d.p)
		switch {
		case !ok:
			return "", fmt.Sprintf("%s is unreachable, and a settings trial needs a healthy cluster: bring the node back or remove it first", m.ID)
		case !f.Tries:
			return "", fmt.Sprintf("%s runs an older xpd that cannot revert a trial: upgrade xpd on that node first", m.ID)
		case m.ID != primary && d.shouldStream(m) && !d.isCaughtUp(r, m.ID):
			return "", fmt.Sprintf("%s is not streaming from %s", m.ID, primary)
		}
	}
	for _, id := range d.restartOrder() {
		if m, _ := d.s.Member(id); id != primary && m.Delay == 0 && d.canSpare(r, id) {
			return id, ""
		}
	}
	if len(d.s.dataMembers()) > 1 {
		return "", "no standby can run the trial without blocking commits"
	}
	return "", ""
}

// shouldStream reports whether m, as a standby, is expected to keep up with the primary.
func (d trialRunner) shouldStream(m pgcluster.Member) bool {
	return m.Data() && !d.s.isAbsent(m.ID) && m.Delay == 0
}

// ConfirmTrial makes the trial's settings permanent. It returns a *RefusedError unless all nodes have applied them.
func ConfirmTrial(s State, v View, _ Policy, reason string) (State, error) {
	switch t := s.Trial; {
	case t == nil:
		return s, &RefusedError{"no settings trial is running"}
	case t.Phase != TrialConfirm:
		return s, &RefusedError{fmt.Sprintf("the trial's settings are not in effect on all nodes: %s", *t)}
	}
	d := newTrialRunner(s.clone(), v, Policy{})
	d.endTrial(EventConfirmed, d.s.Trial.record().Changes()+": "+reason)
	return d.s, nil
}

// UndoTrial reverts the running trial or, if there is none, the last confirmed trial that has not been reverted. It
// returns a *RefusedError if there is nothing to revert.
func UndoTrial(s State, v View, p Policy, reason string) (State, error) {
	q := newTrialRunner(s.clone(), v, p)
	if t := q.s.Trial; t != nil {
		if t.Phase == TrialBack {
			return s, nil
		}
		q.revert(reason)
		return q.s, nil
	}
	last := LastConfirmed(s.History)
	switch {
	case last == nil:
		return s, &RefusedError{"the history has no confirmed settings trial that can be reverted"}
	case !last.anyStillSet(s.Settings.Postgres):
		return s, &RefusedError{fmt.Sprintf("all settings of the last trial have been changed since, so nothing is reverted: %s", last.Changes())}
	}
	if refusal := q.refuseRestart(""); refusal != "" {
		return s, &RefusedError{refusal}
	}
	q.beginTrial(Trial{Set: last.Set, Was: last.Was, Undo: last.ID, Reason: reason})
	q.revert(reason)
	return q.s, nil
}

// LastConfirmed returns the last trial that was confirmed and has not been reverted, or nil.
func LastConfirmed(history []Event) *TrialRecord {
	undone := map[uint64]bool{}
	for _, e := range slices.Backward(history) {
		switch {
		case e.Trial == nil:
		case e.Kind == EventTakenBack:
			undone[e.Trial.Undo] = true
		case e.Kind == EventConfirmed && !undone[e.Trial.ID]:
			return e.Trial
		}
	}
	return nil
}

// anyStillSet reports whether any setting still has the value that the trial gave it.
func (t TrialRecord) anyStillSet(settings map[string]string) bool {
	for name := range maps.Keys(t.Set) {
		if settings[name] == t.Set[name] {
			return true
		}
	}
	return false
}

// TrialPlan is the dry run of a trial of settings.
type TrialPlan struct {
	Trial    *Trial             `json:"trial,omitempty"`   // The running trial.
	Canary   pgcluster.NodeID   `json:"canary,omitempty"`  // The standby that would get the settings first.
	Primary  pgcluster.NodeID   `json:"primary,omitempty"` // The primary, which would switch over before its restart.
	Standbys []pgcluster.NodeID `json:"standbys"`          // The standbys, in the order in which they would be restarted.
	Refused  string             `json:"refused,omitempty"` // The reason why no trial can start now.
}

// PlanTrial predicts the effect of Try without changing anything.
func PlanTrial(s State, v View, p Policy) TrialPlan {
	q := newTrialRunner(s, v, p)
	out := TrialPlan{Trial: s.Trial, Primary: s.Primary.Node, Standbys: []pgcluster.NodeID{}}
	out.Canary, out.Refused = q.chooseCanary()
	for _, id := range q.restartOrder() {
		if id != out.Primary && !slices.Contains(out.Standbys, id) {
			out.Standbys = append(out.Standbys, id)
		}
	}
	return out
}
