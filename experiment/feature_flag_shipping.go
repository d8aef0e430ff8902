package experiment

import (
	"fmt"
	"slices"
	"time"
)

// shippedValues returns the values of the treatment that e ships now, or nil.
func (e *Experiment) shippedValues() map[string]Value {
	if t := findTreatment(e, e.Outcome.Ship); t != nil && e.State == StateStopped {
		return t.Values
	}
	return nil
}

// findShippedRule returns the index of the rule that ships a treatment of the experiment, or -1.
func (d FlagDefinition) findShippedRule(experiment string) int {
	return slices.IndexFunc(d.Rules, func(r FlagRule) bool { return r.Experiment == experiment })
}

// SetsFlag reports whether the treatment with the given key sets the value of one of the flags.
func (e *Experiment) SetsFlag(treatment string, flags []FeatureFlag) bool {
	t := findTreatment(e, treatment)
	return t != nil && slices.ContainsFunc(flags, func(f FeatureFlag) bool { return t.Values[f.Key] != Value{} })
}

// ShipToFlags returns the flags that change when an experiment changes from previous to next, or an *InvalidError.
//
// Shipping a treatment adds a first rule for the tested audience to each flag that the treatment sets. The rule has the given
// rollout, and nil means 100 %. The rule follows later edits of the experiment, and is removed if the experiment gets another
// outcome or a new run. The rule stays when the experiment is archived, unless the experiment is switched off.
func (d Definitions) ShipToFlags(previous, next Experiment, rollout *Rollout) (changed []FeatureFlag, _ error) {
	if next.State == StateArchived && !next.SwitchedOff {
		return nil, nil
	}
	newlyShipped := rollout != nil || previous.Outcome.Ship != next.Outcome.Ship
	if err := d.checkShipping(next, rollout, newlyShipped || len(previous.Requires) == 0); err != nil {
		return nil, err
	}
	for _, old := range d.Flags {
		before, rule := d.buildShippedRule(&previous, old.Key), d.buildShippedRule(&next, old.Key)
		if before.Value == (Value{}) && rule.Value == (Value{}) || !newlyShipped && before.hasSameTarget(rule) {
			continue
		}
		if rollout != nil {
			rule.Rollout = *rollout
		}
		f := old
		f.FlagDefinition = old.withShippedRule(rule, newlyShipped).Normalize()
		if err := f.Validate(); err != nil {
			return nil, invalid("ship", "cannot add a rule to the flag %s: %s", f.Key, err)
		}
		if len(FlagChanges(old, f)) > 0 {
			changed = append(changed, f)
		}
	}
	return changed, nil
}

// DescribeIncompleteShipping returns a warning if f has no rule for the value that e ships, or a rule below 100 %. It returns "" otherwise.
func (f FeatureFlag) DescribeIncompleteShipping(e Experiment, now time.Time) string {
	if e.shippedValues()[f.Key] == (Value{}) {
		return ""
	}
	state := "still has no rule for that treatment"
	if i := f.findShippedRule(e.Key); i >= 0 {
		if f.Rules[i].PercentAt(now) == 100 {
			return ""
		}
		state = "keeps its rollout of " + f.Rules[i].DescribePercentages()
	}
	return fmt.Sprintf("ship: %s was already shipped, so the flag %s %s: to ship at 100 %%, run xpd experiment ship %s %[1]s 100",
		e.Outcome.Ship, f.Key, state, e.Key)
}

// checkShipping validates a rollout of e. If checkPrerequisites is set, it also refuses to ship to a flag with prerequisites.
func (d Definitions) checkShipping(e Experiment, rollout *Rollout, checkPrerequisites bool) error {
	switch setsFlag := e.State == StateStopped && e.SetsFlag(e.Outcome.Ship, d.Flags); {
	case setsFlag && checkPrerequisites && len(e.Requires) > 0:
		return invalid("requires", "the rules of a flag cannot have prerequisites, because flags use no assignments: "+
			"stop %s without shipping, and add a rule for the intended audience to the flag", e.Key)
	case rollout == nil:
		return nil
	case !setsFlag:
		return invalid("treatment", "%s sets no flag, so it cannot be rolled out gradually: "+
			"create a flag for a value of the treatment, or use stop to ship the treatment at once", e.Outcome.Ship)
	}
	return rollout.normalize().validate("")
}

// buildShippedRule returns the rule that e ships to a flag. The rule has no value if e ships nothing to that flag.
func (d Definitions) buildShippedRule(e *Experiment, flag string) FlagRule {
	return FlagRule{When: e.Eligible, Value: e.shippedValues()[flag], Domain: domainOf(e.Layer, d.Layers), Experiment: e.Key}
}

// withShippedRule returns d with rule in place of the earlier rule of the same experiment. Unless the treatment is newly shipped,
// the earlier rollout stays, and a rule that a user has removed stays removed.
func (d FlagDefinition) withShippedRule(rule FlagRule, newlyShipped bool) FlagDefinition {
	d.Rules = slices.Clone(d.Rules)
	switch i := d.findShippedRule(rule.Experiment); {
	case rule.Value == Value{}:
		d.Rules = slices.DeleteFunc(d.Rules, func(r FlagRule) bool { return r.Experiment == rule.Experiment })
	case i >= 0:
		if !newlyShipped {
			rule.Rollout = d.Rules[i].Rollout
		}
		d.Rules[i] = rule
	case newlyShipped:
		d.Rules = slices.Insert(d.Rules, 0, rule)
	}
	return d
}
