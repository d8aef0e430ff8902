package report

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

// targetHistory is an optional interface of Past, the version history. TargetEdits returns the versions of domains and audience segments
// that bias the current run of an experiment, oldest first, each with only the biasing changes.
type targetHistory interface {
	TargetEdits(ctx context.Context, e experiment.Experiment) ([]experiment.TargetVersion, error)
}

// targetEdits returns the biasing changes to the domains and audience segments that e uses. Repeated changes to one
// field, such as a list that is replaced every night, are merged into one edit.
func targetEdits(ctx context.Context, past Past, e experiment.Experiment) ([]Edit, error) {
	history, ok := past.(targetHistory)
	if !ok {
		return nil, nil
	}
	versions, err := history.TargetEdits(ctx, e)
	if err != nil {
		return nil, err
	}
	var out []Edit
	firstIndex, repeats := map[string]int{}, map[string]int{}
	for _, v := range versions {
		for _, c := range v.Changes {
			field := fmt.Sprintf("%ss.%s.%s", v.Kind, v.Key, c.Field)
			if _, ok := firstIndex[field]; ok {
				repeats[field]++
				continue
			}
			firstIndex[field] = len(out)
			out = append(out, Edit{Version: v.Version, At: v.At, Author: v.Author, Field: field, Why: c.Why})
		}
	}
	for field, count := range repeats {
		e := &out[firstIndex[field]]
		e.Why = fmt.Sprintf("%s (%s of the same kind followed)", e.Why, words.CountNoun(count, "edit"))
	}
	return out, nil
}

// readVersions returns the versions of e up to the end of its run, oldest first.
func (r *Reporter) readVersions(ctx context.Context, e experiment.Experiment) ([]experiment.Version, error) {
	if r.o.Past == nil {
		return nil, nil
	}
	versions, err := r.o.Past.Versions(ctx, e.Key)
	return slices.DeleteFunc(slices.Clone(versions), func(v experiment.Version) bool { return v.Version > e.Version }), err
}

func isOfRun(v experiment.Version, run *experiment.Run) bool {
	return v.Run != nil && v.Run.ID == run.ID
}

func listLiveVersions(run *experiment.Run, versions []experiment.Version) []experiment.Version {
	return slices.DeleteFunc(slices.Clone(versions), func(v experiment.Version) bool { return !isOfRun(v, run) || !v.State.Live() })
}

// withoutLaterTreatments returns e without the treatments that were added after the stop, unless an import has given them units of the run.
func withoutLaterTreatments(ctx context.Context, v eventsql.View, e experiment.Experiment, versions []experiment.Version) (experiment.Experiment, error) {
	live := listLiveVersions(e.Run, versions)
	if len(live) == 0 || len(live[len(live)-1].Treatments) >= len(e.Treatments) {
		return e, nil
	}
	var used int
	if err := v.Tx.QueryRow(ctx, `SELECT coalesce(max(treatment) + 1, 0) FROM assignment WHERE run_id = $1`, e.Run.ID).Scan(&used); err != nil {
		return e, fmt.Errorf("find the treatments that have units: %w", err)
	}
	control := slices.IndexFunc(e.Treatments, func(t experiment.Treatment) bool { return t.Control })
	e.Treatments = e.Treatments[:min(len(e.Treatments), max(used, control+1, len(live[len(live)-1].Treatments)))]
	return e, nil
}

// withSettingsOfRun returns e with the significance level that its run started with, and as an A/A test only if the run ended as one.
// An edit of these settings after the stop is meant for the next run.
func withSettingsOfRun(e experiment.Experiment, versions []experiment.Version) experiment.Experiment {
	if live := listLiveVersions(e.Run, versions); len(live) > 0 {
		e.SignificanceLevel, e.AA = live[0].SignificanceLevel, live[len(live)-1].AA
	}
	return e
}

// withoutLaterStop returns e with a run that still continues, if the run stopped after the time asOf. The data of an earlier time must not
// get the final test, because a reader could try times until a difference is significant.
func withoutLaterStop(e experiment.Experiment, versions []experiment.Version, asOf *time.Time) experiment.Experiment {
	if asOf == nil || !asOf.Before(e.Run.StoppedAt) {
		return e
	}
	run := *e.Run
	run.StoppedAt = time.Time{}
	e.Run, e.State = &run, experiment.StateRunning
	for _, v := range versions {
		if isOfRun(v, e.Run) && v.State.Live() && !v.UpdatedAt.After(*asOf) {
			e.State = v.State
		}
	}
	return e
}

// biasingEdits returns the changes during e's run that bias its result. versions is the result of readVersions.
func (r *Reporter) biasingEdits(ctx context.Context, e experiment.Experiment, versions []experiment.Version) ([]Edit, error) {
	var out []Edit
	for _, v := range versions {
		if !isOfRun(v, e.Run) {
			continue
		}
		for _, c := range experiment.Biased(v.Changes) {
			if !v.Run.StoppedAt.IsZero() && !c.IsOfMethod() { // after the stop, only a change of the method affects the result
				continue
			}
			out = append(out, Edit{
				Version: v.Version, At: v.UpdatedAt, Author: v.Author, Field: c.Field, Why: c.Why, Accepted: v.AcceptedBias,
			})
		}
	}
	targetChanges, err := targetEdits(ctx, r.o.Past, e)
	hasTraffic := func(v experiment.Version) bool { return len(v.Slots) > 0 }
	if len(e.Slots) == 0 && !slices.ContainsFunc(listLiveVersions(e.Run, versions), hasTraffic) { // A domain's traffic does not affect imported units.
		targetChanges = slices.DeleteFunc(targetChanges, func(c Edit) bool { return strings.HasPrefix(c.Field, string(experiment.TargetDomain)+"s.") })
	}
	return append(out, targetChanges...), err
}

// listBaselineEdits returns the changes of the first goal's baseline_days after the first exposure, which may be nil. Runs without the
// automatic adjustment have no such edits, because earlier releases let the user add CUPED at any time.
func listBaselineEdits(e experiment.Experiment, versions []experiment.Version, firstExposure *time.Time) (out []Edit) {
	if !e.Run.Method.IsAdjusted || firstExposure == nil {
		return nil
	}
	for i := 1; i < len(versions); i++ {
		v, goals := versions[i], analysis.GoalsOf(versions[i].Experiment)
		if !isOfRun(versions[i-1], e.Run) || !isOfRun(v, e.Run) || len(goals) == 0 || v.UpdatedAt.Before(*firstExposure) {
			continue
		}
		hadOtherBaseline := func(m experiment.Metric) bool {
			return m.Key == goals[0].Key && m.BaselineDays != goals[0].BaselineDays
		}
		if v.State.Live() && slices.ContainsFunc(versions[i-1].Metrics, hadOtherBaseline) {
			out = append(out, Edit{
				Version: v.Version, At: v.UpdatedAt, Author: v.Author, Field: "baseline_days of " + goals[0].Key,
				Why: "a method that is chosen after seeing results does not limit false positives",
			})
		}
	}
	return out
}

// findGoalChange compares the first goal of e with the first goal at the first exposure, which may be nil. The result is nil if both
// measure the same, or if the experiment had no metrics then. A change after the stop is covered by the recorded verdict.
func findGoalChange(e experiment.Experiment, versions []experiment.Version, firstExposure *time.Time) (change *content.GoalChange) {
	if firstExposure == nil {
		return nil
	}
	var original, previous *experiment.Metric
	for _, v := range listLiveVersions(e.Run, versions) {
		goals := analysis.GoalsOf(v.Experiment)
		if len(v.Metrics) == 0 || len(goals) == 0 {
			continue
		}
		switch {
		case original == nil || v.UpdatedAt.Before(*firstExposure):
			original = &goals[0]
		case isSameGoal(*original, goals[0]):
			change = nil
		case !isSameGoal(*previous, goals[0]):
			change = &content.GoalChange{Earlier: original.Key, At: v.UpdatedAt.UTC()}
		}
		previous = &goals[0]
	}
	return change
}

// isSameGoal ignores the keys, and the baselines, which listBaselineEdits covers.
func isSameGoal(a, b experiment.Metric) bool {
	a.Key, a.BaselineDays = b.Key, b.BaselineDays
	return a.Measures(b)
}

// unstratifiedEdits returns the first change of the weights as a biasing edit. It is used for a final result
// that an earlier release computed without strata (periods of constant weights).
func unstratifiedEdits(strata analysis.Strata, weights []analysis.Weight) []Edit {
	for _, w := range weights {
		if len(strata) > 0 && w.Version == strata[0] {
			return []Edit{{
				Version: w.Version, At: w.At, Field: "the traffic split",
				Why: "the final results of an earlier release mix the units from before and after the change, " +
					"so a difference between those periods can look like a treatment effect",
			}}
		}
	}
	return nil
}
