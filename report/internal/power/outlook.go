package power

import (
	"math"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// PaceSpan is the recent period over which the arrival rate of units is measured.
const PaceSpan = 7 * day

const (
	day = 24 * time.Hour
)

// Pace summarizes the exposure times of a random sample of a run's units.
type Pace struct {
	First         *time.Time // the earliest exposure, or nil if no unit was exposed
	Units, Recent int64      // the sample size, and the number of sampled units exposed within PaceSpan
}

// Outlook estimates the power of a run and the time to its verdict, given its evaluated report. It runs a power
// analysis with the current control as the baseline.
func Outlook(e experiment.Experiment, r content.Report, pace Pace) *content.Outlook {
	out := &content.Outlook{FirstExposure: pace.First, Power: defaultPower, Units: r.Exposed()}
	if pace.First != nil {
		if age := r.GeneratedAt.Sub(*pace.First); e.State != experiment.StateRunning {
			out.PerDay = figure.Of(0)
		} else if age >= day {
			out.PerDay = figure.Of(float64(out.Units) * float64(pace.Recent) / float64(pace.Units) / min(age, PaceSpan).Hours() * day.Hours())
		}
	}
	undecided := r.StoppedAt == nil && !r.Answered()
	if first := slices.IndexFunc(r.Metrics, func(m content.Metric) bool { return m.DefinedAs.IsGoal() }); first >= 0 {
		estimatePower(e, r, r.Metrics[first], undecided, out)
	}
	switch {
	case !undecided:
	case r.Method.Plan != nil:
		estimateNextAnalysis(*r.Method.Plan, r.GeneratedAt, out)
		return out
	case e.FixedHorizon && e.End != nil:
		out.Days = max(0, int(math.Ceil(e.End.Sub(r.GeneratedAt).Hours()/day.Hours())))
	}
	if more := float64(out.Needed - r.Exposed()); more > 0 && out.PerDay.Value > 0 {
		out.Days = int(math.Ceil(min(more/out.PerDay.Value, 10*maxDays)))
	}
	return out
}

// groupSequentialInflation returns the factor by which a group sequential test with four analyses needs more units than a
// fixed-horizon test. The formula approximates the exact factor at 80 % power to within 0.003.
func groupSequentialInflation(alpha float64) float64 {
	return 1 + 0.02*math.Pow(alpha/experiment.DefaultAlpha, 0.6)
}

// estimateNextAnalysis sets out.Days to the estimated time until the next interim analysis of a group sequential test is
// evaluated. Unless an analysis already waits for its follow-up period, it also sets out.Needed to the next sample size.
func estimateNextAnalysis(p content.Plan, now time.Time, out *content.Outlook) {
	if p.Pending != nil {
		out.Days = max(1, int(math.Ceil(p.Pending.Until.Sub(now).Hours()/day.Hours())))
		return
	}
	out.Needed = p.Next
	if more := float64(p.Next - p.Exposed); more > 0 && out.PerDay.Value > 0 {
		out.Days = int(math.Ceil(min(more/out.PerDay.Value+p.FollowUp/day.Seconds(), 10*maxDays)))
	}
}

// estimatePower sets the minimum detectable lift in out. If undecided is true (the run has neither stopped nor reached a verdict) and
// the test is always-valid, it also sets the observed lift (Seen) and the units needed to detect that lift. Fields stay undefined if the
// metric has too little data.
func estimatePower(e experiment.Experiment, r content.Report, m content.Metric, undecided bool, out *content.Outlook) {
	calc, counted, ok := calculatorFor(e, r, m)
	if !ok {
		return
	}
	// Not all exposed units are analyzed: a ratio omits units without a denominator, and a metric with a window omits units whose
	// window has not ended.
	measured := r.Exposed()
	if p := r.Method.Plan; p != nil && p.Analyzed > 0 {
		measured = p.Analyzed
	}
	method, analyzedShare := rule(calc.alwaysValid), float64(counted)/float64(measured)
	units := float64(out.Units) * analyzedShare
	if p := r.Method.Plan; p != nil {
		if r.StoppedAt == nil {
			out.Units = p.Units
		}
		units = float64(min(out.Units, p.Units)) * analyzedShare / groupSequentialInflation(r.Alpha)
	}
	if r.Method.Plan != nil || e.FixedHorizon {
		method = calc.fixedHorizon
	}
	control := calc.baselines[0]
	out.Detectable, _ = calc.detectableLift(control, int64(math.Round(units)), method) // the result is undefined after an error
	if !undecided || r.Method.Plan != nil || e.FixedHorizon {
		return
	}
	const maxGrowth = 100 // give no estimate if the run would have to grow by this factor or more
	out.Seen = largestLift(e, m, control.Mean)
	if needed, err := calc.unitsNeeded(control, out.Seen.Value, method); err == nil && needed < maxGrowth*units {
		out.Needed = max(out.Units+1, int64(needed/analyzedShare))
	}
}

// largestLift returns the lift of the treatment that is furthest from the control. In a stratified comparison, the lift is relative
// to the control's value in the periods that both have in common. Otherwise it is relative to the argument control. A closed treatment
// does not count, because it gets no more units.
func largestLift(e experiment.Experiment, m content.Metric, control float64) (largest figure.Number) {
	for _, result := range m.Results {
		c, base := result.Comparison, control
		if c == nil || slices.ContainsFunc(e.Treatments, func(t experiment.Treatment) bool { return t.Key == result.Treatment && t.Weight == 0 }) {
			continue
		}
		if c.Stratified != nil {
			base = c.Stratified.Control.Value
		}
		difference, _, _ := c.Shown(content.Method{})
		if lift := figure.Of(difference.Estimate.Value / math.Abs(base)); c.Decided() && lift.Defined && math.Abs(lift.Value) >= math.Abs(largest.Value) {
			largest = lift
		}
	}
	return largest
}

// calculatorFor returns a calculator for the observed group sizes and control values of m, and the number of units that m analyzes.
// ok is false if m is a quantile, the control's mean or variance is 0, or no other treatment has units.
func calculatorFor(e experiment.Experiment, r content.Report, m content.Metric) (calc calculator, units int64, ok bool) {
	calc = calculator{fraction: 1, tuned: analysis.TunedUnitsOf(e)}
	calc.design = stats.Design{Alpha: r.Alpha, Power: defaultPower, Tests: max(r.Method.Comparisons, len(m.Results)-1), Shares: []float64{0}}
	control := stats.Baseline{Converts: m.Kind.Traits().Share}
	for _, result := range m.Results {
		units += result.Units
		c := result.Comparison
		if c == nil {
			calc.design.Shares[0] = float64(result.Units)
			control.Mean, control.Variance = estimateBaseline(result)
			ok = control.Variance > 0 && control.Mean != 0
			continue
		}
		if result.Units > 0 {
			calc.design.Shares = append(calc.design.Shares, float64(result.Units))
		}
	}
	control.Correlation, _ = measureCorrelation(&m)
	if smallest, variance := measureStratifiedVariance(r, m, calc.design.Shares); smallest != nil {
		if shared := smallest.Comparison.Stratified.Control.Value; shared != 0 {
			control.Mean = shared
		}
		if rate := (control.Mean + smallest.Shown().Value) / 2; !control.Converts {
			control.Variance, control.Correlation = variance, 0
		} else if variance > rate*(1-rate) { // The variance of a rate follows from the rate, so uneven splits count as a loss of units instead.
			calc.fraction, control.Correlation = variance/(rate*(1-rate)), 0
		}
	}
	calc.baselines = baselines{control}
	return calc, units, ok && len(calc.design.Shares) > 1 && !m.Kind.Traits().Quantile
}

// measureStratifiedVariance returns the smallest treatment, and the variance that gives a plain test the standard error of its comparison, including any
// adjustment. smallest is nil unless the comparison is stratified, and thus ignores the variance between the periods. groups has the control's units first.
func measureStratifiedVariance(r content.Report, m content.Metric, groups []float64) (smallest *content.Result, variance float64) {
	for _, result := range m.Results {
		c := result.Comparison
		if c == nil || c.Stratified == nil || result.Units == 0 || float64(result.Units) != slices.Min(groups[1:]) {
			continue
		}
		interval := c.Difference.Interval
		if c.Adjusted != nil {
			interval = c.Adjusted.Difference.Interval
		}
		standardError := (interval.High - interval.Low) / (2 * math.Sqrt2 * math.Erfcinv(r.Alpha))
		variance = standardError * standardError / (1/groups[0] + 1/float64(result.Units))
		if interval.Defined && variance > 0 {
			return &result, variance
		}
	}
	return nil, 0
}
