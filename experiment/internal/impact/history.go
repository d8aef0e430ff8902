package impact

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// maxReplayedVersions limits the latest versions in which ReplayHolds looks for decisions.
const maxReplayedVersions = 100

// PastVersion is a version of an object in its history.
type PastVersion struct {
	Kind, Key      string
	Definition     any // an experiment.FeatureFlag, Experiment, Segment or Domain
	Author, Reason string
	At             time.Time
}

// ListInputs returns the flag and the objects of d that decide its values, including its archived experiments.
func ListInputs(d experiment.Definitions, flag string) []Subject {
	s := newSide(&Change{}, d)
	var deps dependencies
	deps.addFlag(s, flag)
	for i, e := range d.Experiments {
		if slices.Contains(e.ListFlagNames(), flag) {
			deps.addExperiment(s, &d.Experiments[i])
		}
	}
	var inputs []Subject
	add := func(kind string, keys ...string) {
		for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
			inputs = append(inputs, Subject{Kind: kind, Key: key})
		}
	}
	add(KindDomain, deps.domains...)
	add(KindSegment, deps.segments...)
	add(KindFlag, flag)
	add(KindExperiment, deps.experiments...)
	return inputs
}

// ReplayHolds returns the holds of a flag in d that follow from the versions of ListInputs, in that order. The histories do not say
// which versions a promotion has made, so every version counts as a decision.
func ReplayHolds(d experiment.Definitions, flag string, versions []PastVersion) (holds []Hold) {
	slices.SortStableFunc(versions, func(a, b PastVersion) int { return a.At.Compare(b.At) })
	current := d.Segments
	d.Flags, d.Experiments = nil, nil
	for i, v := range versions {
		c := Change{Subject: Subject{Kind: v.Kind, Key: v.Key}, Before: d, Now: v.At}
		switch next := v.Definition.(type) {
		case experiment.FeatureFlag:
			d.Flags = []experiment.FeatureFlag{next}
		case experiment.Experiment:
			d.Experiments = replaceItem(d.Experiments, next, func(e experiment.Experiment) bool { return e.Key == v.Key })
		case experiment.Domain:
			d.Domains = replaceItem(d.Domains, next, func(o experiment.Domain) bool { return o.Key == v.Key })
		case experiment.Segment:
			isSame := func(g experiment.Segment) bool { return g.Key == v.Key }
			next.List = -1 - int32(next.Listed%(1<<30)) // A history has only the size of an ID list.
			if k := slices.IndexFunc(current, isSame); k >= 0 && current[k].Listed == next.Listed {
				next.List = current[k].List
			}
			d.Segments = replaceItem(d.Segments, next, isSame)
		}
		if c.After = d; len(versions)-i <= maxReplayedVersions {
			holds = ReviewHolds(c).Decide(flag, holds, experiment.Note{Author: v.Author, Reason: v.Reason})
		}
	}
	return holds
}
