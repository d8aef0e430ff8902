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

// Newcomers are the units that saw their treatment for the first time in an hour.
type Newcomers struct {
	Hour  time.Time
	Units int64
}

// Precedent is what an experiment that has run tells about one to come. The zero value tells
// nothing.
type Precedent struct {
	experiment.Experiment

	share   float64 // of its layer, the largest that it had
	until   time.Time
	Came    []Newcomers
	exposed int64           // units
	metric  *content.Metric // that is asked for
	before  *content.Metric // the first that takes account of what units did before, if metric does not
}

// ChooseMetric returns nil if the baseline is given by hand.
func ChooseMetric(e experiment.Experiment, q content.PowerQuery) (*experiment.Metric, error) {
	if q.Rate != nil || q.Mean != nil {
		return nil, nil //nolint:nilnil // it is no error
	}
	all := analysis.MetricsOf(e)
	i := max(0, slices.IndexFunc(all, experiment.Metric.IsGoal))
	if q.Metric != "" {
		i = slices.IndexFunc(all, func(m experiment.Metric) bool { return m.Key == q.Metric })
	}
	if i < 0 {
		var keys []string
		for _, m := range all {
			keys = append(keys, m.Key)
		}
		return nil, &experiment.InvalidError{Field: "metric", Reason: fmt.Sprintf("the experiment has no %q, but %s", q.Metric, strings.Join(keys, ", "))}
	}
	if all[i].Kind.Traits().Quantile {
		return nil, &experiment.InvalidError{Field: "metric", Reason: fmt.Sprintf("%s is a quantile, for which nothing can be planned: name another one, or say mean and sd", all[i].Key)}
	}
	return &all[i], nil
}

// Enrolled finds out which share of its layer the run had, and until when units could join it.
func (p *Precedent) Enrolled(versions []experiment.Version, now time.Time) {
	end := now
	if stopped := p.Run.StoppedAt; !stopped.IsZero() {
		end = stopped
	}
	p.until = now
	for _, v := range versions {
		if v.Run == nil || v.Run.ID != p.Run.ID {
			continue
		}
		p.share = max(p.share, slotShare(v.Definition, end))
		if v.State == experiment.StateRunning && !v.SwitchedOff {
			p.until = now
		} else if v.UpdatedAt.Before(p.until) {
			p.until = v.UpdatedAt
		}
	}
	if p.End != nil && p.End.Before(p.until) {
		p.until = *p.End
	}
}

// slotShare returns which share of its layer a definition enrols at a time.
func slotShare(d experiment.Definition, at time.Time) float64 {
	slots := 0
	for _, s := range d.Slots {
		slots += s.To - s.From
	}
	open := slots
	if len(d.Ramp) > 0 {
		open = 0
	}
	for _, step := range d.Ramp {
		if !at.Before(step.At) {
			open = step.Slots
		}
	}
	return float64(min(open, slots)) / experiment.SlotCount
}

// Learn measures m, one of all that s has. It may run again.
func (p *Precedent) Learn(ctx context.Context, s analysis.Source, all []experiment.Metric, m experiment.Metric, q content.PowerQuery) error {
	d := analysis.NewDesign(p.Experiment, nil)
	arms, err := d.ReadArms(ctx, s)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(o experiment.Metric) bool { return o.Key == m.Key })
	if i < 0 {
		return analysis.Invalid("metric", "%s is newer than the run, whose events were moved out of the database: name another one, or say rate, or mean and sd", m.Key)
	}
	found, err := d.Measure(ctx, s, all[i], arms)
	if err != nil {
		return fmt.Errorf("metric %q: %w", m.Key, err)
	}
	p.metric, p.before, p.exposed = &found, nil, analysis.ExposedOf(arms)
	other := slices.IndexFunc(all, func(o experiment.Metric) bool { return o.BaselineDays > 0 })
	if all[i].BaselineDays > 0 || other < 0 || q.Correlation != nil {
		return nil
	}
	before, err := d.Measure(ctx, s, all[other], arms)
	if err != nil {
		return fmt.Errorf("metric %q: %w", all[other].Key, err)
	}
	p.before = &before
	return nil
}

// seen returns how many different units had come by the end of each day since the first one.
func (p *Precedent) seen() []float64 {
	const day = 24 * time.Hour
	first, last := p.Came[0].Hour, p.Came[len(p.Came)-1].Hour
	until := p.until
	if last.Before(p.Run.StartedAt.Truncate(time.Hour)) { // the history of another system
		until = last.Add(day)
	}
	// A day that is not over would look like a weak one.
	days := make([]float64, min(max(int(until.Sub(first)/day), 1), longest))
	for _, c := range p.Came {
		if i := int(c.Hour.Sub(first) / day); i < len(days) {
			days[i] += float64(c.Units)
		}
	}
	for i := range days[1:] {
		days[i+1] += days[i]
	}
	return days
}

// weights returns those of the treatments that still get units, the control first. There are none
// without a control.
func (p *Precedent) weights() []int {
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
