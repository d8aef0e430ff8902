package experiment

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// FindFlag returns the feature flag with the given key.
func (d Definitions) FindFlag(key string) (FeatureFlag, bool) {
	if i := slices.IndexFunc(d.Flags, func(f FeatureFlag) bool { return f.Key == key }); i >= 0 {
		return d.Flags[i], true
	}
	return FeatureFlag{}, false
}

// FindExperiment returns the experiment with the given key.
func (d Definitions) FindExperiment(key string) (Experiment, bool) {
	if i := slices.IndexFunc(d.Experiments, func(e Experiment) bool { return e.Key == key }); i >= 0 {
		return d.Experiments[i], true
	}
	return Experiment{}, false
}

// ExperimentsOn returns the unarchived experiments that run on a flag, which means that a treatment sets the flag's value or
// that the experiment holds units in the flag since its revert.
func (d Definitions) ExperimentsOn(flag string) (found []Experiment) {
	sets := func(t Treatment) bool { return t.Values[flag] != Value{} }
	for i := range d.Experiments {
		if e := &d.Experiments[i]; e.State != StateArchived && (slices.ContainsFunc(e.Treatments, sets) || e.holdsFlag(flag)) {
			found = append(found, *e)
		}
	}
	return found
}

// CheckFlag returns an *InvalidError if the valid definition f conflicts with the other definitions.
func (d Definitions) CheckFlag(f FlagDefinition) error {
	switch old, exists := d.FindFlag(f.Key); {
	case slices.ContainsFunc(d.Experiments, func(e Experiment) bool { return e.Key == f.Key }):
		return invalid("key", "%s is the key of an experiment: choose another key for the flag", f.Key)
	case !exists && len(d.Flags) >= MaxFlags:
		return invalid("key", "the cluster has reached its limit of %d flags: delete unused flags first", MaxFlags)
	case exists && old.Type != f.Type:
		return invalid("type", "cannot change from %s to %s, because applications rely on the type: use %[1]s values, or create another flag", old.Type, f.Type)
	case exists && old.UnitType != f.UnitType:
		return invalid("unit_type", "cannot change from %s to %s, because applications rely on the unit type: create another flag", old.UnitType, f.UnitType)
	}
	d.Flags = []FeatureFlag{{FlagDefinition: f}}
	for _, e := range d.ExperimentsOn(f.Key) {
		if err := d.CheckExperimentFlags(e); err != nil {
			return invalid("key", "the experiment %s already sets this value, and conflicts with the flag: %s", e.Key, err)
		}
	}
	for _, domain := range d.Domains {
		if err := d.CheckFlagValues("values", domain.Values); err != nil {
			return invalid("key", "the domain %s already sets this value, and conflicts with the flag: %s", domain.Key, err)
		}
	}
	return d.checkRuleReferences(f.Rules)
}

func (d Definitions) checkRuleReferences(rules []FlagRule) error {
	for i, r := range rules {
		if r.Domain != "" && r.Domain != EveryoneDomain && len(domainPath(r.Domain, d.Domains)) == 0 {
			return invalid(fmt.Sprintf("rules[%d].domain", i), "the domain %.70q does not exist", r.Domain)
		}
		for _, key := range d.segmentsOf(r.When) {
			if !slices.ContainsFunc(d.Segments, func(g Segment) bool { return g.Key == key }) {
				return invalid(fmt.Sprintf("rules[%d].when", i), "the segment %q does not exist: create the segment first", key)
			}
		}
	}
	return nil
}

// segmentsOf returns the segments that a targeting rule names directly.
func (d Definitions) segmentsOf(text string) []string {
	if rule, ok := compileWith(d.Compile, text).(interface{ Segments() []string }); ok {
		return rule.Segments()
	}
	return nil
}

// CheckFlagValues returns an *InvalidError if values, the content of field, sets a flag to a value of the wrong type.
func (d Definitions) CheckFlagValues(field string, values map[string]Value) error {
	for _, f := range d.Flags {
		if v, ok := values[f.Key]; ok {
			if err := f.checkValue(field+"."+f.Key, v); err != nil {
				return err
			}
		}
	}
	return nil
}

// CheckExperimentFlags returns an *InvalidError if the key, a value or the unit type of e conflicts with a flag.
func (d Definitions) CheckExperimentFlags(e Experiment) error {
	if _, taken := d.FindFlag(e.Key); taken {
		return invalid("key", "%s is the key of a flag: choose another key, and set the value %[1]s in the treatments to run on that flag", e.Key)
	}
	for i, t := range e.Treatments {
		if err := d.CheckFlagValues(fmt.Sprintf("treatments[%d].values", i), t.Values); err != nil {
			return err
		}
	}
	unitType := findLayer(e.Layer, d.Layers).UnitType
	for _, name := range e.valueNames() {
		if f, ok := d.FindFlag(name); ok && unitType != "" && f.UnitType != unitType {
			return invalid("layer", "the layer %s has the unit type %s, but the flag %s has the unit type %s", e.Layer, unitType, name, f.UnitType)
		}
	}
	return nil
}

// FlagWarnings describes the effects of saving f that its author may not expect.
func (d Definitions) FlagWarnings(f FlagDefinition) (warnings []string) {
	old, exists := d.FindFlag(f.Key)
	for _, e := range d.Experiments {
		ships := e.shippedValues()[f.Key] != Value{}
		_, hadRule := old.ShippedRule(e.Key)
		_, hasRule := f.ShippedRule(e.Key)
		switch {
		case !hasRule && (hadRule || !exists && ships):
			warnings = append(warnings, fmt.Sprintf("rules: the flag has no rule for the treatment that %s shipped, so units may lose that treatment", e.Key))
		case hasRule && e.SwitchedOff:
			warnings = append(warnings, fmt.Sprintf("rules: the rule from %s is skipped, because that experiment is switched off", e.Key))
		case hasRule && !hadRule && !ships:
			warnings = append(warnings, fmt.Sprintf("rules: this change adds a rule from %s, although that experiment does not ship the value now", e.Key))
		}
	}
	warnings = append(warnings, d.warnAboutPositions(f)...)
	for i, r := range f.Rules {
		if len(r.Schedule) > 0 && r.Schedule[0].Percent == 0 && r.initialPercent() == 0 {
			warnings = append(warnings, fmt.Sprintf("rules: rule %d is already off before its scheduled step to 0 %%: set percent to 100 to keep the rule on until then", i+1))
		}
	}
	for i, r := range f.Rules[:max(len(f.Rules)-1, 0)] {
		if !r.IsExperiment() && r.When == "" && r.Domain == "" && len(r.Schedule) == 0 && r.initialPercent() == 100 {
			return append(warnings, fmt.Sprintf("rules: rule %d matches every unit, so the rules after it have no effect", i+1))
		}
	}
	return warnings
}

// KillSwitchWarnings names the experiments that stop giving treatments when the flag is switched off.
func (d Definitions) KillSwitchWarnings(flag string) (warnings []string) {
	for _, e := range d.ExperimentsOn(flag) {
		if !e.SwitchedOff && (e.State.Live() || e.Outcome.Keep || e.Outcome.Ship != "") {
			warnings = append(warnings, fmt.Sprintf("experiments: %s is switched off too, so no unit gets its treatments until the flag is switched on", e.Key))
		}
	}
	return warnings
}

// FlagApprovalDomain returns the domain that requires approval for changes to f, or "".
//
// Deprecated: Use FlagApprovalDomains.
func (d Definitions) FlagApprovalDomain(f FlagDefinition) string {
	d.Flags = append(slices.Clip(d.Flags), FeatureFlag{FlagDefinition: f})
	return d.FlagApprovalDomains()[f.Key]
}

// IsRollback reports whether next only lowers percentages of d, in a flag whose rules give one value other than the default.
//
// Deprecated: A dry run returns FlagImpact.Rollback, which also takes experiments and domains into account.
func (d FlagDefinition) IsRollback(next FlagDefinition, now time.Time) bool {
	return d.Default == next.Default && slices.EqualFunc(d.Rules, next.Rules, func(old, r FlagRule) bool {
		lowersOnlyValue := !r.Value.isEquivalent(d.Default) &&
			!slices.ContainsFunc(d.Rules, func(o FlagRule) bool { return o.Value != r.Value && !o.Value.isEquivalent(d.Default) })
		return old.hasSameTarget(r) && r.staysWithin(old.Rollout, now) && (lowersOnlyValue || old.staysWithin(r.Rollout, now))
	})
}

// hasSameTarget reports whether two rules differ at most in their rollouts.
func (r FlagRule) hasSameTarget(other FlagRule) bool {
	return r.hasSameAudience(other) && r.Value == other.Value
}

// CheckSegmentUnused returns an *InvalidError if a flag, another segment or an unarchived experiment uses the segment.
//
// Deprecated: The API's TargetUsage also covers pending proposals.
func (d Definitions) CheckSegmentUnused(key string) error {
	var users []string
	check := func(user, rule string) {
		if slices.Contains(d.segmentsOf(rule), key) && !slices.Contains(users, user) {
			users = append(users, user)
		}
	}
	for _, e := range d.Experiments {
		if e.State != StateArchived {
			check("the experiment "+e.Key, e.Eligible)
		}
	}
	for _, f := range d.Flags {
		for _, r := range f.Rules {
			check("the flag "+f.Key, r.When)
		}
	}
	for _, g := range d.Segments {
		if g.Key != key {
			check("the segment "+g.Key, g.Rule)
		}
	}
	if len(users) > 0 {
		return invalid("key", "the segment %s is used by %s: remove the segment from these rules first", key, strings.Join(users, ", "))
	}
	return nil
}
