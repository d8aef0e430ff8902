package experiment

import (
	"cmp"
	"maps"
	"slices"
)

// Flag is what a program can ask for by one name: an experiment, of which it wants to know the
// treatment, or a value that treatments and domains set. A name that is both is the
// experiment's.
type Flag struct {
	Key        string
	Experiment bool
	Draft      bool // nobody gets it yet, but for those who try it out

	// Deciders are the experiments to ask, sorted, by the type of their units. Where a domain
	// sets the value there is the type of Snapshot.DomainUnits too, perhaps with none.
	Deciders map[string][]string
}

// Flag returns what programs mean by key, also if nobody gets it any more, and false if no
// experiment and no domain knows it. It must not be changed.
func (s *Snapshot) Flag(key string) (Flag, bool) {
	f, ok := s.flags[key]
	if !ok {
		return Flag{}, false
	}
	return *f, true
}

// Flags returns all that somebody may get, now or later, sorted by key. They must not be changed.
func (s *Snapshot) Flags() []Flag { return s.current }

// Giving returns the names of the values that are v for somebody, now or later, by experiment of s.
func Giving(s *Snapshot, v Value) map[string][]string {
	found := map[string][]string{}
	for _, e := range s.entries {
		for _, t := range e.Treatments {
			given := e.State == StateDraft || e.State.Live() || e.keepsUnits() || e.shipped != nil && e.shipped.Key == t.Key
			for name, is := range t.Values {
				if given && is == v {
					found[e.Key] = append(found[e.Key], name)
				}
			}
		}
	}
	return found
}

// DomainUnits returns the type of the units that a person's values of domains go by: that of
// the oldest layer, since another one must not change what people see.
func (s *Snapshot) DomainUnits() string { return s.domainUnits }

// nameFlags finds every name that programs can ask for.
func (s *Snapshot) nameFlags() {
	s.flags, s.domainUnits = map[string]*Flag{}, "user"
	if len(s.layers) > 0 {
		s.domainUnits = slices.MinFunc(s.layers, func(a, b layerTable) int { return cmp.Compare(a.ID, b.ID) }).UnitType
	}
	for _, d := range s.domains {
		for name := range d.Values {
			f := s.valueFlag(name)
			f.Draft, f.Deciders[s.domainUnits] = false, nil
		}
	}
	keys := slices.Sorted(maps.Keys(s.entries))
	for _, key := range keys {
		e := s.entries[key]
		for _, t := range e.Treatments {
			for name := range t.Values {
				s.valueFlag(name).decidedBy(e)
			}
		}
	}
	for _, key := range keys { // last, since they win
		e := s.entries[key]
		s.flags[key] = &Flag{
			Key: key, Experiment: true, Draft: e.State == StateDraft,
			Deciders: map[string][]string{e.layer.UnitType: {key}},
		}
	}
	for _, key := range slices.Sorted(maps.Keys(s.flags)) {
		f := s.flags[key]
		if archived := f.Experiment && s.entries[key].State == StateArchived; !archived && len(f.Deciders) > 0 {
			s.current = append(s.current, *f)
		}
	}
}

func (s *Snapshot) valueFlag(name string) *Flag {
	if s.flags[name] == nil {
		s.flags[name] = &Flag{Key: name, Draft: true, Deciders: map[string][]string{}}
	}
	return s.flags[name]
}

// decidedBy adds e, of whose treatments one sets the value, unless it never will again.
func (f *Flag) decidedBy(e *entry) {
	keys := f.Deciders[e.layer.UnitType]
	if e.State == StateArchived || slices.Contains(keys, e.Key) {
		return
	}
	f.Deciders[e.layer.UnitType] = append(keys, e.Key)
	f.Draft = f.Draft && e.State == StateDraft
}
