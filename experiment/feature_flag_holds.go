package experiment

import (
	"fmt"
	"slices"
)

// A stop is anything that takes an experiment's treatment away from a unit to prevent harm: a kill switch, a pause, a withdrawal,
// an exclusion or a revert. The experiment then holds the unit, so that the flag's later rules cannot give the unit the harmful
// value. See docs/internals/decisions/flag-rule-order.md.

// applyHold returns the value of f for a unit that the rule r may hold. later lists the rules after r.
func (a *flagEvaluation) applyHold(f *flagEntry, r *flagRuleEntry, later []flagRuleEntry, decisions []Decision) (Value, FlagSource) {
	value, source := a.applyRules(f, later, decisions)
	e := r.experiment
	if !e.replacesValue(f.FlagDefinition, value) || !a.isHeld(f, r, decisions) { // The second check can need stored data.
		return value, source
	}
	held, source := e.findHeldValue(f.FlagDefinition)
	a.result.Rule, a.result.Partial, a.result.Experiment = r.Number, false, e.Key
	a.addStep("control", func() string {
		return fmt.Sprintf("the experiment %s withholds its treatments from the unit, so the unit gets %s instead of %s", e.Key, held.Literal(), value.Literal())
	})
	return held, source
}

// mayHold reports whether a stop may have taken a treatment of e from the unit. d is the unit's decision in e, or nil.
func (a *flagEvaluation) mayHold(e *entry, d *Decision) bool {
	switch {
	case e.isReverted():
		return true
	case d == nil: // A request does not have to cover an experiment that is switched off.
		return e.SwitchedOff && !a.ignoresAssignments
	}
	return d.Reason.isStop()
}

// isStop reports whether a stop of the experiment or of a prerequisite can cause the reason.
func (r Reason) isStop() bool {
	return r == ReasonSwitchedOff || r == ReasonPaused || r == ReasonEmptied || r == ReasonExcluded || r == ReasonPrerequisite
}

// holdsFlagOf reports whether the units that e holds can lose the value that a treatment of other gives to a flag.
func (e *entry) holdsFlagOf(other *entry) bool {
	return slices.ContainsFunc(e.flags, func(f *flagEntry) bool { return other.setsReplacedValue(f, e) })
}

// setsReplacedValue reports whether a treatment of e gives f a value that the units held by holder must not get.
func (e *entry) setsReplacedValue(f *flagEntry, holder *entry) bool {
	return slices.ContainsFunc(e.Treatments, func(t Treatment) bool { return holder.replacesValue(f.FlagDefinition, t.Values[f.Key]) })
}

// isHeld reports whether the unit would get a treatment from the rule r if there were no stop.
func (a *flagEvaluation) isHeld(f *flagEntry, r *flagRuleEntry, decisions []Decision) bool {
	e := r.experiment
	if !r.IsExperiment() {
		return a.matchesRule(f, r)
	}
	if a.isHeldByRevert(f, r) {
		return true
	}
	if d := findDecision(decisions, e.Key); d != nil && d.Reason == ReasonEmptied {
		return true
	}
	return !a.ignoresAssignments && (e.SwitchedOff || !e.isReverted()) && a.wouldGetTreatment(e)
}

// wouldGetTreatment reports whether e would assign or force a treatment if there were no stop. It enrolls no unit.
func (a *evaluation) wouldGetTreatment(e *entry) bool {
	q := a.question
	q.Trace = nil
	unstopped := newEvaluation(q, a.known, a.now)
	if a.local != nil {
		unstopped = &newLocalEvaluation(q, a.local.Alone, a.local.storedNames, a.now).evaluation
	}
	unstopped.ignoresStops = true
	d := unstopped.decideRequested(e)
	if unstopped.needsNode() {
		a.local.needsNode = true
	}
	return d.Reason == ReasonAssigned || d.Reason == ReasonForced
}

// findHeldValue returns the value of f for the units that e holds: the control's value, or the default value if the control is
// withdrawn. It returns no value if the control does not set the flag, because the control group then follows the later rules too.
func (e *Experiment) findHeldValue(f FlagDefinition) (Value, FlagSource) {
	if hold, ok := e.FindHold(f.Key); ok && hold.Control == (Value{}) {
		return f.Default, SourceDefault
	} else if ok {
		return hold.Control, SourceControl
	}
	i := slices.IndexFunc(e.Treatments, func(t Treatment) bool { return t.Control && !t.Emptied })
	if i < 0 {
		return f.Default, SourceDefault
	}
	return e.Treatments[i].Values[f.Key], SourceControl
}

// replacesValue reports whether a unit that e holds must not get the value v of f. The default value is harmless unless it is the
// value under test.
func (e *Experiment) replacesValue(f FlagDefinition, v Value) bool {
	if held, _ := e.findHeldValue(f); held == (Value{}) || v == (Value{}) || v.isEquivalent(held) {
		return false
	}
	isTested := func(t Treatment) bool { return t.Values[f.Key].isEquivalent(v) }
	return !v.isEquivalent(f.Default) || !e.isReverted() && slices.ContainsFunc(e.Treatments, isTested)
}

// exclusion lists the entries of a flag's list that precede the position of an experiment.
type exclusion struct {
	flag  *flagEntry
	rules []flagRuleEntry
}

// checkExclusions returns a refusal if the unit matches a rule above the position of e in one of its flags, and the zero Decision
// otherwise. Like the kill switch, the check precedes stored and cached assignments, so that an edit of these rules needs no SDK
// lease. A shipped rule excludes its units even while its experiment is switched off, because a kill switch must not enroll units.
func (a *evaluation) checkExclusions(e *entry) Decision {
	if a.ignoresStops || e.layer.UnitType != a.question.Unit.Type {
		return Decision{}
	}
	flags := a.newFlagEvaluation()
	for _, x := range e.exclusions {
		for i := range x.rules {
			r := &x.rules[i]
			matches := !r.IsExperiment() && flags.matchesRule(x.flag, r)
			if flags.needsNode() {
				a.local.needsNode = true
				return e.refuse(ReasonUnavailable)
			}
			if matches {
				a.addTrace(e, "flag", func() string { return fmt.Sprintf("the unit matches rule %d of the flag %s", r.Number, x.flag.Key) })
				return e.refuse(ReasonExcluded)
			}
		}
	}
	return Decision{}
}
