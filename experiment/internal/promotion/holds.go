package promotion

import (
	"context"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/applyplan"
)

// MergedStep marks a change as a step of a merged apply. Such a change is no decision of the cluster, so it starts no hold.
type MergedStep struct {
	Lifted []impact.Hold // set by the store: the holds that the step ends, or would end after its approval
}

type mergedStepKey struct{}

// WithMergedStep returns a context whose change is s.
func WithMergedStep(ctx context.Context, s *MergedStep) context.Context {
	return context.WithValue(ctx, mergedStepKey{}, s)
}

// MergedStepOf returns the step in ctx, or nil.
func MergedStepOf(ctx context.Context) *MergedStep {
	s, _ := ctx.Value(mergedStepKey{}).(*MergedStep)
	return s
}

// FindPreference returns the side that wins the conflicts of an object, or "".
func (r *Result) FindPreference(object string) Side {
	if i := slices.IndexFunc(r.entries, func(e entry) bool { return e.Object == object }); i >= 0 {
		return r.entries[i].prefer
	}
	return ""
}

// CheckPending ends the preference that an object has from an earlier apply, unless the proposal or change request of that apply is still
// the pending one. A new request could undo a decision that is younger than the preference.
func (r *Result) CheckPending(object string, id int64) {
	for i, e := range r.entries {
		if e.Object == object && e.prefer == PreferFile && e.WaitingID != id {
			r.entries[i].prefer = ""
		}
	}
}

// AddLifted records that a step of the object lifts holds: as conflicts, or as kept or replaced changes if a side is preferred.
func (r *Result) AddLifted(object string, holds []impact.Hold) {
	var found []wire.Divergence
	for _, h := range slices.Backward(holds) { // The latest decision stands for the earlier decisions with the same effect.
		if !slices.ContainsFunc(found, func(d wire.Divergence) bool { return d.Cluster == h.Describe() }) {
			found = append(found, wire.Divergence{
				Object: object, Part: "the effect on users", Cluster: h.Describe(), File: h.DescribeReturn(), Author: h.Author, Reason: h.Reason, At: h.At.UTC(),
			})
		}
	}
	switch r.FindPreference(object) {
	case PreferFile:
		r.Replaced[object] = append(r.Replaced[object], found...)
	case PreferCluster:
		r.Kept = append(r.Kept, found...)
		r.leftOut = append(r.leftOut, object)
	default:
		r.Conflicts = append(r.Conflicts, found...)
	}
}

// KeepValues returns step without its changes of the parts that decide which values users get, and false if no other change remains.
func KeepValues(step applyplan.Step, c applyplan.Cluster) (_ applyplan.Step, remains bool) {
	var old any
	switch next := step.Write.(type) {
	case experiment.FlagDefinition:
		f := findItem(c.Flags, func(f experiment.FlagStatus) bool { return f.Key == step.Key }).FlagDefinition
		old, step.Write = f, keepRules(f, next)
	case experiment.Segment:
		g := findItem(c.Segments, func(g experiment.Segment) bool { return g.Key == step.Key })
		next.Rule = g.Rule
		old, step.Write = g, next
	case experiment.Domain:
		d := findItem(c.Domains, func(d experiment.Domain) bool { return d.Key == step.Key })
		next.Slots, next.Holdout, next.Withhold, next.Values = d.Slots, d.Holdout, d.Withhold, d.Values
		old, step.Write = d, next
	case experiment.Definition:
		e := findItem(c.Experiments, func(e experiment.Experiment) bool { return e.Key == step.Key }).Definition
		next.Treatments, next.Eligible, next.Requires, next.Bucketing = e.Treatments, e.Eligible, e.Requires, e.Bucketing
		next.Slots, next.Ramp, next.Start, next.End = e.Slots, e.Ramp, e.Start, e.End
		old, step.Write = e, next
	}
	if old == nil || step.Version == 0 {
		return step, false
	}
	step.Changes = applyplan.Differences(old, step.Write)
	return step, len(step.Changes) > 0
}

func findItem[T any](items []T, matches func(T) bool) (item T) {
	if i := slices.IndexFunc(items, matches); i >= 0 {
		item = items[i]
	}
	return item
}

// keepRules returns merged with the default and the rules of cluster. The positions that merged adds stay, because their experiments
// would otherwise precede all exclusions.
func keepRules(cluster, merged experiment.FlagDefinition) experiment.FlagDefinition {
	var added []string
	for _, r := range merged.Rules {
		if r.IsExperiment() && !slices.ContainsFunc(cluster.Rules, func(other experiment.FlagRule) bool { return other.Experiment == r.Experiment }) {
			added = append(added, r.Experiment)
		}
	}
	kept, _ := cluster.KeepPositions(merged, added)
	merged.Default, merged.Rules = cluster.Default, kept.Rules
	return merged
}
