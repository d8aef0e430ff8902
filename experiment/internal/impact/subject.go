package impact

import (
	"github.com/xpd-platform/xpd/experiment"
)

// BiasReason explains FlagImpact.Biases.
const BiasReason = "a rule above the experiment excludes or readmits enrolled units, so the result mixes units that had their treatment " +
	"with units that lost it: start a new run"

// PreviewField is the field of the edit that creates a preview link. The edit's new value is the key of the treatment.
const PreviewField = "preview link"

// DescribeSubject returns the version of the object that c edits, and the edits. The version is 0 for a new object. The edits of an
// experiment include the edits of its flags.
func DescribeSubject(c Change) (version int64, changes []experiment.Change) {
	before, after := newSides(&c)
	switch old, next := before.experiments[c.Key], after.experiments[c.Key]; {
	case c.Kind == KindSegment:
		return before.segments[c.Key].Version, experiment.SegmentChanges(before.segments[c.Key], after.segments[c.Key], c.List)
	case c.Kind == KindDomain:
		return before.domains[c.Key].Version, experiment.DomainChanges(before.domains[c.Key], after.domains[c.Key])
	case c.Kind == KindFlag:
		if f := before.flags[c.Key]; f != nil && after.flags[c.Key] != nil {
			return f.Version, experiment.FlagChanges(*f, *after.flags[c.Key])
		}
		return 0, nil
	case old == nil:
		return 0, nil
	case next == nil:
		return old.Version, []experiment.Change{{Field: "state", From: old.State, To: "deleted", Effect: experiment.EffectUnits}}
	case c.Tester != nil && c.Tester.IsPreview:
		return old.Version, []experiment.Change{{Field: PreviewField, To: c.Tester.To, Effect: experiment.EffectUnits}}
	case c.Tester != nil && c.Tester.To == "":
		return old.Version, []experiment.Change{{Field: "tester", From: c.Tester.From, Effect: experiment.EffectUnits}}
	case c.Tester != nil:
		return old.Version, []experiment.Change{{Field: "tester", To: c.Tester.To, Effect: experiment.EffectUnits}}
	default:
		version, changes = old.Version, experiment.Changes(old, next, experiment.AnyUnits)
	}
	for _, f := range c.After.Flags {
		if old := before.flags[f.Key]; old != nil && old.Version != f.Version {
			for _, change := range experiment.FlagChanges(*old, f) {
				change.Field = "flag " + f.Key + ", " + change.Field
				changes = append(changes, change)
			}
		}
	}
	return version, changes
}
