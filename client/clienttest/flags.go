package clienttest

import (
	"cmp"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// SetFlag configures the value that the given units get from a feature flag. Without units, it sets the value for all other units.
// A treatment that sets the same name overrides the flag. The value can have the same types as the parameters of Assign.
func (s *Service) SetFlag(key string, value any, units ...client.Unit) {
	v := toValue(value)
	if len(units) == 0 {
		units = []client.Unit{{}}
	}
	defer s.awaitLeases()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.flags[key] == nil {
		s.flags[key] = map[client.Unit]experiment.Value{}
	}
	for _, u := range units {
		s.flags[key][u] = v
		s.flagUnitTypes[key] = cmp.Or(s.flagUnitTypes[key], u.Type)
	}
}

// selectFlags returns the flags that q requests, and all experiments to evaluate for q. The caller must hold s.mu.
func (s *Service) selectFlags(q experiment.Question) (flags, experiments []string) {
	flags, experiments = q.Flags, slices.Clone(q.Experiments)
	requestsEverything := q.Experiments == nil && len(q.Flags) == 0
	if requestsEverything || slices.Contains(flags, experiment.AllFlags) {
		flags = slices.Sorted(maps.Keys(s.flags))
	}
	setsFlag := func(d experiment.Decision) bool {
		return slices.ContainsFunc(flags, func(flag string) bool { return d.Values[flag].Any() != nil })
	}
	for _, key := range slices.Sorted(maps.Keys(s.treatments)) {
		if requestsEverything || slices.ContainsFunc(slices.Collect(maps.Values(s.treatments[key])), setsFlag) {
			experiments = append(experiments, key)
		}
	}
	return flags, experiments
}

// addFlags adds the values of the given flags to a. The caller must hold s.mu.
func (s *Service) addFlags(a *experiment.Answer, q experiment.Question, flags []string) {
	for _, key := range flags {
		f := experiment.FlagDecision{Flag: key, Source: experiment.SourceDefault, Value: cmp.Or(s.flags[key][client.Unit(q.Unit)], s.flags[key][client.Unit{}])}
		for _, d := range a.Decisions {
			if v, ok := d.Values[key]; ok {
				f.Value, f.Source, f.Experiment = v, experiment.SourceExperiment, d.Experiment
			}
		}
		if f.Value.Any() == nil {
			f.Source = experiment.SourceUnknownFlag
		} else {
			a.Values[key] = f.Value
		}
		if len(q.Flags) > 0 {
			a.Flags = append(a.Flags, f)
		}
	}
}

// describeFlags returns the definitions of the configured flags, for local evaluation. The caller must hold s.mu.
func (s *Service) describeFlags() (flags []experiment.FeatureFlag) {
	for _, key := range slices.Sorted(maps.Keys(s.flags)) {
		// A client uses the default value only during a simulated outage.
		d := experiment.FlagDefinition{Key: key, UnitType: s.flagUnitTypes[key], Default: cmp.Or(s.flags[key][client.Unit{}], experiment.BoolValue(false))}
		flags = append(flags, experiment.FeatureFlag{FlagDefinition: d.Normalize(), Version: 1})
	}
	return flags
}
