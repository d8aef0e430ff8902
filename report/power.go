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
	var known power.Precedent
	if q.Experiment != "" {
		var err error
		if known, err = r.loadPrecedent(ctx, q); err != nil {
			return content.Power{}, err
		}
	}
	return known.Answer(q)
}

func (r *Reporter) loadPrecedent(ctx context.Context, q content.PowerQuery) (power.Precedent, error) {
	e, err := r.o.Experiments.Experiment(ctx, q.Experiment)
	if errors.Is(err, experiment.ErrNotFound) {
		return power.Precedent{}, unknownExperimentError(q.Experiment)
	}
	if err != nil {
		return power.Precedent{}, err
	}
	if e.Run == nil {
		return power.Precedent{}, &experiment.InvalidError{Field: "experiment", Reason: "has not run yet: name one that has, or say units_per_day and rate"}
	}
	m, err := power.ChooseMetric(e, q)
	if err != nil {
		return power.Precedent{}, err
	}
	out := power.Precedent{Experiment: e}
	versions := []experiment.Version{{Experiment: e}}
	if r.o.Past != nil {
		versions, err = r.o.Past.Versions(ctx, e.Key)
	}
	if err == nil {
		out.Enrolled(versions, r.o.Now())
		err = r.read(ctx, func(ctx context.Context, v eventsql.View) error { return r.measurePrecedent(ctx, v, q, m, &out) })
	}
	if err != nil {
		return out, fmt.Errorf("plan after experiment %q: %w", q.Experiment, err)
	}
	return out, nil
}

// measurePrecedent reads from the past experiment the traffic and the baseline that q omits. It is safe to retry.
func (r *Reporter) measurePrecedent(ctx context.Context, v eventsql.View, q content.PowerQuery, m *experiment.Metric, out *power.Precedent) (err error) {
	s := eventsql.NewScope(v, *out.Run, Settings{}, r.o.Now())
	if q.UnitsPerDay == 0 {
		out.Came, err = s.Newcomers(ctx)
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
		return out.Learn(ctx, s, analysis.MetricsOf(out.Experiment), *m, q)
	}
	return out.Learn(ctx, sums, sums.Metrics(), *m, q)
}
