package experiment

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// shippedValues returns the values of the treatment that e ships now, or nil.
func (e *Experiment) shippedValues() map[string]Value {
	if t := findTreatment(e, e.Outcome.Ship); t != nil && e.State == StateStopped {
		return t.Values
	}
	return nil
}

// SetsFlag reports whether the treatment with the given key sets the value of one of the flags.
func (e *Experiment) SetsFlag(treatment string, flags []FeatureFlag) bool {
	t := findTreatment(e, treatment)
	return t != nil && slices.ContainsFunc(flags, func(f FeatureFlag) bool { return t.Values[f.Key] != Value{} })
}

// ApplyToFlags returns the flags that change when an experiment changes from previous to next, or an *InvalidError. step is the
// zero Step for an edit. In addition to what ShipToFlags does, a revert sets next.Hold and positions the hold, and every start, stop or
// new run also ends a shipped rule that a user has restored, or that a file has brought from another cluster.
func (d Definitions) ApplyToFlags(previous Experiment, next *Experiment, step Step) ([]FeatureFlag, error) {
	if step.To == StateStopped && next.isReverted() && step.Rollout == nil {
		return d.revert(&previous, next), nil
	}
	return d.updateShippedRules(previous, *next, step)
}

// ShipToFlags returns the flags that change when an experiment changes from previous to next, or an *InvalidError.
//
// Shipping a treatment gives each flag that the treatment sets a rule for the tested audience, at the experiment's position. The
// rule has the given rollout, and nil means 100 %. The rule follows later edits of the experiment, except in the fields that a user
// has edited on the flag. The rule ends if the experiment gets another outcome or a new run. The rule stays when the experiment
// is archived, unless the experiment is switched off.
func (d Definitions) ShipToFlags(previous, next Experiment, rollout *Rollout) ([]FeatureFlag, error) {
	return d.updateShippedRules(previous, next, Step{Rollout: rollout})
}

func (d Definitions) updateShippedRules(previous, next Experiment, step Step) (changed []FeatureFlag, _ error) {
	rollout := step.Rollout
	newlyShipped := rollout != nil || previous.Outcome.Ship != next.Outcome.Ship
	endsEveryShippedRule := step.NewRun || step.To == StateStopped || step.To == StateRunning && previous.State == StateDraft
	if err := d.checkShipping(next, rollout, newlyShipped || len(previous.Requires) == 0); err != nil {
		return nil, err
	}
	for _, old := range d.Flags {
		f := old
		f.Rules = slices.Clone(old.Rules)
		switch before, rule := d.buildShippedRule(&previous, f.Key), d.buildShippedRule(&next, f.Key); {
		case next.State == StateArchived:
			f.Rules = slices.DeleteFunc(f.Rules, func(r FlagRule) bool { return r.Experiment == next.Key && (r.IsExperiment() || next.SwitchedOff) })
		case rule.Value != Value{}:
			f.Rules = f.shipRule(before, rule, shipment{previous.Outcome.Ship != next.Outcome.Ship, rollout, next.UpdatedAt})
		case before.Value != Value{} || endsEveryShippedRule:
			f.Rules = f.endShippedRules(next.Key)
		}
		if slices.EqualFunc(old.Rules, f.Rules, FlagRule.equal) {
			continue
		}
		if err := f.Validate(); err != nil {
			return nil, invalid("ship", "cannot add a rule to the flag %s: %s", f.Key, err)
		}
		changed = append(changed, f)
	}
	return changed, nil
}

func (r FlagRule) equal(other FlagRule) bool {
	return r.When == other.When && r.Value == other.Value && r.Domain == other.Domain && r.Experiment == other.Experiment &&
		r.initialPercent() == other.initialPercent() &&
		slices.EqualFunc(r.Schedule, other.Schedule, func(a, b RolloutStep) bool { return a.At.Equal(b.At) && a.Percent == b.Percent })
}

// DescribeIncompleteShipping returns a warning if f has no rule for the value that e ships, or a rule below 100 %. It returns "" otherwise.
func (f FeatureFlag) DescribeIncompleteShipping(e Experiment, now time.Time) string {
	if e.shippedValues()[f.Key] == (Value{}) {
		return ""
	}
	state := "still has no rule for that treatment"
	if r, ok := f.ShippedRule(e.Key); ok {
		if r.PercentAt(now) == 100 {
			return ""
		}
		state = "keeps its rollout of " + r.DescribePercentages()
	}
	return fmt.Sprintf("ship: %s was already shipped, so the flag %s %s: to ship at 100 %%, run xpd experiment ship %s %[1]s 100",
		e.Outcome.Ship, f.Key, state, e.Key)
}

// WarnAboutRepeatedShipping describes what f keeps when e ships its treatment again with the requested rollout.
func (f FeatureFlag) WarnAboutRepeatedShipping(e Experiment, requested Rollout, now time.Time) (warnings []string) {
	r, isLive := f.ShippedRule(e.Key)
	if incomplete := f.DescribeIncompleteShipping(e, now); incomplete != "" && requested.Percent == nil && requested.Schedule == nil {
		warnings = append(warnings, incomplete)
	} else if next := r.continueWith(requested, now); isLive && requested.Schedule == nil && next.lastStep().After(now) {
		warnings = append(warnings, fmt.Sprintf("ship: the flag %s keeps its schedule, so the rollout is %s: to cancel the schedule, edit the flag's rule",
			f.Key, next.DescribePercentages()))
	}
	if isLive && r.When != strings.TrimSpace(e.Eligible) {
		warnings = append(warnings, fmt.Sprintf("ship: the flag %s keeps its own condition, which differs from the experiment's targeting rule: %s",
			f.Key, cmp.Or(r.When, "all units")))
	}
	return warnings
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
	return FlagRule{When: strings.TrimSpace(e.Eligible), Value: e.shippedValues()[flag], Domain: domainOf(e.Layer, d.Layers), Experiment: e.Key}
}

// shipment is a step or an edit of an experiment that ships a treatment.
type shipment struct {
	isNew   bool     // the experiment did not ship this treatment before
	rollout *Rollout // the requested rollout, if any
	now     time.Time
}

// shipRule returns the rules of f, modified in place, with rule at the position of its experiment. before is the rule that the
// previous version of the experiment shipped. Without a request for a percentage, a repeated shipment undoes neither a rollback nor
// the removal of the rule.
func (f FeatureFlag) shipRule(before, rule FlagRule, s shipment) []FlagRule {
	requested := *cmp.Or(s.rollout, &Rollout{})
	keepsRollout := !s.isNew && requested.Percent == nil && requested.Schedule == nil
	rule.Rollout = requested.normalize()
	live, isLive := f.ShippedRule(rule.Experiment)
	if isLive {
		rule.When, rule.Domain = keepEdit(before.When, live.When, rule.When), keepEdit(before.Domain, live.Domain, rule.Domain)
	}
	if isLive && !s.isNew {
		rule.Value, rule.Rollout = keepEdit(before.Value, live.Value, rule.Value), live.continueWith(requested, s.now)
	}
	switch i := f.findRuleOf(rule.Experiment); {
	case !isLive && keepsRollout:
	case i >= 0:
		f.Rules[i] = rule
	default:
		return slices.Insert(f.Rules, 0, rule)
	}
	return f.Rules
}

// keepEdit returns live if a user has changed that field of a rule from the shipped value, and otherwise next.
func keepEdit[T comparable](shipped, live, next T) T {
	if live != shipped {
		return live
	}
	return next
}

// continueWith returns the rollout r after a repeated shipment that requests another rollout. A rollback cancels the scheduled
// steps, which would undo the rollback. Otherwise, r keeps whatever the request omits.
func (r Rollout) continueWith(requested Rollout, now time.Time) Rollout {
	live := r.PercentAt(now)
	percent := *cmp.Or(requested.Percent, &live)
	next := Rollout{Percent: &percent, Schedule: requested.Schedule}
	switch isRollback := requested.Percent != nil && (percent < live || percent == 0); {
	case requested.Schedule != nil || isRollback:
	case percent == live:
		return r
	default:
		next.Schedule = slices.DeleteFunc(slices.Clone(r.Schedule), func(s RolloutStep) bool { return !s.At.After(now) || s.Percent <= percent })
	}
	return next.normalize()
}

// endShippedRules returns the rules of f, modified in place, without the rules that the experiment has shipped. The experiment keeps
// its position below other rules.
func (f FeatureFlag) endShippedRules(experiment string) []FlagRule {
	i := f.findRuleOf(experiment)
	if i < 0 || f.Rules[i].IsExperiment() {
		return f.Rules
	}
	rules := slices.DeleteFunc(f.Rules, func(r FlagRule) bool { return r.Experiment == experiment })
	if i > 0 {
		return slices.Insert(rules, i, FlagRule{Experiment: experiment})
	}
	return rules
}
