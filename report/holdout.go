package report

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

// Domains knows the shares of the traffic. Domains returns all of them.
type Domains interface {
	Domains(ctx context.Context) ([]experiment.Domain, error)
}

// Holdout compares the units that a domain holds out with all others that are in it, whether or not
// an experiment had them: who was seen in the time range counts from then on. It returns
// the errors of ReportWith.
func (r *Reporter) Holdout(ctx context.Context, q content.HoldoutQuery) (Report, error) {
	if r.o.Domains == nil {
		return Report{}, experiment.ErrNotFound
	}
	all, err := r.o.Domains.Domains(ctx)
	if err != nil {
		return Report{}, err
	}
	way, err := wayTo(q.Domain, all)
	if err != nil {
		return Report{}, err
	}
	d, now := way[0], r.o.Now().UTC()
	span, err := newSpan(q, d.UpdatedAt, now)
	if err != nil {
		return Report{}, err
	}
	// The two sides are as the treatments of an experiment that runs in that time.
	e := experiment.Experiment{State: experiment.StateRunning, Run: &experiment.Run{StartedAt: span.From}}
	e.Treatments = []experiment.Treatment{
		{No: eventsql.HeldOut, Key: "holdout", Control: true, Weight: d.Holdout},
		{No: eventsql.Treated, Key: "experiments", Weight: experiment.SlotCount - d.Holdout},
	}
	if e.Metrics, err = r.metricsFor(ctx, &q); err != nil {
		return Report{}, err
	}
	out := Report{
		Domain: d.Key, Version: d.Version, StartedAt: span.From, GeneratedAt: now, Watermark: now, Alpha: analysis.Alpha,
	}
	if !span.To.After(now) {
		e.State, e.Run.StoppedAt, out.StoppedAt = experiment.StateStopped, span.To, &span.To
	}
	out.State = e.State
	edit := Edit{Version: d.Version, At: d.UpdatedAt, Field: "the domain"}
	if d.UpdatedAt.After(span.From) {
		edit.Why = "other units may have been held out before: begin with the day after"
		out.Edits = append(out.Edits, edit)
	}
	var had int64
	err = r.read(ctx, func(ctx context.Context, v eventsql.View) (err error) {
		s := eventsql.NewScope(v, *e.Run, Settings{Tolerance: new(time.Duration(0))}, now).OfDomain(way, cmp.Or(q.UnitType, "user"), span)
		if err := fillHoldout(ctx, e, s, &out); err != nil {
			return err
		}
		had, err = s.Enrolled(ctx, within(d.Key, all))
		return err
	})
	if err != nil {
		return Report{}, fmt.Errorf("report on the holdout of domain %q: %w", d.Key, err)
	}
	if had > 0 {
		edit.Why = fmt.Sprintf("%d of the units held out had come into an experiment before, which makes the difference look smaller", had)
		out.Edits = append(out.Edits, edit)
	}
	return out, nil
}

// within returns the keys of a domain and of those in it.
func within(key string, all []experiment.Domain) []string {
	keys := []string{key}
	for _, d := range all {
		if d.Parent == key {
			keys = append(keys, within(d.Key, all)...)
		}
	}
	return keys
}

// wayTo returns a domain that holds somebody out, and those that it is part of.
func wayTo(key string, all []experiment.Domain) ([]experiment.Domain, error) {
	var way []experiment.Domain
	for at := key; at != ""; {
		i := slices.IndexFunc(all, func(d experiment.Domain) bool { return d.Key == at })
		if i < 0 {
			break
		}
		way = append(way, all[i])
		at = all[i].Parent
	}
	switch {
	case len(way) == 0 && key != experiment.EveryoneDomain:
		return nil, experiment.ErrNotFound
	case len(way) == 0 || way[0].Holdout == 0:
		return nil, analysis.Invalid("domain", "%s holds nobody out: set its holdout, and come back when people had time to differ", key)
	case way[0].Holdout == experiment.SlotCount:
		return nil, analysis.Invalid("domain", "%s holds everybody out, which leaves nobody to compare with", key)
	}
	return way, nil
}

func newSpan(q content.HoldoutQuery, changed, now time.Time) (eventsql.Span, error) {
	c, err := newCalendar(content.SeriesQuery{TimeZone: q.TimeZone, From: q.From, To: q.To})
	if err != nil {
		return eventsql.Span{}, err
	}
	out := eventsql.Span{From: changed, To: now.Add(time.Nanosecond)}
	if !c.from.IsZero() {
		out.From = midnight(c.from, c.zone).UTC()
	}
	if !c.to.IsZero() {
		out.To = midnight(c.to, c.zone).UTC()
	}
	if !out.From.Before(out.To) || !out.From.Before(now) {
		return out, analysis.Invalid("from", "%s is not before the end, %s", out.From.Format(time.RFC3339), out.To.Format(time.RFC3339))
	}
	return out, nil
}

// layers is an Experiments that also knows which units they divide.
type layers interface {
	Layer(ctx context.Context, key string) (experiment.Layer, error)
}

// metricsFor returns those of the experiment that q names, and has q ask for its type of unit unless
// it names one. What units did before the time range is no baseline: they were held out, or not, then too.
func (r *Reporter) metricsFor(ctx context.Context, q *content.HoldoutQuery) ([]experiment.Metric, error) {
	if q.Experiment == "" {
		return analysis.MetricsOf(experiment.Experiment{}), nil
	}
	e, err := r.o.Experiments.Experiment(ctx, q.Experiment)
	if errors.Is(err, experiment.ErrNotFound) {
		return nil, noExperiment(q.Experiment)
	}
	if known, ok := r.o.Experiments.(layers); ok && err == nil && q.UnitType == "" {
		var layer experiment.Layer
		layer, err = known.Layer(ctx, e.Layer)
		q.UnitType = layer.UnitType
	}
	metrics := slices.Clone(analysis.MetricsOf(e))
	for i := range metrics {
		metrics[i].BaselineDays = 0
	}
	return metrics, err
}

func fillHoldout(ctx context.Context, e experiment.Experiment, s eventsql.Scope, out *Report) error {
	gone, err := s.MovedMonths(ctx, out.StartedAt, s.Horizon)
	if err == nil && gone != "" {
		err = analysis.Invalid("from", "events of %s were moved out of the database: begin later, or bring them back", gone)
	}
	if err != nil {
		return err
	}
	var weights []analysis.Weight
	for _, t := range e.Treatments {
		weights = append(weights, analysis.Weight{Treatment: t.No, Weight: int64(t.Weight)})
	}
	design := analysis.NewDesign(e, weights)
	if err := design.Fill(ctx, s, nil, Settings{}, out); err != nil {
		return err
	}
	return design.Judge(out, nil)
}
