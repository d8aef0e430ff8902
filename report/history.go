package report

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/results"
)

// History returns the cumulative results of a run at the end of each day. It shares the concurrency limit and the
// errors of ReportWith.
func (r *Reporter) History(ctx context.Context, key string, q content.HistoryQuery) (content.History, error) {
	out, origin, err := get[content.History](ctx, r, request{Experiment: key, History: &q}, results.Wait{Recompute: q.Settings.Afresh})
	out.NewerDataAt = origin.NewerDataAt
	if err != nil {
		return out, err
	}
	return out, r.addReportFindings(ctx, q, &out)
}

// addReportFindings adds the warnings and the interim analyses of the report on the same data. They are never stored with the history.
func (r *Reporter) addReportFindings(ctx context.Context, q content.HistoryQuery, out *content.History) error {
	s := canonicalHistorySettings(q.Settings, out.Run)
	full, err := r.getWarnedReport(ctx, out.Experiment, s, results.Wait{Recompute: q.Settings.Afresh})
	if err != nil {
		return err
	}
	repeated := slices.DeleteFunc(slices.Clone(full.Warnings), func(w string) bool { return slices.Contains(out.Warnings, w) })
	out.Warnings, out.Analyses = slices.Concat(out.Warnings, repeated), full.AnalysisSummaries(q.Metrics...)
	for _, edit := range full.Edits {
		edit.Author = "" // A share link shows the history to outsiders.
		out.Warnings = append(out.Warnings, edit.Warning())
	}
	return nil
}

// canonicalHistorySettings is canonicalSettings without the settings that a history ignores.
func canonicalHistorySettings(s Settings, run int) Settings {
	s.By, s.Days, s.Baseline, s.DateRange = "", 0, "", content.DateRange{}
	return canonicalSettings(s, run)
}

func (r *Reporter) planHistory(ctx context.Context, key string, q content.HistoryQuery) (plan, error) {
	e, err := r.loadRun(ctx, key, q.Settings.Run)
	if err != nil {
		return plan{}, err
	}
	c, err := newCalendar(content.SeriesQuery{TimeZone: q.TimeZone})
	if err != nil {
		return plan{}, err
	}
	metrics, err := chooseMetrics(e, q.Metrics)
	if err != nil {
		return plan{}, err
	}
	isFrozen, err := r.isFrozen(ctx, e)
	if err != nil {
		return plan{}, err
	}
	q.Settings = canonicalHistorySettings(q.Settings, e.Run.No)
	return plan{
		request: request{Experiment: key, History: &q}, definitions: []any{e, isFrozen}, run: e.Run.ID, queries: len(metrics),
		inputs: listInputs(*e.Run, q.Settings),
		compute: func(ctx context.Context, rd *reading) (_ any, units int64, err error) {
			out, err := rd.buildHistory(ctx, e, q, metrics, c)
			for _, day := range out.Days {
				for _, t := range day.Treatments {
					units += t.New
				}
			}
			return out, units, err
		},
	}, nil
}

func (r *reading) buildHistory(ctx context.Context, e experiment.Experiment, q content.HistoryQuery, metrics []experiment.Metric, c calendar) (content.History, error) {
	versions, err := r.readVersions(ctx, e)
	if err != nil {
		return content.History{}, err
	}
	e = withSettingsOfRun(e, versions)
	out := content.History{
		Experiment: e.Key, Run: e.Run.No, StartedAt: e.Run.StartedAt.UTC(), AsOf: q.Settings.AsOf,
		TimeZone: c.zone.String(), Alpha: e.Alpha(), FixedHorizon: e.FixedHorizon, PlannedUnits: e.PlannedUnits,
	}
	if !e.Run.StoppedAt.IsZero() {
		out.StoppedAt = &e.Run.StoppedAt
	}
	err = r.read(ctx, func(ctx context.Context, v eventsql.View) error {
		covered, err := readCoverage(ctx, v, e)
		if err != nil {
			return err
		}
		if e, err = withoutLaterTreatments(ctx, v, e, versions); err != nil {
			return err
		}
		s, history := eventsql.NewScope(v, *e.Run, q.Settings, r.now), analysis.History{Metrics: metrics}
		if history.Missing, err = covered.gaps.FindMissing(ctx, s, e, q.Settings); err != nil {
			return err
		}
		if err := covered.final.RefuseRawRequest(history.Missing, "experiment", "has a report, but no daily history"); err != nil {
			return err
		}
		// A final result may have used months that the raw events lack.
		missingHistory, err := covered.findMissingHistory(ctx, reportRequest{e: e, events: s})
		if err != nil {
			return err
		}
		out.GeneratedAt, out.Warnings = r.now.UTC(), Report{Missing: history.Missing, MissingHistory: missingHistory}.RemovedEventWarnings()
		return fillHistory(ctx, s, e, history, c, &out)
	})
	if err != nil {
		return content.History{}, fmt.Errorf("compute the daily history of experiment %q: %w", e.Key, err)
	}
	return out, nil
}

// fillHistory fills out with the cumulative results for each day, from the first exposure to the end of the data in s (s.Horizon).
func fillHistory(ctx context.Context, s eventsql.Scope, e experiment.Experiment, history analysis.History, c calendar, out *content.History) error {
	first, err := s.FirstExposure(ctx)
	if err != nil {
		return err
	}
	days, err := c.days(first, s.Horizon)
	if err != nil {
		return err
	}
	days = days[:len(days)-1] // drop the day after the end
	weights, err := s.Weights(ctx, e.ID)
	if err != nil {
		return err
	}
	s = s.Stratified(analysis.StrataOf(e, weights))
	history.Design, history.Source = analysis.NewDesign(e, weights), s
	return history.Fill(ctx, days, c.midnights(days), out)
}

// chooseMetrics returns the metrics with the given keys, or all metrics if keys is empty. Goals come first, then
// guardrails.
func chooseMetrics(e experiment.Experiment, keys []string) ([]experiment.Metric, error) {
	metrics := slices.Clone(analysis.MetricsOf(e))
	role := func(m experiment.Metric) int {
		switch {
		case m.IsGoal():
			return 0
		case m.Guardrail:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(metrics, func(a, b experiment.Metric) int { return cmp.Compare(role(a), role(b)) })
	names := make([]string, len(metrics))
	for i, m := range metrics {
		names[i] = m.Key
	}
	for _, key := range keys {
		if !slices.Contains(names, key) {
			return nil, analysis.Invalid("metric", "unknown metric %q: the experiment's metrics are %s", key, strings.Join(names, ", "))
		}
	}
	if len(keys) == 0 {
		return metrics, nil
	}
	return slices.DeleteFunc(metrics, func(m experiment.Metric) bool { return !slices.Contains(keys, m.Key) }), nil
}
