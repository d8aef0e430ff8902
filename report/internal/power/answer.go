package power

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/runplan"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/stats"
)

// Defaults for omitted query values.
const (
	defaultPower        = 0.8
	defaultBaselineDays = 14  // days of pre-exposure data for CUPED
	defaultCorrelation  = 0.5 // assumed correlation between a metric and its pre-exposure value

	historyDays = int(analysis.HistoryPeriod / day) // of the automatic adjustment
)

// listDurations returns the numbers of days for which every result has the minimum detectable lift.
func listDurations() []int { return []int{7, 14, 28, 56} }

// Analyze runs the power analysis for q. Values that q omits come from p or from the defaults.
func (p *PastExperiment) Analyze(q content.PowerQuery) (content.Power, error) {
	if err := p.fillDesign(&q); err != nil {
		return content.Power{}, err
	}
	cumulative, err := p.forecastTraffic(&q)
	if err != nil {
		return content.Power{}, err
	}
	measured, err := p.listBaselines(q)
	if err != nil {
		return content.Power{}, err
	}
	cuped := p.chooseCUPED(q, measured)
	calc := calculator{design: designOf(q, q.Weights), baselines: measured, fraction: 1, cumulativeUnits: cumulative}
	calc.tuned = runplan.TuneUnits(float64(cumulative[cmp.Or(q.Days, runplan.DefaultDays)-1]), 0)
	if p.metric != nil && p.metric.DefinedAs.BaselineDays > 0 {
		calc.baselines = cuped.baselines
	}
	var out content.Power
	if p.Run != nil {
		out.Run = p.Run.No
	}
	if p.metric != nil {
		out.Currency = p.metric.Currency
	}
	if out.Plan, err = calc.plans(q); err != nil {
		return content.Power{}, err
	}
	plannedDays := *cmp.Or(out.Plan.Watched.Days, out.Plan.FixedHorizon.Days, new(maxDays))
	p.fillBaseline(&q, measured.after(plannedDays))
	q.Correlation, q.BaselineDays = new(cuped.baselines.after(plannedDays).Correlation), cuped.days
	out.Question, out.Notes = q, append(p.notes(q), p.describeBaselines(q, measured, plannedDays)...)
	if fixedUnits := out.Plan.FixedHorizon.Units; q.Lift != 0 && fixedUnits != nil {
		// Suggest a value for planned_units (a group sequential test), rounded up to a multiple of 100.
		out.Planned = max(100, int64(math.Ceil(groupSequentialInflation(q.SignificanceLevel)*float64(*fixedUnits)/100))*100)
	}
	for _, days := range listDurations() {
		after, err := calc.liftsAfter(days)
		if err != nil {
			return content.Power{}, err
		}
		out.After = append(out.After, after)
	}
	if out.Savings, err = calc.savings(q, cuped); err != nil {
		return content.Power{}, err
	}
	out.Answer = content.Advise(out)
	if wait := p.windowDays(); q.Days > 0 && q.Days <= wait {
		out.Answer = fmt.Sprintf("In %s, no lift is detectable, because the window of %s has not ended for any unit. Plan for more than %s, or use a shorter window.",
			words.CountNoun(q.Days, "day"), q.Metric, words.CountNoun(wait, "day"))
	}
	return out, nil
}

// fillDesign fills in the weights, the number of goals, the power, the significance level and the factor levels that q omits.
func (p *PastExperiment) fillDesign(q *content.PowerQuery) error {
	if q.Weights == nil {
		if q.Weights = []int{1, 1}; p.Key != "" {
			q.Weights = p.weights()
		}
		if len(q.Weights) < 2 {
			return analysis.Invalid("weights", "the experiment has no control or no treatment with a weight above 0: set weights, control first, such as 1,1")
		}
	}
	goals := 0
	for _, m := range analysis.MetricsOf(p.Experiment) {
		if p.Key != "" && m.IsGoal() {
			goals++
		}
	}
	q.Goals, q.Power = cmp.Or(q.Goals, goals, 1), cmp.Or(q.Power, defaultPower)
	q.SignificanceLevel = cmp.Or(q.SignificanceLevel, p.Alpha())
	if q.Levels != nil {
		return nil
	}
	for _, f := range p.Factors {
		q.Levels = append(q.Levels, len(f.Levels))
	}
	// If the experiment has no factors, illustrate a factorial design with one two-level factor per treatment, and at least two.
	if changes := max(2, len(q.Weights)-1); q.Levels == nil && 1<<changes <= maxArms {
		q.Levels = slices.Repeat([]int{2}, changes)
	}
	return nil
}

// designOf returns the fixed-horizon design that compares each treatment with the control on each goal.
func designOf(q content.PowerQuery, weights []int) stats.Design {
	d := stats.Design{Alpha: q.SignificanceLevel, Power: q.Power, Tests: q.Goals * (len(weights) - 1)}
	for _, w := range weights {
		d.Shares = append(d.Shares, float64(w))
	}
	return d
}

// forecastTraffic returns the expected cumulative number of distinct units at the end of each day. It also fills in q.Traffic if q omits it.
func (p *PastExperiment) forecastTraffic(q *content.PowerQuery) ([]int64, error) {
	// A unit is analyzed only after the metric's window has ended.
	delay := func(cumulative []int64) []int64 {
		return slices.Concat(make([]int64, p.windowDays()), cumulative)[:maxDays]
	}
	if q.UnitsPerDay > 0 {
		q.Traffic = cmp.Or(q.Traffic, 1)
		return delay(forecast([]float64{q.UnitsPerDay}, q.Traffic)), nil
	}
	if len(p.HourlyNewUnits) == 0 {
		return nil, analysis.Invalid("experiment", "has no exposed units, so its traffic is unknown: report exposures, choose another experiment, or set units_per_day")
	}
	t := p.measureTraffic()
	q.Traffic = cmp.Or(q.Traffic, p.share, 1)
	return delay(forecast(t.cumulative, q.Traffic/t.share)), nil
}

// windowDays returns how many days after its exposure a unit is first analyzed. It is 0 unless the metric has a window.
func (p *PastExperiment) windowDays() int {
	if p.metric == nil || p.metric.DefinedAs.Window == nil {
		return 0
	}
	return min(maxDays, int(math.Ceil(p.metric.DefinedAs.Window.ToHours/24)))
}

// fillBaseline records b in q, if b comes from the past experiment.
func (p *PastExperiment) fillBaseline(q *content.PowerQuery, b stats.Baseline) {
	if p.metric == nil {
		return
	}
	if q.Metric = p.metric.Metric; b.Converts {
		q.Rate = &b.Mean
	} else {
		q.Mean, q.SD = &b.Mean, new(math.Sqrt(b.Variance))
	}
}

// measureCorrelation returns the correlation between m, which may be nil, and what its adjustment predicts. ok is false without an adjustment.
func measureCorrelation(m *content.Metric) (correlation float64, ok bool) {
	if m == nil {
		return 0, false
	}
	for _, c := range m.Comparisons() {
		if c.Adjusted != nil && c.Adjusted.Reduction.Defined {
			const maxCorrelation = 0.999 // a correlation of 1 would make the sample size 0
			return min(maxCorrelation, math.Sqrt(max(0, cmp.Or(c.Adjusted.ControlReduction, c.Adjusted.Reduction).Value))), true
		}
	}
	return 0, false
}

// adjustment is the variance reduction whose saving a plan shows.
type adjustment struct {
	baselines baselines // with the adjustment's correlations
	days      int       // of the history before the exposure
	source    string    // where the correlations come from
}

// chooseCUPED returns the adjustment that q specifies, or else one that was measured in the past run, or else an example.
func (p *PastExperiment) chooseCUPED(q content.PowerQuery, measured baselines) adjustment {
	if q.Correlation != nil {
		return adjustment{measured.withCorrelation(*q.Correlation), cmp.Or(q.BaselineDays, defaultBaselineDays), "as specified"}
	}
	for _, m := range []*content.Metric{p.metric, p.cupedMetric} {
		correlation, ok := measureCorrelation(m)
		// Some days of a run can have an adjustment although the whole run has none.
		if !ok && (m != p.metric || !measured.isAdjusted()) {
			continue
		}
		if days := cmp.Or(m.DefinedAs.BaselineDays, historyDays); q.BaselineDays == 0 || q.BaselineDays == days {
			if m != p.metric {
				measured = measured.withCorrelation(correlation)
			}
			return adjustment{measured, days, "as measured for " + m.Metric}
		}
	}
	source := "an example value: to measure it, choose an experiment whose units have earlier events"
	if _, isAdjusted := measureCorrelation(p.metric); isAdjusted || measured.isAdjusted() {
		source = "an example value: omit the baseline days to use the measured correlation"
	} else if p.metric != nil {
		source = "only an example: xpd has measured no saving for " + p.metric.Metric + " in " + p.Key
	}
	return adjustment{measured.withCorrelation(defaultCorrelation), cmp.Or(q.BaselineDays, defaultBaselineDays), source}
}

// savings compares the plans with and without CUPED and, if q has factor levels, with and without a factorial design.
func (c calculator) savings(q content.PowerQuery, a adjustment) ([]content.PowerSaving, error) {
	without, with := c, c
	without.baselines, with.baselines = a.baselines.withCorrelation(0), a.baselines
	cupedText := fmt.Sprintf("CUPED: adjusting for each unit's behavior in the %d days before its exposure, with a correlation of %.2g (%s).",
		a.days, *q.Correlation, a.source)
	cuped, err := compareSaving(q, cupedText, without, with)
	if err != nil || q.Levels == nil {
		return []content.PowerSaving{cuped}, err
	}
	arms := 1
	for _, n := range q.Levels {
		arms += n - 1
	}
	separate := c
	separate.design = designOf(q, slices.Repeat([]int{1}, arms))
	combined := separate
	combined.fraction = stats.FactorialShare(q.Levels...).Value
	factorialText := fmt.Sprintf("Factorial design: varying %d factors together instead of testing each change as its own treatment. "+
		"Every unit then contributes to all factors.", len(q.Levels))
	factorial, err := compareSaving(q, factorialText, separate, combined)
	return []content.PowerSaving{cuped, factorial}, err
}

// compareSaving solves q without and with a technique that reduces the sample size. description names the technique.
func compareSaving(q content.PowerQuery, description string, without, with calculator) (content.PowerSaving, error) {
	out := content.PowerSaving{How: description}
	var err error
	if out.Without, err = without.plans(q); err != nil {
		return out, err
	}
	out.With, err = with.plans(q)
	return out, err
}

// notes returns the assumptions behind the result.
func (p *PastExperiment) notes(q content.PowerQuery) []string {
	out := []string{"Run the experiment for full weeks, because users behave differently on weekends."}
	if q.UnitsPerDay > 0 {
		remedy := "Choose an experiment that has run to plan with its traffic."
		if q.Experiment != "" {
			remedy = "Omit units_per_day to plan with the traffic of " + q.Experiment + "."
		}
		out = append(out, "The plan assumes the same number of new units every day. In practice the number declines, because returning units are not new. "+remedy)
	} else {
		out = append(out, p.measureTraffic().describe(q.Experiment)...)
	}
	if wait := p.windowDays(); wait > 0 {
		out = append(out, fmt.Sprintf("A unit is analyzed %s after its exposure, when the window of %s has ended.", words.CountNoun(wait, "day"), q.Metric))
	}
	return out
}

// describeBaselines returns the notes about the figures that come from the past run. q has the figures after plannedDays.
func (p *PastExperiment) describeBaselines(q content.PowerQuery, measured baselines, plannedDays int) (notes []string) {
	switch {
	case !p.accumulates():
	case p.days == nil:
		notes = append(notes, fmt.Sprintf("The events of %s are archived, so the baseline of a shorter run is a conservative estimate from the final result. "+
			"For a more precise plan, restore the events with xpd import archived.", q.Experiment))
	default:
		notes = append(notes, p.describeMatchedDay(q.Experiment, plannedDays))
	}
	if r := measured.after(plannedDays).Correlation; r > 0 && p.metric.DefinedAs.BaselineDays == 0 {
		notes = append(notes, fmt.Sprintf("The plan includes the automatic adjustment for behavior before exposure, which removes %s of the variance of %s.",
			words.Percent(r*r), q.Metric))
	}
	return notes
}

// describeMatchedDay returns the note about the day of the past run that supplies the baseline after plannedDays.
func (p *PastExperiment) describeMatchedDay(key string, plannedDays int) string {
	t, planned := p.measureTraffic(), words.CountNoun(plannedDays, "day")
	elapsed := min(time.Duration(p.matchDays(t)[plannedDays-1]+1)*day, p.Horizon.Sub(t.launch))
	text := fmt.Sprintf("Units act more as a run continues, so each duration uses the baseline that %s had at that time. ", key)
	if elapsed > time.Duration(plannedDays)*day-day/2 {
		return text + "The stated baseline is for a run of " + planned + "."
	}
	return text + fmt.Sprintf("%s did not enroll for %s, so the stated baseline is from %s after its launch, which can overestimate the sample size.",
		key, planned, words.CoarseDuration(elapsed))
}
