package experiment

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// IsExperiment reports whether the rule is the position of an experiment in the flag's list. Such a rule has no value, condition
// or rollout of its own, because the experiment's treatments give the values.
func (r FlagRule) IsExperiment() bool { return r.Experiment != "" && r.Value == Value{} }

// ListedRule is an entry of a flag's ordered list of rules and experiments.
type ListedRule struct {
	FlagRule

	Number int // the position in FlagDefinition.Rules, from 1; 0 for an experiment that the rules do not position
}

// ListRules returns the rules and experiments of f in the order of their evaluation. An experiment that the rules do not position
// precedes rule 1.
func (d Definitions) ListRules(f FlagDefinition) []ListedRule {
	return listRules(f.findLeadingExperiments(d.ExperimentsOn(f.Key)), f.Rules)
}

// ListRules is Definitions.ListRules for a flag that the API has returned.
func (f FlagStatus) ListRules() []ListedRule { return listRules(f.LeadingExperiments, f.Rules) }

func listRules(leading []string, rules []FlagRule) []ListedRule {
	list := mapSlice(leading, func(key string) ListedRule { return ListedRule{FlagRule: FlagRule{Experiment: key}} })
	for i, r := range rules {
		list = append(list, ListedRule{r, i + 1})
	}
	return list
}

// findLeadingExperiments returns the keys of those of the flag's experiments that have no position, the greatest key first. A
// shipped rule is the position of an experiment that still ships the flag's value.
func (d FlagDefinition) findLeadingExperiments(experiments []Experiment) (keys []string) {
	for _, e := range experiments {
		if i := d.findRuleOf(e.Key); i < 0 || !d.Rules[i].IsExperiment() && e.shippedValues()[d.Key] == (Value{}) {
			keys = append(keys, e.Key)
		}
	}
	slices.SortFunc(keys, func(a, b string) int { return cmp.Compare(b, a) })
	return keys
}

// findRuleOf returns the index of the experiment's position or of the rule that the experiment has shipped, or -1.
func (d FlagDefinition) findRuleOf(experiment string) int {
	return slices.IndexFunc(d.Rules, func(r FlagRule) bool { return r.Experiment == experiment })
}

// ShippedRule returns the rule that ships a treatment of the experiment.
func (d FlagDefinition) ShippedRule(experiment string) (FlagRule, bool) {
	if i := d.findRuleOf(experiment); i >= 0 && !d.Rules[i].IsExperiment() {
		return d.Rules[i], true
	}
	return FlagRule{}, false
}

// PlaceExperiment returns d with a position for the experiment below the leading exclusions, which are the first rules that give
// the default value to a targeted audience. It returns d unchanged if the experiment already has a rule.
func (d FlagDefinition) PlaceExperiment(key string) FlagDefinition {
	if d.findRuleOf(key) >= 0 {
		return d
	}
	i := 0
	for i < len(d.Rules) && d.isExclusion(d.Rules[i]) {
		i++
	}
	d.Rules = slices.Insert(slices.Clone(d.Rules), i, FlagRule{Experiment: key})
	return d
}

func (d FlagDefinition) isExclusion(r FlagRule) bool {
	return r.Experiment == "" && r.isTargeted() && r.Value.isEquivalent(d.Default)
}

// warnAboutPositions names the experiments that override rules of f unexpectedly, and the positions that have no effect.
func (d Definitions) warnAboutPositions(f FlagDefinition) (warnings []string) {
	experiments, list := d.ExperimentsOn(f.Key), d.ListRules(f)
	for n, r := range list {
		switch i := slices.IndexFunc(experiments, func(e Experiment) bool { return e.Key == r.Experiment }); {
		case !r.IsExperiment():
		case i < 0:
			warnings = append(warnings, fmt.Sprintf("rules: rule %d has no effect until an experiment %s sets the flag's value", r.Number, r.Experiment))
		case r.Number == 0 && !experiments[i].SwitchedOff && (experiments[i].State.Live() || experiments[i].Outcome.Keep):
			warnings = append(warnings, fmt.Sprintf("experiments: %s overrides the rules for its enrolled units: "+
				"to exclude units, position the experiment below a rule for these units", r.Experiment))
		case r.Number > 0 && experiments[i].holdsFlag(f.Key) && n < len(list)-1:
			warnings = append(warnings, experiments[i].describeHold(f.Key, r.Number))
		}
	}
	return warnings
}

// DescribeHold returns a warning if e is reverted, and either keeps the later rules of f from applying to its units or still has a
// shipped rule in f. It returns "" otherwise.
func (f FeatureFlag) DescribeHold(e Experiment) string {
	switch i := f.findRuleOf(e.Key); {
	case i < 0 || !e.isReverted():
	case !f.Rules[i].IsExperiment():
		return fmt.Sprintf("rules: %s is reverted, but rule %d of the flag %s still ships its treatment: revert the experiment again to end the rule",
			e.Key, i+1, f.Key)
	case i < len(f.Rules)-1 && e.holdsFlag(f.Key):
		return e.describeHold(f.Key, i+1)
	}
	return ""
}

func (e *Experiment) describeHold(flag string, number int) string {
	return fmt.Sprintf("rules: %s is stopped, and the flag %s gives that experiment's traffic the control's or the default value: "+
		"to apply the later rules to this traffic, remove rule %d or archive the experiment", e.Key, flag, number)
}

// AddsPosition reports whether d positions an experiment that old does not position. Nodes before release 0.5 cannot evaluate positions.
func (d FlagDefinition) AddsPosition(old FlagDefinition) bool {
	return slices.ContainsFunc(d.Rules, func(r FlagRule) bool { return r.IsExperiment() && !slices.ContainsFunc(old.Rules, r.equal) })
}

// validatePosition returns an *InvalidError if r, the position of an experiment, has further fields or is not the experiment's only rule.
func (d FlagDefinition) validatePosition(prefix string, r FlagRule) error {
	if r.When != "" || r.Domain != "" || r.Percent != nil || len(r.Schedule) > 0 {
		return invalid(prefix+"value", "is required for a rule with a condition, a domain or a percentage: "+
			"to position the experiment %s, set only the field experiment", r.Experiment)
	}
	if slices.ContainsFunc(d.Rules[d.findRuleOf(r.Experiment)+1:], func(o FlagRule) bool { return o.Experiment == r.Experiment }) {
		return invalid(prefix+"experiment", "the flag has more than one rule for the experiment %s: keep either its position or its shipped rule", r.Experiment)
	}
	return nil
}

// normalize returns r with the defaults of its optional fields. The position of an experiment has no percentage, but earlier
// clients add the default of 100.
func (r FlagRule) normalize() FlagRule {
	r.When, r.Rollout = strings.TrimSpace(r.When), r.Rollout.normalize()
	if r.IsExperiment() && *r.Percent == 100 {
		r.Percent = nil
	}
	return r
}

// ListExclusions returns the rules with a value above the position of the experiment. Their units get no treatment.
func (d FlagDefinition) ListExclusions(experiment string) []ListedRule {
	i := d.findRuleOf(experiment)
	if i < 0 {
		return nil
	}
	return slices.DeleteFunc(listRules(nil, d.Rules[:i]), func(r ListedRule) bool { return r.IsExperiment() })
}

// ExclusionStep is a scheduled step that changes which units a rule excludes from an experiment.
type ExclusionStep struct {
	RolloutStep

	Rule     int     // the number of the rule
	Previous float64 // the percentage before the step
}

// ListExclusionSteps returns the steps after the given time of the rules above the position of the experiment.
func (d FlagDefinition) ListExclusionSteps(experiment string, after time.Time) (steps []ExclusionStep) {
	if _, ships := d.ShippedRule(experiment); ships { // A shipped rule is no position.
		return nil
	}
	for _, r := range d.ListExclusions(experiment) {
		previous := r.initialPercent()
		for _, step := range r.Schedule {
			if step.At.After(after) && step.Percent != previous {
				steps = append(steps, ExclusionStep{step, r.Number, previous})
			}
			previous = step.Percent
		}
	}
	return steps
}

// Describe returns the step in one line.
func (s ExclusionStep) Describe() string {
	return fmt.Sprintf("rule %d goes from %g %% to %g %% at %s", s.Rule, s.Previous, s.Percent, s.At.Format(time.RFC3339))
}
