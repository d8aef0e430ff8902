package experiment

import (
	"maps"
	"slices"
)

// RevertHold says which units a reverted experiment holds, and at which values. It is a copy from the time of the revert, so that
// edits for the next run release no unit. It applies only in the flags that have a position for the experiment.
//
//openapi:closed
type RevertHold struct {
	Slots    []SlotRange `json:"slots,omitempty"`
	Eligible string      `json:"eligible,omitempty"` // The targeting rule of the reverted run.
	// The keys of the treatments whose enrolled units are held even outside the slots and the audience. Either all or none are listed.
	Enrolled []string            `json:"enrolled,omitempty"`
	Flags    map[string]FlagHold `json:"flags"` // By flag. A flag is absent if the control does not set its value.
}

// FlagHold is the part of a RevertHold that concerns one flag.
//
//openapi:closed
type FlagHold struct {
	Control Value      `json:"control,omitzero"`  // The value of the held units. If absent, they get the default value.
	Shipped []FlagRule `json:"shipped,omitempty"` // The shipped rules that the revert ended. Their units are held too.
}

// isReverted reports whether e is stopped and serves nothing.
func (e *Experiment) isReverted() bool { return e.State == StateStopped && e.Outcome == Outcome{} }

// FindHold returns what e holds in the given flag since its revert.
func (e *Experiment) FindHold(flag string) (hold FlagHold, ok bool) {
	if e.Hold != nil {
		hold, ok = e.Hold.Flags[flag]
	}
	return hold, ok
}

func (e *Experiment) holdsFlag(flag string) bool {
	_, ok := e.FindHold(flag)
	return ok
}

// ListFlagNames returns the sorted names of the values that e sets in a treatment, or holds since its revert.
func (e *Experiment) ListFlagNames() []string {
	names := e.valueNames()
	if e.Hold != nil {
		names = slices.AppendSeq(names, maps.Keys(e.Hold.Flags))
		slices.Sort(names)
	}
	return slices.Compact(names)
}

// servesEnrolledUnits reports whether the assignments of e are in effect, regardless of its kill switch.
func (e *Experiment) servesEnrolledUnits() bool {
	return e.State.Live() || e.State == StateStopped && e.Outcome.Keep
}

// revert sets the hold of next, and returns the flags that change. A repeated revert keeps the earlier hold, and only ends the shipped
// rules that were restored since.
func (d Definitions) revert(previous, next *Experiment) (changed []FeatureFlag) {
	if !previous.isReverted() {
		next.Hold = d.newHold(previous)
	} else if next.Hold != nil {
		next.Hold = new(*next.Hold)
		next.Hold.Flags = maps.Clone(next.Hold.Flags)
	}
	isPositioned := false
	for _, old := range d.Flags {
		f := old
		if f.Rules = d.placeHold(old.FlagDefinition, previous, next); !slices.EqualFunc(old.Rules, f.Rules, FlagRule.equal) {
			changed = append(changed, f)
		}
		hold, holds := next.FindHold(f.Key)
		if !holds {
			continue
		}
		for _, r := range old.Rules {
			r.Rollout = Rollout{Percent: new(r.PercentAt(next.UpdatedAt))}
			if r.Experiment == next.Key && !r.IsExperiment() && *r.Percent > 0 && !slices.ContainsFunc(hold.Shipped, r.equal) {
				hold.Shipped = append(slices.Clip(hold.Shipped), r)
			}
		}
		next.Hold.Flags[f.Key], isPositioned = hold, isPositioned || f.findRuleOf(next.Key) >= 0
	}
	// SDKs need a filter of the held units, so assignments count only where they can matter.
	if isPositioned && previous.servesEnrolledUnits() && !d.coversAllUnits(previous) {
		next.Hold.Enrolled = mapSlice(previous.Treatments, func(t Treatment) string { return t.Key })
	}
	return changed
}

// newHold returns the hold for the traffic of e, or nil if e can hold units in no flag.
func (d Definitions) newHold(e *Experiment) *RevertHold {
	hold := &RevertHold{Slots: e.Slots, Eligible: e.Eligible, Flags: map[string]FlagHold{}}
	names := e.valueNames()
	for _, f := range d.Flags {
		switch value, source := e.findHeldValue(f.FlagDefinition); {
		case value == Value{} || !slices.Contains(names, f.Key):
		case source == SourceControl:
			hold.Flags[f.Key] = FlagHold{Control: value}
		default:
			hold.Flags[f.Key] = FlagHold{}
		}
	}
	if len(hold.Flags) == 0 {
		return nil
	}
	return hold
}

// coversAllUnits reports whether every unit is in the domain, the slots and the audience of e.
func (d Definitions) coversAllUnits(e *Experiment) bool {
	slots := 0
	for _, r := range e.Slots {
		slots += r.To - r.From
	}
	excludesUnits := func(domain Domain) bool { return domain.Parent != "" || domain.Holdout > 0 }
	return slots == SlotCount && e.Eligible == "" && !slices.ContainsFunc(domainPath(domainOf(e.Layer, d.Layers), d.Domains), excludesUnits)
}

// placeHold returns the rules of f after the revert from previous to next. No shipped rule of the experiment remains. The experiment
// gets a position if the position is below other rules, or if something after the position could spread a value.
func (d Definitions) placeHold(f FlagDefinition, previous, next *Experiment) []FlagRule {
	i := f.findRuleOf(next.Key)
	leads := previous.servesEnrolledUnits() && slices.Contains(previous.valueNames(), f.Key)
	if i >= 0 && f.Rules[i].IsExperiment() || i < 0 && !leads {
		return f.Rules
	}
	rules := slices.DeleteFunc(slices.Clone(f.Rules), func(r FlagRule) bool { return r.Experiment == next.Key })
	added := []FlagRule{{Experiment: next.Key}}
	if leads { // The leading experiments that came after this experiment need positions too, or they would now come first.
		i = 0
		served := slices.DeleteFunc(d.ExperimentsOn(f.Key), func(e Experiment) bool { return !e.servesEnrolledUnits() })
		for _, key := range f.findLeadingExperiments(served) {
			if key < next.Key && f.findRuleOf(key) < 0 {
				added = append(added, FlagRule{Experiment: key})
			}
		}
	}
	if i > 0 || d.maySpread(f, slices.Concat(added[1:], rules[i:]), next) {
		return slices.Insert(rules, i, added...)
	}
	return rules
}

// maySpread reports whether one of the rules or a domain could give the units of the reverted experiment e a value of f that the
// hold replaces.
func (d Definitions) maySpread(f FlagDefinition, rules []FlagRule, e *Experiment) bool {
	var values []Value
	for _, domain := range d.Domains {
		values = append(values, domain.Values[f.Key])
	}
	for _, r := range rules {
		if !r.staysWithin(Rollout{Percent: new(0.0)}, e.UpdatedAt) {
			values = append(values, r.Value)
		}
	}
	for _, other := range d.ExperimentsOn(f.Key) {
		if !slices.ContainsFunc(rules, func(r FlagRule) bool { return r.Experiment == other.Key }) {
			continue
		}
		if held, _ := other.findHeldValue(f); other.SwitchedOff || other.Hold != nil {
			values = append(values, held)
		}
		if other.servesEnrolledUnits() {
			values = append(values, mapSlice(other.Treatments, func(t Treatment) Value { return t.Values[f.Key] })...)
		}
	}
	return e.holdsFlag(f.Key) && slices.ContainsFunc(values, func(v Value) bool { return e.replacesValue(f, v) })
}

// isHeldByRevert reports whether the hold at the position r includes the unit.
func (a *flagEvaluation) isHeldByRevert(f *flagEntry, r *flagRuleEntry) bool {
	e := r.experiment
	if r.Number == 0 || !e.holdsFlag(f.Key) {
		return false
	}
	return a.isInHeldTraffic(e) || slices.ContainsFunc(r.ended, func(ended flagRuleEntry) bool { return a.matchesRule(f, &ended) }) ||
		!a.ignoresAssignments && a.isHeldAsEnrolled(e)
}

// isInHeldTraffic reports whether the unit is in the domain of e, and in the slots and the audience of the reverted run.
func (a *flagEvaluation) isInHeldTraffic(e *entry) bool {
	u, domain := a.canonicalUnit(), e.layer.domain
	slot := e.layer.slot(u)
	if !domain.contains(u) || domain.findHoldout(u) != nil || !slices.ContainsFunc(e.Hold.Slots, func(r SlotRange) bool { return r.From <= slot && slot < r.To }) {
		return false
	}
	if e.heldRule == nil {
		return true
	}
	matches, err := a.matchCondition(e.heldRule, e.segments)
	return matches && err == nil
}

// isHeldAsEnrolled reports whether e holds the unit for its assignment in the reverted run. Local evaluation can only rule that out.
func (a *flagEvaluation) isHeldAsEnrolled(e *entry) bool {
	if !e.holdsEnrolledUnits() {
		return false
	}
	if a.local == nil {
		return a.findAssignment(e.Run.ID) != nil
	}
	if filter := a.local.Layers[e.Layer]; a.local.Ended || filter == nil || filter.Members.Has(a.local.Print) {
		a.local.needsNode = true
	}
	return false
}

func (e *entry) holdsEnrolledUnits() bool { return e.Hold != nil && len(e.Hold.Enrolled) > 0 }
