package analysis

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// InterimAnalysis is an interim analysis of a planned run, which is a run with a group sequential test. The analysis fixes its
// units when the run reaches another quarter of its planned size, waits for the outcomes of those units during the
// follow-up period, and is then evaluated once.
//
// Its JSON form is stored. A legacy analysis is one that a release without follow-up periods has evaluated.
type InterimAnalysis struct {
	No     int             `json:"no"` // the number of the analysis, from 1
	At     time.Time       `json:"at"` // the analysis includes the units that were exposed by this time
	Counts []Count         `json:"counts"`
	Goals  map[string]Goal `json:"goals"` // by metric key; nil until the analysis has been evaluated

	// Until is the end of the follow-up period. It is zero in a legacy analysis, whose events end at At.
	Until time.Time `json:"until,omitzero"`
	// Final is set once late data no longer change the analysis. Until then, its data may be incomplete.
	Final bool `json:"final,omitempty"`
	// Retraction is the number of the run's latest voided event or changed exclusion that the analysis accounts for.
	Retraction int64 `json:"retraction,omitempty"`
	// The first and the latest time at which the analysis was evaluated.
	FirstEvaluated time.Time `json:"first_evaluated,omitzero"`
	LastEvaluated  time.Time `json:"last_evaluated,omitzero"`
}

// IsPending reports whether the analysis has not been evaluated yet.
func (l InterimAnalysis) IsPending() bool { return l.Goals == nil }

func (l InterimAnalysis) isLegacy() bool { return l.Until.IsZero() }

// eventsEnd returns the time of the latest events that the analysis includes.
func (l InterimAnalysis) eventsEnd() time.Time {
	if l.isLegacy() {
		return l.At
	}
	return l.Until
}

// Interim holds the known interim analyses of a planned run.
type Interim struct {
	Analyses []InterimAnalysis // ordered by number; analyses that have not been evaluated yet come last

	// Upgraded is when the run was upgraded from a release without follow-up periods, or zero.
	Upgraded time.Time
	// Stop holds the goals at the stop, for a run whose events have been archived.
	Stop *InterimAnalysis
}

// Final returns the analyses that late data no longer change.
func (in Interim) Final() []InterimAnalysis {
	return slices.DeleteFunc(slices.Clone(in.Analyses), func(l InterimAnalysis) bool { return !l.Final })
}

// Milestone is a time at which a run reached the sample size of an interim analysis.
type Milestone struct {
	At           time.Time // not before the start of the run
	LastExposure time.Time // earlier than At if the units were imported from before the start
	Units        int64     // the number of units that were exposed by At
}

// InterimSource provides the data for the interim analyses of a planned run.
type InterimSource interface {
	// Milestones returns when the run reached each of the sizes. Sizes that were reached at the same time share one element.
	Milestones(ctx context.Context, sizes []int64) ([]Milestone, error)
	// Through returns a Source with the units that were exposed by exposedUntil, and their events up to eventsUntil.
	Through(exposedUntil, eventsUntil time.Time) Source
	// ReceivedSince reports whether any of the data that Through returns was received after since.
	ReceivedSince(ctx context.Context, exposedUntil, eventsUntil, since time.Time) (bool, error)
}

// LastAnalysisReached returns the number of the last interim analysis whose sample size the counted units have reached. It returns 0
// if they have reached none, or if e has no planned size.
func LastAnalysisReached(e experiment.Experiment, counts []Count) int {
	no, exposed := 0, CountExposed(counts)
	for e.PlannedUnits > 0 && no < PlannedAnalyses && exposed >= UnitsAt(e, no+1) {
		no++
	}
	return no
}

// UnitsAt returns the number of units at which e has the given interim analysis.
func UnitsAt(e experiment.Experiment, analysis int) int64 {
	return (e.PlannedUnits*int64(analysis) + PlannedAnalyses - 1) / PlannedAnalyses
}

// FollowUp returns how long each interim analysis of e waits for outcomes: as long as the slowest goal needs.
func FollowUp(e experiment.Experiment) (longest time.Duration) {
	for _, m := range GoalsOf(e) {
		followUp, window := WaitsOf(e, m)
		longest = max(longest, followUp+window)
	}
	return longest
}

// WaitsOf returns the periods for which an interim analysis waits for the goal m. Only a funnel with a window has both: the follow-up
// period for the first step, and then the window.
func WaitsOf(e experiment.Experiment, m experiment.Metric) (followUp, window time.Duration) {
	if m.Window == nil || m.Kind.Traits().Steps {
		followUp = e.FollowUp()
	}
	if m.Window != nil {
		window = Hours(m.Window.ToHours)
	}
	return followUp, window
}

// GoalsOf returns the goal metrics of e.
func GoalsOf(e experiment.Experiment) []experiment.Metric {
	return slices.DeleteFunc(slices.Clone(MetricsOf(e)), func(m experiment.Metric) bool { return !m.IsGoal() })
}

// ComputeInterimAnalyses returns the final analyses of known, followed by the analyses whose sample size the run has reached since. It
// evaluates the analyses whose follow-up period has ended by now. If the run stops during the follow-up period of an
// analysis, that analysis is never evaluated.
func ComputeInterimAnalyses(ctx context.Context, s InterimSource, e experiment.Experiment, known Interim, now time.Time) (Interim, error) {
	out := Interim{Analyses: known.Final(), Upgraded: known.Upgraded}
	var sizes []int64
	for no := lastAnalysisNumber(out.Analyses) + 1; e.PlannedUnits > 0 && no <= PlannedAnalyses; no++ {
		sizes = append(sizes, UnitsAt(e, no))
	}
	if sizes == nil {
		return out, nil
	}
	milestones, err := s.Milestones(ctx, sizes)
	if err != nil {
		return out, err
	}
	for _, milestone := range milestones {
		analysis, err := evaluateMilestone(ctx, s, e, milestone, known.Upgraded, now)
		if err != nil {
			return out, err
		}
		if i := slices.IndexFunc(known.Analyses, func(l InterimAnalysis) bool { return l.No == analysis.No && !l.IsPending() }); i >= 0 {
			analysis.FirstEvaluated = known.Analyses[i].FirstEvaluated
		}
		out.Analyses = appendAnalysis(out.Analyses, analysis)
	}
	return out, nil
}

// appendAnalysis adds the next interim analysis. A final analysis also makes the earlier analyses final, because its
// boundaries depend on them.
func appendAnalysis(analyses []InterimAnalysis, next InterimAnalysis) []InterimAnalysis {
	if !next.IsPending() { // a legacy analysis has no follow-up period, and replaces earlier analyses that are still waiting
		analyses = slices.DeleteFunc(analyses, InterimAnalysis.IsPending)
	}
	for i := range analyses {
		analyses[i].Final = analyses[i].Final || next.Final
	}
	return append(analyses, next)
}

func lastAnalysisNumber(analyses []InterimAnalysis) int {
	if len(analyses) == 0 {
		return 0
	}
	return analyses[len(analyses)-1].No
}

// evaluateMilestone returns the interim analysis for a sample size that the run has reached. The analysis is evaluated
// only if its follow-up period has ended. A milestone from before an upgrade is first evaluated as the earlier release
// did, to keep a significant result that the release reported. upgraded is the time of that upgrade; see Interim.Upgraded.
func evaluateMilestone(ctx context.Context, s InterimSource, e experiment.Experiment, milestone Milestone, upgraded, now time.Time) (InterimAnalysis, error) {
	analysis := InterimAnalysis{No: LastAnalysisReached(e, []Count{{Exposed: milestone.Units}}), At: milestone.At.UTC()}
	if !milestone.At.After(upgraded) {
		legacy, err := evaluateInterimAnalysis(ctx, s, e, analysis, now)
		if err != nil {
			return analysis, err
		}
		if decided, err := HasVerdict(ctx, s.Through(analysis.At, analysis.At), e, legacy); err != nil || decided {
			return legacy, err
		}
	}
	if analysis.Until = milestone.LastExposure.Add(FollowUp(e)).UTC(); analysis.Until.Before(analysis.At) {
		analysis.Until = analysis.At
	}
	if stop := e.Run.StoppedAt; analysis.Until.After(now) || !stop.IsZero() && analysis.Until.After(stop) {
		analysis.Counts = []Count{{Exposed: milestone.Units}}
		return analysis, nil
	}
	return evaluateInterimAnalysis(ctx, s, e, analysis, now)
}

// quietPeriod is how long late data must have stopped arriving before an interim analysis is final.
const quietPeriod = time.Hour

// evaluateInterimAnalysis reads the goals of an analysis. The analysis is final unless its data seem incomplete: a goal
// has no events at all, or an import is delivering late data. A partial import could give a false result.
func evaluateInterimAnalysis(ctx context.Context, s InterimSource, e experiment.Experiment, analysis InterimAnalysis, now time.Time) (_ InterimAnalysis, err error) {
	end := analysis.eventsEnd()
	if analysis.Counts, analysis.Goals, err = ReadGoals(ctx, s.Through(analysis.At, end), e); err != nil {
		return analysis, fmt.Errorf("interim analysis %d: %w", analysis.No, err)
	}
	analysis.FirstEvaluated, analysis.LastEvaluated = now.UTC(), now.UTC()
	for _, goal := range analysis.Goals {
		if !slices.ContainsFunc(goal.Rows, func(r SumsRow) bool { return r.Counted > 0 }) {
			return analysis, nil
		}
	}
	since := end.Add(content.DefaultTolerance)
	if end.Equal(e.Run.StartedAt) { // All units were imported from before the start, so no live event can still be on its way.
		since = end
	}
	if recent := now.Add(-quietPeriod); recent.After(since) {
		since = recent
	}
	arriving, err := s.ReceivedSince(ctx, analysis.At, end, since)
	analysis.Final = !arriving
	return analysis, err
}

// ReadGoals reads the counts and the aggregates of all goals of e, in the form that an interim analysis stores.
func ReadGoals(ctx context.Context, s Source, e experiment.Experiment) ([]Count, map[string]Goal, error) {
	return Record(ctx, s, e, GoalsOf(e))
}

// Record reads the counts and the aggregates of the given metrics of e. The result of Recording.Source provides them again.
func Record(ctx context.Context, s Source, e experiment.Experiment, metrics []experiment.Metric) ([]Count, map[string]Goal, error) {
	counts, err := s.Counts(ctx)
	if err != nil {
		return nil, nil, err
	}
	goals, d := map[string]Goal{}, NewDesign(e, nil)
	for _, m := range metrics {
		recorder := recordingSource{s, &Goal{Quantiles: map[int16]CellQuantile{}, MoneyQuantiles: map[string]map[int16]CellQuantile{}}}
		recorder.goal.LimitsStrata = !weighsByExposure(s, m)
		if _, err := d.Measure(ctx, recorder, m, d.arms(s.Strata(), counts)); err != nil {
			return nil, nil, fmt.Errorf("metric %q: %w", m.Key, err)
		}
		goals[m.Key] = *recorder.goal
	}
	return counts, goals, nil
}

// HasVerdict reports whether any treatment differs significantly from the control on the first goal in a legacy
// analysis, which a release without follow-up periods stored.
func HasVerdict(ctx context.Context, s Source, e experiment.Experiment, legacy InterimAnalysis) (bool, error) {
	d := NewDesign(e, nil)
	goals, err := d.replay(ctx, s, legacy)
	if err != nil || len(goals) == 0 {
		return false, err
	}
	if err := d.evaluateStage(goals, nil, stage{number: legacy.No, legacy: true}); err != nil {
		return false, err
	}
	return slices.ContainsFunc(goals[0].Comparisons(), func(c *content.Comparison) bool { return goals[0].Direction(*c, e.Alpha()) != 0 }), nil
}
