package report

import (
	"context"
	"errors"
	"fmt"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/aggregates"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/power"
)

// Power runs a power analysis: it returns the duration needed to detect a lift, or the minimum detectable lift. Reading
// the data of a past experiment shares the concurrency limit and the errors of ReportWith. An *experiment.InvalidError
// explains missing or impossible input.
func (r *Reporter) Power(ctx context.Context, q content.PowerQuery) (content.Power, error) {
	if err := power.Check(q); err != nil {
		return content.Power{}, err
	}
	var past power.PastExperiment
	if q.Experiment != "" {
		var err error
		if past, err = r.loadPastExperiment(ctx, q); err != nil {
			return content.Power{}, err
		}
	}
	return past.Analyze(q)
}

// loadPastExperiment reads the past experiment that q names, which supplies the values that q omits.
func (r *Reporter) loadPastExperiment(ctx context.Context, q content.PowerQuery) (power.PastExperiment, error) {
	e, err := r.o.Experiments.Experiment(ctx, q.Experiment)
	if errors.Is(err, experiment.ErrNotFound) {
		return power.PastExperiment{}, unknownExperimentError(q.Experiment)
	}
	if err != nil {
		return power.PastExperiment{}, err
	}
	if e.Run == nil {
		return power.PastExperiment{}, analysis.Invalid("experiment", "%q has not run yet: choose an experiment that has run, or set units_per_day and rate", e.Key)
	}
	m, err := power.ChooseMetric(e, q)
	if err != nil {
		return power.PastExperiment{}, err
	}
	out := power.PastExperiment{Experiment: e}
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
	s := eventsql.NewScope(v, *out.Run, Settings{}, r.o.Now())
	if q.UnitsPerDay == 0 {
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
	sums, err := aggregates.Read(ctx, v, out.Experiment, s.Strata(), Settings{})
	if err != nil {
		return err
	}
	if sums == nil {
		return out.MeasureMetric(ctx, s, analysis.MetricsOf(out.Experiment), *m, q)
	}
	return out.MeasureMetric(ctx, sums, sums.Metrics(), *m, q)
}
