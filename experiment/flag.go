package experiment

import (
	"cmp"
	"maps"
	"slices"
)

// Flag is a name that an OpenFeature SDK can evaluate: a FeatureFlag, an experiment, which evaluates to the
// treatment, or a parameter that treatments and domains set. An experiment hides a parameter of the same name.
type Flag struct {
	Key        string
	Experiment bool // the flag is an experiment rather than a parameter
	Feature    bool // the flag is a FeatureFlag
	Draft      bool // only testers and previews get the flag so far

	// Deciders holds the sorted keys of the experiments to evaluate, by unit type. If a domain sets the parameter, the
	// map also has the type Snapshot.DomainUnits, possibly with no experiments.
	Deciders map[string][]string
}

// Flag returns the flag with the given key, even if no unit gets it any more. It returns false if no feature flag,
// experiment or domain defines the key. The result must not be modified.
func (s *Snapshot) Flag(key string) (Flag, bool) {
	f, ok := s.flags[key]
	if !ok {
		return Flag{}, false
	}
	return *f, true
}

// Flags returns the flags that units may get now or later, sorted by key. The result must not be modified.
func (s *Snapshot) Flags() []Flag { return s.activeFlags }

// Giving returns, by experiment key, the names of the parameters that the experiment sets to v for some unit, now or
// later. A name appears once for each treatment that sets it to v. A feature flag that can give v appears under its own key.
func Giving(s *Snapshot, v Value) map[string][]string {
	found := map[string][]string{}
	for _, e := range s.entries {
		for _, t := range e.Treatments {
			anyTreatmentServed := e.State == StateDraft || e.State.Live() || e.keepsUnits()
			served := anyTreatmentServed || e.shipped != nil && e.shipped.Key == t.Key
			for name, value := range t.Values {
				if served && value == v {
					found[e.Key] = append(found[e.Key], name)
				}
			}
		}
	}
	for _, f := range s.sortedFlags {
		if f.Default == v || slices.ContainsFunc(f.Rules, func(r FlagRule) bool { return r.Value == v }) {
			found[f.Key] = []string{f.Key}
		}
	}
	return found
}

// DomainUnits returns the unit type by which a user's domain defaults are chosen. It is the type of the oldest layer,
// so that adding a layer does not change what users see.
func (s *Snapshot) DomainUnits() string { return s.domainUnits }

// indexFlags builds the flags of all experiments and parameters.
func (s *Snapshot) indexFlags() {
	s.flags, s.domainUnits = map[string]*Flag{}, "user"
	if len(s.layers) > 0 {
		s.domainUnits = slices.MinFunc(s.layers, func(a, b layerTable) int { return cmp.Compare(a.ID, b.ID) }).UnitType
	}
	for _, d := range s.domains {
		for name := range d.Values {
			f := s.ensureValueFlag(name)
			f.Draft, f.Deciders[s.domainUnits] = false, nil
		}
	}
	keys := slices.Sorted(maps.Keys(s.entries))
	for _, key := range keys {
		e := s.entries[key]
		for _, t := range e.Treatments {
			for name := range t.Values {
				s.ensureValueFlag(name).addDecider(e)
			}
		}
	}
	for _, key := range keys { // Experiments come last, because they override parameters of the same name.
		e := s.entries[key]
		s.flags[key] = &Flag{
			Key: key, Experiment: true, Draft: e.State == StateDraft,
			Deciders: map[string][]string{e.layer.UnitType: {key}},
		}
	}
	for _, f := range s.sortedFlags {
		experiments := mapSlice(f.experiments, func(e *entry) string { return e.Key })
		s.flags[f.Key] = &Flag{Key: f.Key, Feature: true, Deciders: map[string][]string{f.UnitType: experiments}}
	}
	for _, key := range slices.Sorted(maps.Keys(s.flags)) {
		f := s.flags[key]
		if archived := f.Experiment && s.entries[key].State == StateArchived; !archived && len(f.Deciders) > 0 {
			s.activeFlags = append(s.activeFlags, *f)
		}
	}
}

// ensureValueFlag returns the flag of the named parameter, and creates the flag if it does not exist yet.
func (s *Snapshot) ensureValueFlag(name string) *Flag {
	if s.flags[name] == nil {
		s.flags[name] = &Flag{Key: name, Draft: true, Deciders: map[string][]string{}}
	}
	return s.flags[name]
}

// addDecider adds e, which sets the flag's parameter, to the experiments to evaluate, unless e is archived.
func (f *Flag) addDecider(e *entry) {
	keys := f.Deciders[e.layer.UnitType]
	if e.State == StateArchived || slices.Contains(keys, e.Key) {
		return
	}
	f.Deciders[e.layer.UnitType] = append(keys, e.Key)
	f.Draft = f.Draft && e.State == StateDraft
}
