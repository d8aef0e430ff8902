package power

import (
	"cmp"
	"math"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/stats"
)

// baselines has the metric's distribution in the control at the end of each day of a run. A metric without a window accumulates, so its
// distribution depends on the duration. The last element also applies to all later days.
type baselines []stats.Baseline

// after returns the distribution after a number of days, which must be at least 1.
func (b baselines) after(days int) stats.Baseline { return b[min(days, len(b))-1] }

func (b baselines) withCorrelation(correlation float64) baselines {
	out := slices.Clone(b)
	for i := range out {
		out[i].Correlation = correlation
	}
	return out
}

func (b baselines) isAdjusted() bool {
	return slices.ContainsFunc(b, func(o stats.Baseline) bool { return o.Correlation > 0 })
}

// minControlUnits is the size of the control from which the figures of a day are used. The variance of fewer units is often far too low.
const minControlUnits = 30

// listBaselines returns the distributions that q specifies, or else those of the past run, with the measured correlations.
func (p *PastExperiment) listBaselines(q content.PowerQuery) (baselines, error) {
	switch {
	case q.Rate != nil:
		return baselines{{Mean: *q.Rate, Converts: true}}, nil
	case q.Mean != nil:
		return baselines{{Mean: *q.Mean, Variance: *q.SD * *q.SD}}, nil
	}
	if err := p.checkMetric(q.Lift); err != nil {
		return nil, err
	}
	whole := p.describeControl(*p.metric, p.exposed)
	if !p.accumulates() {
		return baselines{whole}, nil
	}
	var out baselines
	t, wholeAge := p.measureTraffic(), p.measureAge()
	ages := listAges(forecast(t.cumulative, 1))
	for i, past := range p.matchDays(t) {
		switch age := ages[i]; {
		case p.days != nil && p.findControl(p.days[past].Metric).Units >= minControlUnits:
			out = append(out, p.describeDay(past))
		case age < wholeAge:
			out = append(out, shorten(whole, age/wholeAge, p.metric.DefinedAs.Per != ""))
		default:
			out = append(out, whole)
		}
	}
	return out, nil
}

// matchDays returns, for each day of the planned run, the index in p.days of the day that supplies the baseline.
func (p *PastExperiment) matchDays(t traffic) []int {
	ages, pastAges := listAges(forecast(t.cumulative, 1)), listAges(forecast(p.countUnits(t.launch, max(len(p.days), 1)), 1))
	out, past := make([]int, len(ages)), 0
	for i, age := range ages {
		// While the past run did not enroll, its units aged faster than those of a run that enrolls, so later days are matched by age.
		for past+1 < len(p.days) && past < i && (i < t.unbroken || pastAges[past+1] <= age) {
			past++
		}
		out[i] = past
	}
	return out
}

// accumulates reports whether the baseline comes from the past run, and depends on the duration.
func (p *PastExperiment) accumulates() bool {
	return p.metric != nil && p.metric.DefinedAs.Window == nil && len(p.HourlyNewUnits) > 0
}

// checkMetric returns an *experiment.InvalidError if the whole past run cannot supply a baseline for the lift.
func (p *PastExperiment) checkMetric(lift float64) error {
	const remedy = "choose another metric, or set either rate or mean and sd"
	m := p.metric
	if m.Problem != "" {
		return analysis.Invalid("metric", "%s: %s. Alternatively, %s", m.Metric, m.Problem, remedy)
	}
	control := p.findControl(*m)
	switch value, variance := estimateBaseline(control); {
	case !control.Variance.Defined:
		return analysis.Invalid("metric",
			"%s has data for only %d units of the control, too few for a power analysis: wait for more units, %s", m.Metric, control.Units, remedy)
	case variance == 0:
		return analysis.Invalid("metric",
			"%s is %g for all %d units of the control, and a power analysis needs a variance above 0: wait for more units, %s",
			m.Metric, value, control.Units, remedy)
	case value == 0:
		return analysis.Invalid("metric", "%s has a mean of 0 in the control, so a relative lift is undefined: %s", m.Metric, remedy)
	case m.Kind.Traits().Share && value*(1+lift) > 1:
		return analysis.Invalid("lift", "would raise the conversion rate above 100 %%: %s is already %.3g", m.Metric, value)
	}
	return nil
}

func (p *PastExperiment) findControl(m content.Metric) content.Result {
	return m.Results[slices.IndexFunc(p.Treatments, func(t experiment.Treatment) bool { return t.Control })]
}

// describeControl returns the distribution of m for each exposed unit. The control must have units.
func (p *PastExperiment) describeControl(m content.Metric, exposed int64) (b stats.Baseline) {
	b.Mean, b.Variance = estimateBaseline(p.findControl(m))
	b.Converts = m.Kind.Traits().Share
	b.Correlation, _ = measureCorrelation(&m)
	var contributing int64 // In a ratio, the units without a denominator do not contribute.
	for _, r := range m.Results {
		contributing += r.Units
	}
	b.Variance *= float64(exposed-m.LeftOut.OpenWindow) / float64(contributing)
	return b
}

// estimateBaseline returns the control's value as reports show it, and the matching variance. Both are weighted by period if the traffic
// weights changed during the run. If the control shares no period with a treatment, no weighted value exists, and both are unweighted.
func estimateBaseline(control content.Result) (value, variance float64) {
	if shown := control.Shown(); shown.Defined {
		return shown.Value, cmp.Or(control.WeightedVariance, &control.Variance).Value
	}
	return control.Value.Value, control.Variance.Value
}

// listAges returns the units' average time since their exposure, in days, at the end of each day. The first day must have units.
func listAges(cumulativeUnits []int64) []float64 {
	ages := make([]float64, len(cumulativeUnits))
	var units, unitDays float64
	for i, n := range cumulativeUnits {
		units, unitDays = float64(n), unitDays+(units+float64(n))/2
		ages[i] = unitDays / units
	}
	return ages
}

// measureAge returns the units' average time between their exposure and the end of the past run, in days.
func (p *PastExperiment) measureAge() float64 {
	var units, unitDays float64
	for _, hour := range p.HourlyNewUnits {
		units += float64(hour.Units)
		unitDays += float64(hour.Units) * max(0, p.Horizon.Sub(hour.Hour).Hours()/day.Hours())
	}
	return unitDays / units
}

// shorten estimates the distribution of a run whose units have had only a share of the time to act. It assumes that each unit acts at one
// uniformly random time. That is conservative, because units tend to act soon after their exposure, and because repeated actions vary less.
func shorten(whole stats.Baseline, share float64, isRatio bool) stats.Baseline {
	b := whole
	if isRatio { // The value stays the same, but fewer units contribute.
		b.Variance, b.Correlation = whole.Variance/share, whole.Correlation*math.Sqrt(share)
		return b
	}
	if whole.Converts {
		whole.Variance = whole.Mean * (1 - whole.Mean)
	}
	b.Mean, b.Variance = share*whole.Mean, share*(whole.Variance+(1-share)*whole.Mean*whole.Mean)
	b.Correlation *= share * math.Sqrt(whole.Variance/b.Variance)
	return b
}
