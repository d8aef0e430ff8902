package experiment

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Clashes returns a warning for each running or paused experiment in others that may set the same parameter for the same
// units as e. Only one of the two values is shown, so the overridden experiment loses the unit or is diluted.
// Experiments in one layer are mutually exclusive, and layers in different domains are assumed to have different units.
func (e *Experiment) Clashes(others []Experiment, layers []Layer) []string {
	return e.ClashesOnFlags(others, layers, nil)
}

// ClashesOnFlags is Clashes for experiments that may have positions in the rules of the given flags.
func (e *Experiment) ClashesOnFlags(others []Experiment, layers []Layer, flags []FeatureFlag) []string {
	if !e.State.OwnsSlots() || len(e.Slots) == 0 {
		return nil
	}
	domain := func(layer string) string {
		if i := slices.IndexFunc(layers, func(l Layer) bool { return l.Key == layer }); i >= 0 && layers[i].Domain != EveryoneDomain {
			return layers[i].Domain
		}
		return ""
	}
	var out []string
	for _, o := range others {
		ownDomain, otherDomain := domain(e.Layer), domain(o.Layer)
		separateDomains := ownDomain != "" && otherDomain != "" && ownDomain != otherDomain
		if !o.State.Live() || o.Layer == e.Layer || separateDomains {
			continue
		}
		names := slices.DeleteFunc(e.valueNames(), func(name string) bool { return !slices.Contains(o.valueNames(), name) })
		slots := 0
		for _, r := range o.Slots {
			slots += r.To - r.From
		}
		if len(names) == 0 || slots == 0 {
			continue
		}
		flag, _ := Definitions{Flags: flags}.FindFlag(names[0])
		winner, loser := flag.rankExperiments(e.Key, o.Key)
		percent := strconv.FormatFloat(100*float64(slots)/SlotCount, 'f', -1, 64)
		out = append(out, fmt.Sprintf("treatments: experiment %s also sets %s, for up to %s %% of the units of %s; "+
			"these units get the value from %s, and the report of %s excludes them only if that happens before their exposure: put both experiments in one layer",
			o.Key, strings.Join(names, ", "), percent, e.Key, winner, loser))
	}
	slices.Sort(out)
	return out
}

// valueNames returns the sorted names of the parameters that any treatment sets.
func (d Definition) valueNames() []string {
	var names []string
	for _, t := range d.Treatments {
		for name := range t.Values {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// indexOverrides records, for each experiment, the experiments in other layers that set the same parameter and take
// precedence. If B has A as a prerequisite, B refines the treatments of A and does not count as overriding A.
func (s *Snapshot) indexOverrides() {
	for _, entries := range s.byUnitType {
		setters := map[string][]*entry{}
		for _, later := range entries {
			for _, name := range later.valueNames() {
				for _, e := range setters[name] {
					s.addOverride(name, e, later)
				}
				setters[name] = append(setters[name], later)
			}
			later.overriders = append(later.overriders, later.findRevertedAbove()...)
		}
	}
}

// addOverride records which of two experiments that set the parameter name overrides the other.
func (s *Snapshot) addOverride(name string, a, b *entry) {
	var flag FlagDefinition
	if f := s.featureFlags[name]; f != nil {
		flag = f.FlagDefinition
	}
	first, second := flag.rankExperiments(a.Key, b.Key)
	if winner, loser := s.entries[first], s.entries[second]; a.layer != b.layer && !winner.dependsOn(loser) && !slices.Contains(loser.overriders, winner) {
		loser.overriders = append(loser.overriders, winner)
	}
}

// findRevertedAbove returns the reverted experiments whose positions precede e, and whose holds can replace a value of e.
func (e *entry) findRevertedAbove() (found []*entry) {
	for _, f := range e.flags {
		for _, r := range f.rules[:f.findPosition(e)] {
			if r.IsExperiment() && r.Number > 0 && r.experiment != nil && r.experiment.holdsFlag(f.Key) && e.setsReplacedValue(f, r.experiment) {
				found = append(found, r.experiment)
			}
		}
	}
	return found
}

// rankExperiments returns two experiments that set the flag's value in their order of precedence. Without positions, as for a
// parameter that is not a flag, the greater key comes first.
func (d FlagDefinition) rankExperiments(a, b string) (first, second string) {
	if cmp.Or(cmp.Compare(d.findRuleOf(a), d.findRuleOf(b)), cmp.Compare(b, a)) < 0 {
		return a, b
	}
	return b, a
}

// dependsOn reports whether other is a direct or indirect prerequisite of e.
func (e *entry) dependsOn(other *entry) bool {
	return slices.ContainsFunc(e.requires, func(r prerequisite) bool { return r.entry == other || r.entry.dependsOn(other) })
}

// HasRivals reports whether another experiment can override a parameter of the given experiment. See Overridden.
func (s *Snapshot) HasRivals(key string) bool {
	e := s.entries[key]
	return e != nil && len(e.overriders) > 0
}

// Overridden reports whether another experiment overrides, for u, a parameter that any treatment of the given
// experiment sets. The unit's own treatment is ignored, because otherwise one treatment would lose more units than
// another. The argument known is the unit's stored data.
func (s *Snapshot) Overridden(key string, u Unit, known Known, now time.Time) bool {
	if !s.HasRivals(key) {
		return false
	}
	e := s.entries[key]
	return slices.ContainsFunc(e.overriders, func(overrider *entry) bool {
		a := evaluation{question: Question{Unit: known.Speaker(u)}, known: known, now: now}
		if overrider.isReverted() {
			flags := newFlagEvaluation(Question{Unit: u}, known, now)
			return slices.ContainsFunc(overrider.flags, func(f *flagEntry) bool {
				return slices.Contains(e.flags, f) && flags.isHeldByRevert(f, &f.rules[f.findPosition(overrider)])
			})
		}
		d := a.decide(overrider)
		if d.Reason.isStop() && overrider.holdsFlagOf(e) {
			return d.Reason == ReasonEmptied || a.wouldGetTreatment(overrider)
		}
		return len(a.fresh) == 0 && d.Reason != ReasonShipped && // An assignment that is not stored was never requested or shown.
			slices.ContainsFunc(e.valueNames(), func(name string) bool { _, sets := d.Values[name]; return sets })
	})
}
