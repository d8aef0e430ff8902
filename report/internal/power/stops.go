package power

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/stats"
)

// stop is the metric of the past run as it would be if the run had stopped at the end of a day.
type stop struct {
	analysis.MetricSoFar

	index int // of the day in PastExperiment.days
}

// MeasureStops follows MeasureDays, whose days count each order at its final value. A run that stops earlier excludes later corrections and
// refunds, so MeasureStops measures the durations that the result lists again. until returns the run's data before a time.
func (p *PastExperiment) MeasureStops(ctx context.Context, q content.PowerQuery, until func(time.Time) analysis.Source) error {
	if p.days == nil || !analysis.CountsOrders(*p.metric.DefinedAs) {
		return nil
	}
	launch, durations := p.measureTraffic().launch, append(listDurations(), q.Days)
	for i, daily := range p.days[:len(p.days)-1] { // Nothing has changed after the last day.
		if !slices.Contains(durations, i+1) || p.findControl(daily.Metric).Units < minControlUnits {
			continue
		}
		d, s := analysis.NewDesign(p.Experiment, nil), until(launch.Add(time.Duration(i+1)*day))
		arms, err := d.ReadArms(ctx, s)
		if err != nil {
			return err
		}
		found, err := d.Measure(ctx, s, *p.metric.DefinedAs, arms)
		if err != nil {
			return fmt.Errorf("metric %q after day %d: %w", p.metric.Metric, i+1, err)
		}
		if found = found.In(p.metric.Currency); found.Problem == "" && len(found.Results) > 0 && p.findControl(found).Units >= minControlUnits {
			p.stops = append(p.stops, stop{analysis.MetricSoFar{Metric: found, Exposed: analysis.ExposedOf(arms)}, i})
		}
	}
	return nil
}

// describeDay returns the distribution of a run that stops at the end of p.days[index]. A day without a stop is corrected by factors that
// are interpolated between the nearest stops.
func (p *PastExperiment) describeDay(index int) stats.Baseline {
	b := p.describeControl(p.days[index].Metric, p.days[index].Exposed)
	if len(p.stops) == 0 {
		return b
	}
	next, isStop := slices.BinarySearchFunc(p.stops, index, func(s stop, index int) int { return s.index - index })
	if isStop {
		return p.describeControl(p.stops[next].Metric, p.stops[next].Exposed)
	}
	before, after := p.measureCorrection(p.stops[max(next-1, 0)]), correction{len(p.days) - 1, 1, 1}
	if next < len(p.stops) {
		after = p.measureCorrection(p.stops[next])
	}
	share := max(0, float64(index-before.index)/float64(max(after.index-before.index, 1)))
	b.Mean *= before.mean + share*(after.mean-before.mean)
	b.Variance *= before.variance + share*(after.variance-before.variance)
	if b.Converts {
		b.Mean = min(b.Mean, 1)
	}
	return b
}

// correction has the factors by which a stop differs from the same day with the orders' final values.
type correction struct {
	index          int
	mean, variance float64
}

func (p *PastExperiment) measureCorrection(s stop) correction {
	exact, daily := p.describeControl(s.Metric, s.Exposed), p.describeControl(p.days[s.index].Metric, p.days[s.index].Exposed)
	if exact.Mean*daily.Mean <= 0 || daily.Variance == 0 {
		return correction{s.index, 1, 1}
	}
	return correction{s.index, exact.Mean / daily.Mean, exact.Variance / daily.Variance}
}
