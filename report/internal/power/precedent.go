package power

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// Newcomers counts the units that were first exposed in one hour.
type Newcomers struct {
	Hour  time.Time
	Units int64
}

// PastExperiment holds the data of a past experiment that serve to plan a new experiment. The zero value has no data.
type PastExperiment struct {
	experiment.Experiment

	share          float64              // the largest share of its layer that the run had
	versions       []experiment.Version // of the run, in chronological order
	until          time.Time            // when the run stopped enrolling units, or the current time if it still enrolls
	pauses         []pause              // in chronological order
	HourlyNewUnits []Newcomers          // the newly exposed units of each hour, in chronological order
	Horizon        time.Time            // the end of the run's events
	exposed        int64                // number of exposed units
	metric         *content.Metric      // the requested metric
	cupedMetric    *content.Metric      // the first metric that uses CUPED, if the requested metric does not

	days  []analysis.MetricSoFar // the requested metric at the end of each day; nil unless MeasureDays has read it
	stops []stop                 // in chronological order; see MeasureStops

	Warnings []string // on the events from which the baseline was measured
}

// Units returns the number of units that were read from the run.
func (p *PastExperiment) Units() int64 {
	var units int64
	for _, hour := range p.HourlyNewUnits {
		units += hour.Units
	}
	return max(units, p.exposed)
}

// ChooseMetric returns the metric of e that q requests, by default the first goal. It returns nil if q specifies a
// rate or a mean, so that no metric is needed.
func ChooseMetric(e experiment.Experiment, q content.PowerQuery) (*experiment.Metric, error) {
	if q.Rate != nil || q.Mean != nil {
		return nil, nil //nolint:nilnil // nil means that no metric is needed
	}
	metrics := analysis.MetricsOf(e)
	i := max(0, slices.IndexFunc(metrics, experiment.Metric.IsGoal))
	if q.Metric != "" {
		i = slices.IndexFunc(metrics, func(m experiment.Metric) bool { return m.Key == q.Metric })
	}
	if i < 0 {
		var keys []string
		for _, m := range metrics {
			keys = append(keys, m.Key)
		}
		return nil, &experiment.InvalidError{Field: "metric", Reason: fmt.Sprintf("the experiment has no metric %q: choose one of %s", q.Metric, strings.Join(keys, ", "))}
	}
	if metrics[i].Kind.Traits().Quantile {
		reason := fmt.Sprintf("%s is a quantile, which power analysis does not support: choose another metric, or set mean and sd", metrics[i].Key)
		return nil, &experiment.InvalidError{Field: "metric", Reason: reason}
	}
	return &metrics[i], nil
}

// RecordEnrollment records in p the run's share of its layer, its pauses, and until when the run enrolled units.
func (p *PastExperiment) RecordEnrollment(versions []experiment.Version, now time.Time) {
	end := now
	if stopped := p.Run.StoppedAt; !stopped.IsZero() {
		end = stopped
	}
	p.until, p.pauses, p.versions = now, nil, nil
	for _, v := range versions {
		if v.Run == nil || v.Run.ID != p.Run.ID {
			continue
		}
		p.share, p.versions = max(p.share, slotShare(v.Definition, end)), append(p.versions, v)
		if v.State == experiment.StateRunning && !v.SwitchedOff {
			if p.until.Before(v.UpdatedAt) {
				p.pauses = append(p.pauses, pause{p.until, v.UpdatedAt})
			}
			p.until = now
		} else if v.UpdatedAt.Before(p.until) {
			p.until = v.UpdatedAt
		}
	}
	if p.End != nil && p.End.Before(p.until) {
		p.until = *p.End
	}
}

// MeasureMetric measures the distribution of m in the past run. metrics lists the metrics that s provides, and must include m. If m does not
// use CUPED, MeasureMetric also measures the first metric that does, to estimate the correlation. It is safe to retry.
func (p *PastExperiment) MeasureMetric(ctx context.Context, s analysis.Source, metrics []experiment.Metric, m experiment.Metric, q content.PowerQuery) error {
	d := analysis.NewDesign(p.Experiment, nil)
	arms, err := d.ReadArms(ctx, s)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(metrics, func(o experiment.Metric) bool { return o.Key == m.Key })
	if i < 0 {
		return analysis.Invalid("metric",
			"%s has no data, because it is newer than the run, whose events are archived: choose another metric, or set either rate or mean and sd", m.Key)
	}
	found, err := d.Measure(ctx, s, metrics[i], arms)
	if err != nil {
		return fmt.Errorf("metric %q: %w", m.Key, err)
	}
	p.metric, p.cupedMetric, p.days, p.stops, p.exposed = &found, nil, nil, nil, analysis.ExposedOf(arms)
	cupedIndex := slices.IndexFunc(metrics, func(o experiment.Metric) bool { return o.BaselineDays > 0 })
	if _, isAdjusted := measureCorrelation(&found); isAdjusted || metrics[i].BaselineDays > 0 || cupedIndex < 0 || q.Correlation != nil {
		return nil
	}
	cuped, err := d.Measure(ctx, s, metrics[cupedIndex], arms)
	if err != nil {
		return fmt.Errorf("metric %q: %w", metrics[cupedIndex].Key, err)
	}
	p.cupedMetric = &cuped
	return nil
}

// MeasureDays follows MeasureMetric, and measures the metric as it was at the end of each day since the launch.
func (p *PastExperiment) MeasureDays(ctx context.Context, h analysis.History) (err error) {
	if !p.accumulates() || p.metric.Problem != "" {
		return nil
	}
	first := p.measureTraffic().launch
	ends := make([]time.Time, min(max(int(p.Horizon.Sub(first)/day)+1, 1), maxDays))
	for i := range ends {
		ends[i] = first.Add(time.Duration(i+1) * day)
	}
	if p.days, err = h.MeasureSoFar(ctx, *p.metric.DefinedAs, p.metric.Currency, ends); err != nil {
		return fmt.Errorf("metric %q by day: %w", p.metric.Metric, err)
	}
	return nil
}

// countUnits returns the cumulative number of distinct units at the end of each of the first n calendar days since the launch.
func (p *PastExperiment) countUnits(launch time.Time, n int) []float64 {
	days := make([]float64, n)
	for _, c := range p.HourlyNewUnits {
		if i := max(0, int(c.Hour.Sub(launch)/day)); i < len(days) {
			days[i] += float64(c.Units)
		}
	}
	for i := range days[1:] {
		days[i+1] += days[i]
	}
	return days
}

// weights returns the weights of the treatments that still enroll units, control first. It returns nil if the control's
// weight is 0.
func (p *PastExperiment) weights() []int {
	var out []int
	for _, t := range p.Treatments {
		switch {
		case t.Control && t.Weight == 0:
			return nil
		case t.Control:
			out = slices.Insert(out, 0, t.Weight)
		case t.Weight > 0:
			out = append(out, t.Weight)
		}
	}
	return out
}
