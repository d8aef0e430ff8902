package analysis

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/report/content"
)

// applyPlan evaluates the goals of a planned run (a run with a group sequential test) at each of its analyses. It then
// replaces the goals in r, which d has filled with the current data, with the goals of the latest analysis.
func (d *Design) applyPlan(ctx context.Context, s Source, interim Interim, r *content.Report) error {
	if d.e.PlannedUnits == 0 {
		return nil
	}
	// In a Plan, Looks is the number of planned analyses, and Look is the number of the latest evaluated analysis.
	d.plan = &content.Plan{Units: d.e.PlannedUnits, Exposed: r.Exposed(), Looks: PlannedAnalyses, FollowUp: FollowUp(d.e).Seconds()}
	if reached := max(LastAnalysisReached(d.e, []Count{{Exposed: r.Exposed()}}), lastAnalysisNumber(interim.Analyses)); !d.isStopped() && reached < PlannedAnalyses {
		d.plan.Next = UnitsAt(d.e, reached+1)
	}
	latest, err := d.evaluateInterimAnalyses(ctx, s, interim.Analyses)
	if err != nil {
		return err
	}
	current := slices.DeleteFunc(slices.Clone(r.Metrics), func(m content.Metric) bool { return !isGoal(m) })
	if interim.Stop != nil {
		if current, err = d.replay(ctx, s, *interim.Stop); err != nil {
			return err
		}
	}
	d.keepCurrenciesOfVerdicts(current, latest)
	// For a goal without incremental aggregates, earlier releases stored only the last interim analysis.
	onlyInterim := interim.Stop == nil && latest != nil && slices.ContainsFunc(GoalsOf(d.e), s.IsMissing)
	if !onlyInterim && (d.plan.Look < PlannedAnalyses || d.hasNewData(current, latest)) {
		if latest, err = d.evaluateCurrent(current, latest, d.currentAnalysis(*r), interim.Upgraded); err != nil {
			return err
		}
	}
	replaceGoals(r.Metrics, latest)
	return nil
}

// currentAnalysis describes the data that a report has read: up to now, or up to the stop.
func (d *Design) currentAnalysis(r content.Report) content.Analysis {
	out := content.Analysis{Kind: content.AnalysisCurrent, Units: r.Exposed(), At: r.Watermark, Until: r.Watermark}
	if stop := d.e.Run.StoppedAt.UTC(); d.isStopped() {
		out.Kind, out.At, out.Until = content.AnalysisStop, stop, stop.Add(time.Duration(r.AfterStop*float64(time.Second)))
	}
	if r.AsOf != nil && r.AsOf.Before(out.Until) {
		out.Until = r.AsOf.UTC()
	}
	return out
}

// evaluateCurrent evaluates the goals on the current data, and returns the goals to show in the report. The current
// data are tested only at the stop or after the last interim analysis. Before that, a run that has exceeded its planned
// size lists the current values without a test. latest has the goals of the latest interim analysis, or is nil. entry
// describes the current data, and upgraded is Interim.Upgraded. evaluateCurrent also updates d.plan and d.analyses.
func (d *Design) evaluateCurrent(current, latest []content.Metric, entry content.Analysis, upgraded time.Time) ([]content.Metric, error) {
	plan, complete := d.plan, d.plan.Look == PlannedAnalyses
	if !d.isStopped() && !complete {
		err := d.evaluateStage(current, nil, stage{})
		if entry.Metrics = copyForAnalysisList(current); latest != nil && plan.Exposed > plan.Units {
			d.analyses = append(d.analyses, entry)
		}
		return latest, err
	}
	err := d.evaluateStage(current, latest, stage{number: PlannedAnalyses, legacy: d.isStopped() && !entry.At.After(upgraded), afterPlan: complete})
	if !complete {
		plan.Look, plan.At = PlannedAnalyses, &entry.At
	}
	for _, goal := range current {
		for _, c := range goal.Comparisons() {
			_, strict := d.tests[c].rule.(overrunRule)
			plan.Overrun = plan.Overrun || strict
		}
	}
	entry.Metrics = copyForAnalysisList(current)
	plan.Shown, plan.Analyzed, d.analyses = entry.Kind, entry.Units, append(d.analyses, entry)
	return current, err
}

// evaluateInterimAnalyses evaluates the interim analyses and records them in d. It returns the goals of the last analysis
// that no longer waits for its follow-up period.
func (d *Design) evaluateInterimAnalyses(ctx context.Context, s Source, analyses []InterimAnalysis) (latest []content.Metric, err error) {
	for _, analysis := range analyses {
		entry := content.Analysis{Kind: content.AnalysisInterim, Look: analysis.No, At: analysis.At, Until: analysis.eventsEnd(), Waiting: analysis.IsPending()}
		for _, c := range analysis.Counts {
			entry.Units += c.Exposed
		}
		if analysis.IsPending() {
			if !d.isStopped() { // otherwise the analysis at the stop replaces this interim analysis
				d.plan.Pending, d.analyses = cmp.Or(d.plan.Pending, &entry), append(d.analyses, entry)
			}
			continue
		}
		goals, err := d.replay(ctx, s, analysis)
		if err == nil {
			d.keepCurrenciesOfVerdicts(goals, latest)
			err = d.evaluateStage(goals, latest, stage{number: analysis.No, legacy: analysis.isLegacy()})
		}
		if err != nil {
			return nil, err
		}
		latest, entry.Metrics = goals, copyForAnalysisList(goals)
		d.plan.Look, d.plan.At, d.plan.Shown, d.plan.Analyzed = analysis.No, &analysis.At, entry.Kind, entry.Units
		d.analyses = append(d.analyses, entry)
	}
	return latest, nil
}

// replay recomputes the goals from the aggregates that an interim analysis stored.
func (d *Design) replay(ctx context.Context, s Source, analysis InterimAnalysis) (goals []content.Metric, err error) {
	for _, m := range GoalsOf(d.e) {
		goal, err := d.Measure(ctx, replaySource{s, analysis.Goals[m.Key]}, m, d.arms(s.Strata(), analysis.Counts))
		if err != nil {
			return nil, err
		}
		goal.LeftOut.AfterStop = 0 // events after an interim analysis are not excluded; later analyses count them
		goals = append(goals, goal)
	}
	return goals, nil
}

// hasNewData reports whether the current goals differ from the goals of an interim analysis and do not lag behind them.
// They can lag by up to an hour, because in the current data of a running experiment, metric windows end only on the hour.
func (d *Design) hasNewData(current, analyzed []content.Metric) (differs bool) {
	for i, m := range current {
		var gained int64
		for j, r := range m.Results[:min(len(m.Results), len(analyzed[i].Results))] {
			previous := analyzed[i].Results[j]
			gained += r.Units - previous.Units
			differs = differs || r.Units != previous.Units || r.Converted != previous.Converted || r.Value != previous.Value
		}
		if gained < 0 && m.LeftOut.OpenWindow > 0 && !d.isStopped() {
			return false
		}
	}
	return differs
}

// copyForAnalysisList copies goals for the list of analyses, keeping only their main currency.
func copyForAnalysisList(goals []content.Metric) []content.Metric {
	out := slices.Clone(goals)
	for i := range out {
		out[i].Results, out[i].Others = slices.Clone(out[i].Results), nil
	}
	return out
}

// replaceGoals replaces each element of metrics with the goal that has the same key, if any.
func replaceGoals(metrics, goals []content.Metric) {
	for _, goal := range goals {
		i := slices.IndexFunc(metrics, func(m content.Metric) bool { return m.Metric == goal.Metric })
		goal.LeftOut.AfterStop = metrics[i].LeftOut.AfterStop
		metrics[i] = goal
	}
}
