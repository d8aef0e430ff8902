package experiment

import (
	"maps"
	"slices"
)

// IsUnknown reports whether the reason means that the unit's treatment could not be determined.
func (r Reason) IsUnknown() bool { return r == ReasonUnavailable || r == ReasonLeaseEnded }

func hasUnknownTreatment(decisions []Decision) bool {
	return slices.ContainsFunc(decisions, func(d Decision) bool { return d.Reason.IsUnknown() })
}

// withhold removes the values with the given names, and lists the names in a.Unavailable.
func (a *Answer) withhold(names []string) {
	if len(a.Unavailable)+len(names) == 0 {
		a.Unavailable = nil
		return
	}
	a.Unavailable = slices.Compact(slices.Sorted(slices.Values(slices.Concat(a.Unavailable, names))))
	for _, name := range a.Unavailable {
		delete(a.Values, name)
	}
}

// listUnknownValues returns the names of the values that Snapshot.Values may get wrong, because an unknown treatment or the domain
// of a merged identity may set them. It follows the order of precedence of Snapshot.Values.
func (s *Snapshot) listUnknownValues(mayBeMerged bool, decisions []Decision) []string {
	if !mayBeMerged && !hasUnknownTreatment(decisions) {
		return nil
	}
	unknown := map[string]Value{}
	if mayBeMerged {
		for _, d := range s.source.Domains {
			if d.Key != EveryoneDomain {
				maps.Copy(unknown, d.Values)
			}
		}
		s.deleteFlagValues(unknown)
	}
	for _, shipped := range []bool{true, false} {
		for i := range decisions {
			d := &decisions[i]
			switch e := s.entries[d.Experiment]; {
			case e == nil || shipped != (e.shipped != nil && d.Reason != ReasonForced):
			case !e.mayGiveUnknownTreatment(d, decisions):
				maps.DeleteFunc(unknown, func(name string, _ Value) bool { _, sets := d.Values[name]; return sets })
			case shipped:
				maps.Copy(unknown, e.shipped.Values)
			default:
				for _, t := range e.Treatments {
					maps.Copy(unknown, t.Values)
				}
			}
		}
	}
	return slices.Collect(maps.Keys(unknown))
}

// mayGiveUnknownTreatment reports whether the unit may have a treatment in e that its decision d lacks. An assignment in another
// experiment of the layer rules that out, unless e ships a treatment.
func (e *entry) mayGiveUnknownTreatment(d *Decision, decisions []Decision) bool {
	return d.Reason.IsUnknown() && (e.shipped != nil || !slices.ContainsFunc(e.layer.claiming, func(other *entry) bool {
		found := findDecision(decisions, other.Key)
		return found != nil && found.Reason == ReasonAssigned
	}))
}
