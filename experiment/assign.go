package experiment

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Assign is Decide for a unit whose only stored data is its assignments. keys names the experiments, and nil means all.
func (s *Snapshot) Assign(u Unit, existing []Assignment, keys []string, now time.Time) (decisions []Decision, fresh []Assignment) {
	return s.Decide(Question{Unit: u, Experiments: keys}, Known{Assignments: existing}, now)
}

// Decide evaluates the assignment request q, given the unit's stored data in known. It returns the new assignments in
// fresh. The decisions based on fresh are valid only once the caller has stored those rows, and a stored row takes
// precedence over a computed row. A decision not to enroll is never stored.
func (s *Snapshot) Decide(q Question, known Known, now time.Time) (decisions []Decision, fresh []Assignment) {
	a := newEvaluation(q, known, now)
	if q.Trace != nil {
		*q.Trace = Trace{} // Discard the trace of an earlier attempt.
	}
	decisions = s.decideAll(a)
	return decisions, a.fresh
}

func (s *Snapshot) decideAll(a *evaluation) []Decision {
	keys := a.question.Experiments
	if keys == nil {
		return mapSlice(s.byUnitType[a.question.Unit.Type], a.decideRequested)
	}
	decisions := make([]Decision, 0, len(keys))
	for i, key := range keys {
		if slices.Contains(keys[:i], key) {
			continue
		}
		if e, ok := s.entries[key]; ok {
			decisions = append(decisions, a.decideRequested(e))
		} else {
			decisions = append(decisions, Decision{Experiment: key, Reason: ReasonUnknownExperiment})
		}
	}
	return decisions
}

// evaluation holds the state of one call of Decide.
type evaluation struct {
	question    Question // the assignment request
	known       Known    // the unit's stored data
	now         time.Time
	fresh       []Assignment     // the assignments made by this call, which are not stored yet
	cachedFacts Facts            // the input of targeting rules, built on first use
	local       *localEvaluation // nil except in local evaluation

	requestedUnit Unit // the ID in the request, if question.Unit was replaced with the canonical ID of a merged identity
	ignoresStops  bool // evaluate as if no kill switch, pause, withdrawal or exclusion applied; see wouldGetTreatment
}

func newEvaluation(q Question, known Known, now time.Time) *evaluation {
	a := &evaluation{question: q, requestedUnit: q.Unit, known: known, now: now}
	a.question.Unit = known.Speaker(q.Unit)
	return a
}

// decideRequested decides about an experiment that is not evaluated as a prerequisite.
func (a *evaluation) decideRequested(e *entry) Decision {
	if a.local != nil && a.local.lacksNode() {
		return a.local.decideWithoutNode(e)
	}
	return a.decide(e)
}

// needsNode reports whether a local evaluation has reached data that only nodes have.
func (a *evaluation) needsNode() bool { return a.local != nil && a.local.needsNode }

func (a *evaluation) decide(e *entry) Decision {
	if len(e.exclusions) > 0 {
		if refusal := a.checkExclusions(e); refusal.Reason != "" {
			return refusal
		}
	}
	if a.local != nil {
		return a.local.decide(e)
	}
	return a.runChecks(e)
}

// runChecks evaluates the checks in their fixed order. A stored assignment precedes the schedule and all other
// enrollment checks, so that editing a running or paused experiment never takes a treatment away.
func (a *evaluation) runChecks(e *entry) Decision {
	a.addTrace(e, "unit_type", func() string { return "layer " + e.Layer + " divides units of type " + e.layer.UnitType })
	if e.layer.UnitType != a.question.Unit.Type {
		return e.refuse(ReasonWrongUnitType)
	}
	a.addTrace(e, "switched_off", e.describeKillSwitch)
	if e.SwitchedOff && e.State != StateArchived && !a.ignoresStops {
		return e.refuse(ReasonSwitchedOff)
	}
	t := a.forcedTreatment(e)
	a.addTrace(e, "tester", func() string { return keyOrNone(t) })
	if t != nil {
		return e.grant(t, ReasonForced)
	}
	a.addTrace(e, "state", func() string { return string(e.State) })
	if !e.State.Live() {
		return a.decideNotLive(e)
	}
	row := a.findAssignment(e.Run.ID)
	a.addTrace(e, "assignment", func() string { return e.describeAssignment(row) })
	if row != nil {
		if a.hasEarlierClaim(e, row) {
			return e.refuse(ReasonLayerClaimed)
		}
		return a.decideFromRow(e, row)
	}
	if refusal := a.checkEnrollment(e); refusal.Reason != "" {
		return refusal
	}
	picked := e.pickTreatment(a.question.Unit)
	a.addTrace(e, "draw", func() string { return e.describeBucketing(a.question.Unit, picked) })
	if picked == nil {
		return e.refuse(ReasonTraffic) // The imported bucketing excludes the unit.
	}
	if a.local != nil {
		a.local.enroll(e, picked)
	} else {
		a.fresh = append(a.fresh, Assignment{RunID: e.Run.ID, Treatment: picked.No, Version: e.Version, At: a.now})
	}
	return e.grant(picked, ReasonAssigned)
}

// checkEnrollment returns a refusal if the unit may not enroll, and the zero Decision otherwise.
//
// The experiment must own the unit's slot, and no other experiment of the layer may have enrolled the unit (the layer
// claim). The slot is checked first, so that the reason does not depend on earlier requests. Targeting comes last: an
// ineligible unit in this experiment's slots is not offered to another experiment of the layer, which would get a
// biased sample.
func (a *evaluation) checkEnrollment(e *entry) Decision {
	u, domain := a.question.Unit, e.layer.domain
	if e.State == StatePaused && !a.ignoresStops {
		return e.refuse(ReasonPaused)
	}
	a.addTrace(e, "schedule", func() string { return e.describeSchedule(a.now) })
	switch {
	case e.Start != nil && a.now.Before(*e.Start):
		return e.refuse(ReasonNotStarted)
	case e.End != nil && !a.now.Before(*e.End):
		return e.refuse(ReasonEnded)
	}
	a.addTrace(e, "domain", func() string { return domain.describeDomain(u) })
	if !domain.contains(u) {
		return e.refuse(ReasonTraffic)
	}
	a.addTrace(e, "holdout", func() string { return domain.describeHoldout(u) })
	if d := domain.findHoldout(u); d != nil {
		return e.refuse(ReasonHoldout)
	}
	slot, enrolling := e.layer.slot(u), e.openSlots(a.now)
	owner, index := e.layer.owner(slot)
	a.addTrace(e, "slot", func() string { return e.describeSlot(slot, owner, index, enrolling) })
	if owner != e || index >= enrolling {
		return e.refuse(ReasonTraffic)
	}
	other := a.findLayerConflict(e)
	a.addTrace(e, "claim", func() string { return describeClaim(other) })
	if other != nil {
		return e.refuse(ReasonLayerClaimed)
	}
	if !a.meetsPrerequisites(e) {
		return e.refuse(ReasonPrerequisite)
	}
	return a.checkTargeting(e)
}

// findAssignment returns the unit's stored or fresh assignment in a run, or nil.
func (a *evaluation) findAssignment(runID int32) *Assignment {
	for _, rows := range [][]Assignment{a.known.Assignments, a.fresh} {
		for i := range rows {
			if rows[i].RunID == runID {
				return &rows[i]
			}
		}
	}
	return nil
}

// forcedTreatment returns the treatment that a preview or a tester entry forces, or nil.
func (a *evaluation) forcedTreatment(e *entry) *Treatment {
	for _, list := range [][]Forced{a.question.Forced, a.known.Forced} {
		for _, f := range list {
			if f.Experiment == e.ID {
				return e.treatment(f.Treatment)
			}
		}
	}
	return nil
}

// findLayerConflict returns another experiment of the layer in which the unit has a sticky assignment, or nil. New
// assignments never conflict: slots are disjoint, so one call enrolls a unit at most once per layer.
func (a *evaluation) findLayerConflict(e *entry) *entry {
	for _, other := range e.layer.claiming {
		if other != e && a.findAssignment(other.Run.ID) != nil {
			return other
		}
	}
	return nil
}

// hasEarlierClaim reports whether a merged identity entered another experiment of the layer before e, under another ID,
// and keeps its treatment there. row is the identity's assignment in e.
// For units that are not merged, see hasLaterClaim.
func (a *evaluation) hasEarlierClaim(e *entry, row *Assignment) bool {
	if a.known.Person == nil {
		return false
	}
	for _, other := range e.layer.claiming {
		if r := a.findAssignment(other.Run.ID); other != e && r != nil && CompareAge(*r, *row) < 0 {
			a.addTrace(e, "claim", func() string { return describeClaim(other) })
			return true
		}
	}
	return false
}

// hasLaterClaim reports whether the unit entered another experiment of the layer after e, and keeps its treatment there.
// That happens if e was stopped and released its units, and its outcome was later changed to Keep. row is the unit's
// assignment in e. For merged identities, see hasEarlierClaim.
func (a *evaluation) hasLaterClaim(e *entry, row *Assignment) bool {
	return a.known.Person == nil && slices.ContainsFunc(e.layer.claiming, func(other *entry) bool {
		r := a.findAssignment(other.Run.ID)
		return other != e && r != nil && CompareAge(*r, *row) > 0
	})
}

// meetsPrerequisites reports whether the unit has the treatments that e requires. It evaluates the prerequisite
// experiments even if the request does not name them, so that the result does not depend on the order of requests.
func (a *evaluation) meetsPrerequisites(e *entry) bool {
	for _, r := range e.requires {
		d := a.decide(r.entry)
		a.addTrace(e, "requires", func() string {
			return fmt.Sprintf("%s of %s; the unit has %s (%s)",
				cmp.Or(strings.Join(r.treatments, " or "), "any treatment"), r.entry.Key, cmp.Or(d.Treatment, "none"), d.Reason)
		})
		if d.Reason != ReasonAssigned && d.Reason != ReasonShipped {
			return false
		}
		if len(r.treatments) > 0 && !slices.Contains(r.treatments, d.Treatment) {
			return false
		}
	}
	return true
}

// checkTargeting returns a refusal if the targeting rule of e does not match or cannot be evaluated.
func (a *evaluation) checkTargeting(e *entry) Decision {
	if e.rule == nil {
		return Decision{}
	}
	match, err := e.rule.Match(a.facts(e.segments))
	if a.question.Trace != nil { // The check avoids allocating the closure.
		a.addTrace(e, "rule", func() string { return a.describeRule(e, match, err) })
	}
	switch {
	case err != nil:
		d := e.refuse(ReasonRuleFailed)
		d.Detail = err.Error()
		return d
	case !match:
		return e.refuse(ReasonNotEligible)
	}
	return Decision{}
}

// facts returns the input of targeting rules. The result is reused for all rules, because all entries share one segment
// table.
func (a *evaluation) facts(segments map[string]*compiledSegment) Facts {
	if a.cachedFacts.InSegment == nil {
		a.cachedFacts = Facts{Unit: a.question.Unit, Attributes: a.question.Attributes, Stored: a.question.Stored, InSegment: a.segmentMatcher(segments, nil, nil)}
	}
	return a.cachedFacts
}

// decideNotLive decides about a draft, stopped or archived experiment.
func (a *evaluation) decideNotLive(e *entry) Decision {
	if e.State != StateStopped {
		return e.refuse(e.State.refusal())
	}
	a.addTrace(e, "outcome", e.describeOutcome)
	if e.shipped != nil {
		return a.decideShipped(e)
	}
	if e.keepsUnits() {
		row := a.findAssignment(e.Run.ID)
		a.addTrace(e, "assignment", func() string { return e.describeAssignment(row) })
		if row != nil && a.hasLaterClaim(e, row) {
			return e.refuse(ReasonLayerClaimed)
		}
		if row != nil && !a.hasEarlierClaim(e, row) {
			return a.decideFromRow(e, row)
		}
	}
	return e.refuse(ReasonStopped)
}

// refusal returns the reason why units get no treatment in this state, or "" if the state is running or paused.
func (s State) refusal() Reason {
	switch s {
	case StateDraft:
		return ReasonDraft
	case StateStopped:
		return ReasonStopped
	case StateArchived:
		return ReasonArchived
	case StateRunning, StatePaused:
	}
	return ""
}

// pickTreatment buckets u into a treatment by weight, with the salt of the run or with the imported bucketing. It
// returns nil if the imported bucketing excludes u.
func (e *entry) pickTreatment(u Unit) *Treatment {
	if e.Bucketing != nil {
		i := e.Bucketing.Draw(u.ID, e.weights)
		if i < 0 {
			return nil
		}
		return &e.Treatments[i]
	}
	point := hashToBucket(e.Run.Salt, u, e.totalWeight)
	for i := range e.Treatments {
		t := &e.Treatments[i]
		weight := uint64(t.Weight) //nolint:gosec // validated: not negative
		if point < weight {
			return t
		}
		point -= weight
	}
	panic("experiment: the hash bucket is not below the total weight of the treatments")
}

// refuse returns a decision without a treatment.
func (e *entry) refuse(reason Reason) Decision {
	return Decision{Experiment: e.Key, Reason: reason, Version: e.Version}
}

// decideFromRow returns the decision for a stored assignment.
func (a *evaluation) decideFromRow(e *entry, row *Assignment) Decision {
	t := e.byNo[row.Treatment]
	if t.Emptied && !a.ignoresStops {
		return e.refuse(ReasonEmptied)
	}
	return e.grant(t, ReasonAssigned)
}

// grant returns a decision that gives the unit the treatment t.
func (e *entry) grant(t *Treatment, reason Reason) Decision {
	d := Decision{Experiment: e.Key, Treatment: t.Key, Values: t.Values, Reason: reason, Version: e.Version}
	if reason == ReasonAssigned {
		d.Run, d.RunID, d.ExposureEpoch = e.Run.No, e.Run.ID, e.exposureEpoch
	}
	return d
}
