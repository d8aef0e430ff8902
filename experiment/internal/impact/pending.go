package impact

import (
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Pending is a change that has not taken effect, and that an approver has reviewed or may be reviewing. At most one of the pointers is
// set. Without any, the change is the start or the new run of an approved experiment.
type Pending struct {
	experiment.CanceledReview

	Flag       *experiment.FlagDefinition
	Segment    *experiment.Segment
	Definition *experiment.Definition
	Step       *experiment.Step
}

// findCanceled returns the reviews that the change makes obsolete. shown holds the change's own moves, by flag.
//
// A review is valid only for the impact that was reviewed. findCanceled therefore applies each pending change before and after the
// change, and compares the results. The review stays valid if every difference is a rollback, or is part of the change's own impact.
func findCanceled(before, after *side, shown map[string][]move) (canceled []experiment.CanceledReview) {
	c := before.change
	if c.Tester != nil || after.newRun != 0 { // Approved experiments do not depend on the order of their starts.
		return nil
	}
	for _, p := range c.Pending {
		// The approver of a proposal sees its current impact, but not what its segments and domains contain.
		if p.Kind == c.Kind && p.Key == c.Key || p.Flag != nil && c.Kind != KindSegment && c.Kind != KindDomain {
			continue
		}
		if flag := p.findUnreviewedFlag(before, shown); flag != "" {
			review := p.CanceledReview
			review.Flag = flag
			canceled = append(canceled, review)
		}
	}
	return canceled
}

// findUnreviewedFlag returns the key of a flag on which the change of the side s widens the impact of p, or "".
func (p Pending) findUnreviewedFlag(s *side, shown map[string][]move) string {
	c := *s.change
	var errBefore, errAfter error
	c.Before, errBefore = p.apply(c.Before, c.Now)
	c.After, errAfter = p.apply(c.After, c.Now)
	if errBefore != nil || errAfter != nil { // The pending change would be refused.
		return ""
	}
	before, after := newSides(&c)
	for _, key := range p.listFlags(before) {
		isUnreviewed := func(m move) bool {
			isShown := func(o move) bool { return o.To == m.To && o.to.matchesSameUnits(m.to) && o.Percent >= m.Percent }
			return !before.rollsBack(key, m) && !slices.ContainsFunc(shown[key], isShown)
		}
		v := view{resumed: true}
		if after.flags[key] != nil && slices.ContainsFunc(findMoves(before.listBranches(key, v), after.listBranches(key, v), c.Now), isUnreviewed) {
			return key
		}
	}
	return ""
}

// listFlags returns the sorted keys of the flags that p may affect.
func (p Pending) listFlags(s *side) []string {
	keys := slices.Sorted(maps.Keys(s.flags))
	switch p.Kind {
	case KindFlag:
		return []string{p.Key}
	case KindExperiment:
		return slices.DeleteFunc(keys, func(key string) bool {
			var deps dependencies
			for _, e := range s.experimentsOn[key] {
				deps.addExperiment(s, e)
			}
			return !slices.Contains(deps.experiments, p.Key)
		})
	}
	return keys
}

// apply returns d with the change p, and leaves d unchanged.
func (p Pending) apply(d experiment.Definitions, now time.Time) (experiment.Definitions, error) {
	e, exists := d.FindExperiment(p.Key)
	switch {
	case p.Flag != nil:
		f, _ := d.FindFlag(p.Key)
		f.FlagDefinition = *p.Flag
		d.Flags = replaceItem(d.Flags, f, func(o experiment.FeatureFlag) bool { return o.Key == p.Key })
		return d, nil
	case p.Segment != nil:
		g, isEdited := *p.Segment, func(o experiment.Segment) bool { return o.Key == p.Key }
		if i := slices.IndexFunc(d.Segments, isEdited); i >= 0 {
			g.List = d.Segments[i].List
		}
		d.Segments = replaceItem(d.Segments, g, isEdited)
		return d, nil
	case !exists:
		return d, experiment.ErrNotFound
	case p.Definition != nil:
		next, err := e.Revise(*p.Definition, now)
		if err != nil {
			return d, err
		}
		return replaceExperiment(d, e, next, experiment.Step{})
	case p.Step != nil:
		return takeStep(d, e, *p.Step, now)
	}
	return startRun(d, e, now)
}

// startRun returns d with a new run of e. It also starts the prerequisites that serve nothing yet.
func startRun(d experiment.Definitions, e experiment.Experiment, now time.Time) (_ experiment.Definitions, err error) {
	d, err = takeStep(d, e, experiment.Step{To: experiment.StateRunning, NewRun: e.Run != nil}, now)
	for _, r := range e.Requires {
		if other, _ := d.FindExperiment(r.Experiment); err == nil && (other.State == experiment.StateDraft || isReverted(&other)) {
			d, err = startRun(d, other, now)
		}
	}
	return d, err
}

func takeStep(d experiment.Definitions, e experiment.Experiment, step experiment.Step, now time.Time) (experiment.Definitions, error) {
	next, err := e.Take(step, now)
	if err != nil {
		return d, err
	}
	return replaceExperiment(d, e, next, step)
}

func replaceExperiment(d experiment.Definitions, previous, next experiment.Experiment, step experiment.Step) (experiment.Definitions, error) {
	changed, err := d.ApplyToFlags(previous, &next, step)
	for _, f := range changed {
		d.Flags = replaceItem(d.Flags, f, func(o experiment.FeatureFlag) bool { return o.Key == f.Key })
	}
	d.Experiments = replaceItem(d.Experiments, next, func(o experiment.Experiment) bool { return o.Key == next.Key })
	return d, err
}

// replaceItem returns a copy of items that has item instead of the replaced items.
func replaceItem[T any](items []T, item T, isReplaced func(T) bool) []T {
	return append(slices.DeleteFunc(slices.Clone(items), isReplaced), item)
}
