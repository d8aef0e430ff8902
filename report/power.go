package report

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/power"
	"github.com/xpd-platform/xpd/report/internal/results"
)

// Power runs a power analysis: it returns the duration needed to detect a lift, or the minimum detectable lift. Reading
// the data of a past experiment shares the concurrency limit and the errors of ReportWith. An *experiment.InvalidError
// explains missing or impossible input.
func (r *Reporter) Power(ctx context.Context, q content.PowerQuery) (content.Power, error) {
	if err := power.Check(q); err != nil {
		return content.Power{}, err
	}
	if q.Experiment == "" {
		return new(power.PastExperiment).Analyze(q)
	}
	out, origin, err := get[content.Power](ctx, r, request{Power: &q}, results.Wait{})
	if origin.IsStored {
		out.Notes = append(out.Notes, content.DescribePowerAge(out.Watermark, origin.NewerDataAt))
	}
	return out, err
}

func (r *Reporter) planPower(ctx context.Context, q content.PowerQuery) (plan, error) {
	e, err := r.o.Experiments.Experiment(ctx, q.Experiment)
	if errors.Is(err, experiment.ErrNotFound) {
		return plan{}, unknownExperimentError(q.Experiment)
	}
	if err != nil {
		return plan{}, err
	}
	if e.Run == nil {
		return plan{}, analysis.Invalid("experiment", "%q has not run yet: choose an experiment that has run, or set units_per_day and rate", e.Key)
	}
	m, err := power.ChooseMetric(e, q)
	if err != nil {
		return plan{}, err
	}
	compute := func(ctx context.Context, rd *reading) (any, int64, error) {
		past, err := rd.loadPastExperiment(ctx, e, q, m)
		if err != nil {
			return nil, 0, err
		}
		out, err := past.Analyze(q)
		out.Watermark, out.Notes = rd.now.UTC(), append(out.Notes, past.Warnings...)
		return out, past.Units(), err
	}
	return plan{request: request{Power: &q}, definitions: e, run: e.Run.ID, inputs: listInputs(*e.Run, Settings{}), queries: 2, compute: compute}, nil
}

// loadPastExperiment reads the past experiment e, which supplies the values that q omits.
func (r *reading) loadPastExperiment(ctx context.Context, e experiment.Experiment, q content.PowerQuery, m *experiment.Metric) (out power.PastExperiment, err error) {
	out.Experiment = e
	versions := []experiment.Version{{Experiment: e}}
	if r.o.Past != nil {
		versions, err = r.o.Past.Versions(ctx, e.Key)
	}
	if err == nil {
		out.RecordEnrollment(versions, r.o.Now())
		err = r.read(ctx, func(ctx context.Context, v eventsql.View) error { return r.measurePastRun(ctx, v, q, m, &out) })
	}
	if err != nil {
		return out, fmt.Errorf("read experiment %q for the power analysis: %w", q.Experiment, err)
	}
	return out, nil
}

// measurePastRun reads from the past experiment the traffic and the baseline (the metric's rate, or its mean and
// standard deviation) that q omits. m is nil if q needs no baseline. It is safe to retry.
func (r *Reporter) measurePastRun(ctx context.Context, v eventsql.View, q content.PowerQuery, m *experiment.Metric, out *power.PastExperiment) (err error) {
	run := *out.Run
	run.Method.IsAdjusted = !out.SkipVarianceReduction // The plan is for a new run, even if an earlier release started the past run.
	s := eventsql.NewScope(v, run, Settings{}, r.o.Now())
	if out.Horizon = s.Horizon; q.UnitsPerDay == 0 || m != nil {
		out.HourlyNewUnits, err = s.Newcomers(ctx)
	}
	if err != nil || m == nil {
		return err
	}
	weights, err := v.Weights(ctx, out.ID)
	if err != nil {
		return err
	}
	s = s.Stratified(analysis.StrataOf(out.Experiment, weights))
	c, err := readCoverage(ctx, v, out.Experiment)
	if err != nil {
		return err
	}
	var lacks *content.MissingEvents
	source, metrics := analysis.Source(s), analysis.MetricsOf(out.Experiment)
	if c.final != nil {
		source, metrics, lacks = c.final.Source(), c.final.NamedMetrics(out.Experiment), c.final.Missing
	} else if lacks, err = c.gaps.FindMissing(ctx, s, out.Experiment, Settings{}); err != nil {
		return err
	}
	if lacks.Affects(m.Key) {
		return analysis.Invalid("experiment", "has incomplete results: %s. Alternatively, choose another experiment", lacks.Explain())
	}
	// Another metric can supply the CUPED correlation, but not from an incomplete baseline.
	metrics = slices.DeleteFunc(slices.Clone(metrics), func(other experiment.Metric) bool { return lacks.Affects(other.Key) })
	if err := out.MeasureMetric(ctx, source, metrics, *m, q); err != nil || c.final != nil {
		return err
	}
	if out.Warnings, err = warnOfPastOrders(ctx, s, *m); err != nil {
		return err
	}
	if err := out.MeasureDays(ctx, analysis.History{Design: analysis.NewDesign(out.Experiment, weights), Source: s}); err != nil {
		return err
	}
	return out.MeasureStops(ctx, q, func(end time.Time) analysis.Source {
		return eventsql.NewScope(v, run, Settings{DateRange: content.DateRange{To: end}}, r.o.Now()).Stratified(s.Strata())
	})
}

// warnOfPastOrders returns the warnings on the events of a past run, if m reads purchases.
func warnOfPastOrders(ctx context.Context, s eventsql.Scope, m experiment.Metric) ([]string, error) {
	if !slices.Contains(analysis.EventTypesOf(m), experiment.EventPurchase) {
		return nil, nil
	}
	first, err := s.FirstExposure(ctx)
	if err != nil {
		return nil, err
	}
	return s.WarnOfMiscounted(ctx, eventsql.Span{From: first, To: s.Horizon}, "")
}
