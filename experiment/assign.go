package experiment

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Assign is Decide for a unit of which only assignments are known.
func (s *Snapshot) Assign(u Unit, existing []Assignment, keys []string, now time.Time) (decisions []Decision, fresh []Assignment) {
	return s.Decide(Question{Unit: u, Experiments: keys}, Known{Assignments: existing}, now)
}

// Decide answers q for a unit of which known is everything that is stored. What it adds to
// the assignments is returned as fresh; those decisions hold only once the rows are stored,
// and the row that is stored wins over the one computed. Not being enrolled is never stored.
func (s *Snapshot) Decide(q Question, known Known, now time.Time) (decisions []Decision, fresh []Assignment) {
	q.Unit = known.Speaker(q.Unit)
	a := assigning{question: q, known: known, now: now}
	if q.Trace != nil {
		*q.Trace = Trace{} // of an earlier try
	}
	decisions = s.decideAll(&a)
	return decisions, a.fresh
}

func (s *Snapshot) decideAll(a *assigning) []Decision {
	keys := a.question.Experiments
	if keys == nil {
		return convert(s.byUnitType[a.question.Unit.Type], a.decide)
	}
	decisions := make([]Decision, 0, len(keys))
	for i, key := range keys {
		if slices.Contains(keys[:i], key) {
			continue
		}
		if e, ok := s.entries[key]; ok {
			decisions = append(decisions, a.decide(e))
		} else {
			decisions = append(decisions, Decision{Experiment: key, Reason: ReasonUnknownExperiment})
		}
	}
	return decisions
}

// assigning is one call of Decide.
type assigning struct {
	question Question
	known    Known
	now      time.Time
	fresh    []Assignment
	asked    Facts  // what rules are told, once one was asked
	alone    *alone // nil where all that is stored is known
}

func (a *assigning) decide(e *entry) Decision {
	if a.alone != nil {
		return a.alone.decide(e)
	}
	return a.byRules(e)
}

// byRules goes through the rules in their fixed order. A stored assignment comes
// before the schedule and everything else that only gates enrolment, so that no
// edit of a live experiment takes a treatment away.
func (a *assigning) byRules(e *entry) Decision {
	a.addTrace(e, "unit_type", func() string { return "layer " + e.Layer + " divides units of type " + e.layer.UnitType })
	if e.layer.UnitType != a.question.Unit.Type {
		return e.refuse(ReasonWrongUnitType)
	}
	a.addTrace(e, "switched_off", func() string { return strconv.FormatBool(e.SwitchedOff) })
	if e.SwitchedOff && e.State != StateArchived {
		return e.refuse(ReasonSwitchedOff)
	}
	t := a.forced(e)
	a.addTrace(e, "tester", func() string { return nameOf(t) })
	if t != nil {
		return e.grant(t, ReasonForced)
	}
	a.addTrace(e, "state", func() string { return string(e.State) })
	if !e.State.Live() {
		return a.ended(e)
	}
	row := a.row(e.Run.ID)
	a.addTrace(e, "assignment", func() string { return e.sayAssignment(row) })
	if row != nil {
		if a.outranked(e, row) {
			return e.refuse(ReasonLayerClaimed)
		}
		return e.keep(row)
	}
	if refusal := a.gate(e); refusal.Reason != "" {
		return refusal
	}
	drawn := e.pick(a.question.Unit)
	a.addTrace(e, "draw", func() string { return e.sayDraw(a.question.Unit, drawn) })
	if drawn == nil {
		return e.refuse(ReasonTraffic) // of the system that it came from
	}
	if a.alone != nil {
		a.alone.enrol(e, drawn)
	} else {
		a.fresh = append(a.fresh, Assignment{RunID: e.Run.ID, Treatment: drawn.No, Version: e.Version, At: a.now})
	}
	return e.grant(drawn, ReasonAssigned)
}

// gate returns why a unit is not enrolled, and no reason if it is. Slot and claim must both
// allow it; the slot comes first because its verdict does not depend on what was asked
// before, so that neither does the reason. Rules come last: a unit whose slot is the
// experiment's own and that is not eligible is offered to no neighbour, which would get a
// biased rest.
func (a *assigning) gate(e *entry) Decision {
	u, domain := a.question.Unit, e.layer.domain
	if e.State == StatePaused {
		return e.refuse(ReasonPaused)
	}
	a.addTrace(e, "schedule", func() string { return e.saySchedule(a.now) })
	switch {
	case e.Start != nil && a.now.Before(*e.Start):
		return e.refuse(ReasonNotStarted)
	case e.End != nil && !a.now.Before(*e.End):
		return e.refuse(ReasonEnded)
	}
	a.addTrace(e, "domain", func() string { return domain.sayDomain(u) })
	if !domain.has(u) {
		return e.refuse(ReasonTraffic)
	}
	a.addTrace(e, "holdout", func() string { return domain.sayHoldout(u) })
	if d := domain.holds(u); d != nil {
		return e.refuse(ReasonHoldout)
	}
	slot, open := e.layer.slot(u), e.openSlots(a.now)
	owner, place := e.layer.owner(slot)
	a.addTrace(e, "slot", func() string { return e.saySlot(slot, owner, place, open) })
	if owner != e || place >= open {
		return e.refuse(ReasonTraffic)
	}
	other := a.claimant(e)
	a.addTrace(e, "claim", func() string { return sayClaim(other) })
	if other != nil {
		return e.refuse(ReasonLayerClaimed)
	}
	if !a.meets(e) {
		return e.refuse(ReasonPrerequisite)
	}
	return a.eligible(e)
}

// row returns the assignment of a run, nil if there is none.
func (a *assigning) row(runID int32) *Assignment {
	for _, rows := range [][]Assignment{a.known.Assignments, a.fresh} {
		for i := range rows {
			if rows[i].RunID == runID {
				return &rows[i]
			}
		}
	}
	return nil
}

// forced returns the treatment that somebody tries out, nil if nobody does.
func (a *assigning) forced(e *entry) *Treatment {
	for _, list := range [][]Forced{a.question.Forced, a.known.Forced} {
		for _, f := range list {
			if f.Experiment == e.ID {
				return e.treatment(f.Treatment)
			}
		}
	}
	return nil
}

// claimant returns another live experiment of the layer that the unit is in, nil if there is none.
// Fresh assignments need no look: slots are disjoint, so that one call enrols a
// unit at most once per layer.
func (a *assigning) claimant(e *entry) *entry {
	for _, other := range e.layer.claiming {
		if other != e && a.row(other.Run.ID) != nil {
			return other
		}
	}
	return nil
}

// outranked reports whether a person with several ids came into another live experiment of
// the layer before this one, by another id. Of anybody else see replaced.
func (a *assigning) outranked(e *entry, row *Assignment) bool {
	if a.known.Person == nil {
		return false
	}
	for _, other := range e.layer.claiming {
		if r := a.row(other.Run.ID); other != e && r != nil && CompareAge(*r, *row) < 0 {
			a.addTrace(e, "claim", func() string { return sayClaim(other) })
			return true
		}
	}
	return false
}

// replaced reports whether the unit came into another live experiment of the layer after this
// one, which was stopped and gave up its units, and was to keep them only later.
func (a *assigning) replaced(e *entry, row *Assignment) bool {
	return a.known.Person == nil && slices.ContainsFunc(e.layer.claiming, func(other *entry) bool {
		r := a.row(other.Run.ID)
		return other != e && r != nil && CompareAge(*r, *row) > 0
	})
}

// meets reports whether the unit has the treatments that e requires. It decides about the
// other experiments first, whether they were asked about or not: so the answer does not
// depend on the order of questions.
func (a *assigning) meets(e *entry) bool {
	for _, r := range e.requires {
		d := a.decide(r.entry)
		a.addTrace(e, "requires", func() string {
			return fmt.Sprintf("%s of %s; the unit has %s (%s)", cmp.Or(strings.Join(r.treatments, " or "), "any treatment"), r.entry.Key, cmp.Or(d.Treatment, "none"), d.Reason)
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

// eligible returns a refusal if the rule of e does not match, or cannot tell.
func (a *assigning) eligible(e *entry) Decision {
	if e.rule == nil {
		return Decision{}
	}
	match, err := e.rule.Match(a.facts(e))
	if a.question.Trace != nil { // or the closure would cost memory
		a.addTrace(e, "rule", func() string { return a.sayRule(e, match, err) })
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

// facts are the same for every rule: there is one table of segments.
func (a *assigning) facts(e *entry) Facts {
	if a.asked.InSegment == nil {
		a.asked = Facts{Unit: a.question.Unit, Attributes: a.question.Attributes, Stored: a.question.Stored, InSegment: a.inSegment(e.segments, nil, nil)}
	}
	return a.asked
}

// ended decides about an experiment that enrols nobody and will not again, or not yet.
func (a *assigning) ended(e *entry) Decision {
	if e.State != StateStopped {
		return e.refuse(e.State.refusal())
	}
	a.addTrace(e, "outcome", e.sayOutcome)
	if domain := e.layer.domain; e.shipped != nil && domain.has(a.question.Unit) && domain.withholds(a.question.Unit) {
		a.addTrace(e, "holdout", func() string { return domain.sayHoldout(a.question.Unit) })
		return e.refuse(ReasonHoldout)
	}
	if e.shipped != nil {
		return e.grant(e.shipped, ReasonShipped)
	}
	if e.keepsUnits() {
		row := a.row(e.Run.ID)
		a.addTrace(e, "assignment", func() string { return e.sayAssignment(row) })
		if row != nil && a.replaced(e, row) {
			return e.refuse(ReasonLayerClaimed)
		}
		if row != nil && !a.outranked(e, row) {
			return e.keep(row)
		}
	}
	return e.refuse(ReasonStopped)
}

// refusal returns why no unit has a treatment in this state, "" if some may.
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

// pick draws the treatment of u by weight with the salt of the run, or as another system did,
// which may leave it out: nil.
func (e *entry) pick(u Unit) *Treatment {
	if e.Bucketing != nil {
		i := e.Bucketing.Draw(u.ID, e.weights)
		if i < 0 {
			return nil
		}
		return &e.Treatments[i]
	}
	point := draw(e.Run.Salt, u, e.totalWeight)
	for i := range e.Treatments {
		t := &e.Treatments[i]
		weight := uint64(t.Weight) //nolint:gosec // validated: not negative
		if point < weight {
			return t
		}
		point -= weight
	}
	panic("experiment: draw is not below the total weight")
}

func (e *entry) refuse(reason Reason) Decision {
	return Decision{Experiment: e.Key, Reason: reason, Version: e.Version}
}

// keep answers with a stored assignment.
func (e *entry) keep(row *Assignment) Decision {
	t := e.byNo[row.Treatment]
	if t.Emptied {
		return e.refuse(ReasonEmptied)
	}
	return e.grant(t, ReasonAssigned)
}

func (e *entry) grant(t *Treatment, reason Reason) Decision {
	d := Decision{Experiment: e.Key, Treatment: t.Key, Values: t.Values, Reason: reason, Version: e.Version}
	if reason == ReasonAssigned {
		d.Run, d.RunID = e.Run.No, e.Run.ID
	}
	return d
}
