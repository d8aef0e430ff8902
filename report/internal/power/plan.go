package power

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// maxDays is the planning horizon, in days.
const maxDays = 366

// calculator computes sample sizes and minimum detectable lifts for one design.
type calculator struct {
	design          stats.Design // the design for a fixed-horizon test
	baselines       baselines    // the metric's distribution in the control, by duration
	fraction        float64      // the fraction of the design's sample size that suffices; below 1 for a factorial design, and above 1 for uneven strata
	tuned           int64        // the sample size to which the always-valid test is tuned
	cumulativeUnits []int64      // cumulative number of distinct units at the end of each day
}

// plans solves q for both an always-valid test and a fixed-horizon test.
func (c calculator) plans(q content.PowerQuery) (content.PowerPlans, error) {
	sequential, err := c.plan(q, c.alwaysValid)
	if err != nil {
		return content.PowerPlans{}, err
	}
	fixed, err := c.plan(q, c.fixedHorizon)
	return content.PowerPlans{Watched: sequential, FixedHorizon: fixed}, err
}

// rule represents a test method. It returns the fixed-horizon design that is equivalent to the method at the given sample size.
type rule func(units float64) (stats.Design, error)

// plan computes the minimum detectable lift if q sets a duration, and otherwise the units and days needed to detect q.Lift.
func (c calculator) plan(q content.PowerQuery, method rule) (content.PowerPlan, error) {
	if q.Days > 0 {
		units := c.cumulativeUnits[q.Days-1]
		lift, err := c.detectableLift(c.baselines.after(q.Days), units, method)
		return content.PowerPlan{Lift: lift, Days: &q.Days, Units: &units}, err
	}
	out := content.PowerPlan{Lift: figure.Of(q.Lift)}
	days, err := c.findDuration(q.Lift, method)
	if err != nil {
		return out, err
	}
	units, err := c.unitsNeeded(c.baselines.after(cmp.Or(days, maxDays)), q.Lift, method)
	if days > 1 && err == nil { // A run reaches its sample size during the last day, when the previous day's baseline may still apply.
		var earlier float64
		earlier, err = c.unitsNeeded(c.baselines.after(days-1), q.Lift, method)
		units = min(max(units, earlier), float64(c.cumulativeUnits[days-1]))
	}
	const maxUnits = 1e15 // larger numbers lose precision in JSON, and are unrealistic
	if err != nil || !(units < maxUnits) {
		return out, err
	}
	if out.Units = new(int64(math.Ceil(units))); days > 0 {
		out.Days = &days
	}
	return out, nil
}

// findDuration returns the first day at whose end the test method detects a lift, or 0 if there is no such day.
func (c calculator) findDuration(lift float64, method rule) (days int, err error) {
	for i, units := range c.cumulativeUnits {
		equivalentUnits := float64(units) / c.fraction
		needed, err := computeSampleSize(c.baselines.after(i+1), lift, method, equivalentUnits)
		if err != nil || needed <= equivalentUnits {
			return i + 1, err
		}
	}
	return 0, nil
}

// liftsAfter returns the minimum detectable lifts after a number of days.
func (c calculator) liftsAfter(days int) (content.PowerAfter, error) {
	out := content.PowerAfter{Days: days, Units: c.cumulativeUnits[days-1]}
	var err error
	if out.Watched, err = c.detectableLift(c.baselines.after(days), out.Units, c.alwaysValid); err != nil {
		return out, err
	}
	out.FixedHorizon, err = c.detectableLift(c.baselines.after(days), out.Units, c.fixedHorizon)
	return out, err
}

// detectableLift returns the minimum relative lift that the test method detects with the given number of units.
func (c calculator) detectableLift(b stats.Baseline, units int64, method rule) (stats.Number, error) {
	equivalentUnits := float64(units) / c.fraction
	design, err := method(equivalentUnits)
	if err != nil {
		return stats.Number{}, err
	}
	_, lift, err := stats.Detectable(design, b, int64(equivalentUnits))
	return lift, err
}

// unitsNeeded returns the sample size that detects a lift, or infinity. The critical value depends weakly on the sample size,
// so a damped fixed-point iteration converges to the result.
func (c calculator) unitsNeeded(b stats.Baseline, lift float64, method rule) (float64, error) {
	units := float64(analysis.TunedUnits)
	for range 80 {
		next, err := computeSampleSize(b, lift, method, units)
		if err != nil || math.IsInf(next, 1) {
			return next, err
		}
		units = math.Sqrt(units) * math.Sqrt(next)
	}
	return units * c.fraction, nil
}

// computeSampleSize returns the sample size that detects a lift with the critical value that the test method has at a number of units. The
// result is infinite if no sample size is enough.
func computeSampleSize(b stats.Baseline, lift float64, method rule, units float64) (float64, error) {
	design, err := method(units)
	if err != nil || b.Converts && b.Mean*(1+lift) > 1 {
		return math.Inf(1), err
	}
	size, err := stats.SampleSize(design, b, lift*math.Abs(b.Mean))
	if !size.Defined {
		return math.Inf(1), err
	}
	return size.Value, err
}

func (c calculator) fixedHorizon(float64) (stats.Design, error) { return c.design, nil }

// alwaysValid is the rule for the always-valid test. It returns a design whose critical value is the z at which that
// test becomes significant with the given number of units.
func (c calculator) alwaysValid(units float64) (stats.Design, error) {
	d, totalShare := c.design, 0.0
	for _, share := range d.Shares {
		totalShare += share
	}
	compared := max(1, int64(units*(d.Shares[0]+slices.Min(d.Shares[1:]))/totalShare))
	low, high := 0.0, 37.0 // beyond z = 37, tail probabilities underflow float64
	for range 50 {
		z := (low + high) / 2
		_, p, err := stats.Sequence(z, 1, compared, c.tuned, d.Alpha)
		if err != nil {
			return d, fmt.Errorf("compute the critical value of the always-valid test for %d units: %w", compared, err)
		}
		if p.Value > d.Alpha/float64(d.Tests) {
			low = z
		} else {
			high = z
		}
	}
	d.Alpha, d.Tests = math.Erfc(high/math.Sqrt2), 1
	return d, nil
}

// forecast extrapolates observed, the cumulative number of distinct units by day, to maxDays, and multiplies it by scale. Frequent
// visitors appear early, so fewer new units arrive each day, and the total grows as a power of time. The exponent is
// fitted to the data: 1 means a constant arrival rate, and 0 means that all units have been seen.
func forecast(observed []float64, scale float64) []int64 {
	days := len(observed)
	total, exponent := observed[days-1], 1.0
	for i, units := range observed {
		if half := i + 1; half == days/2 && units > 0 {
			exponent = min(1, math.Log(total/units)/math.Log(float64(days)/float64(half)))
		}
	}
	out := make([]int64, maxDays)
	for i := range out {
		units := total * math.Pow(float64(i+1)/float64(days), exponent)
		if i < days {
			units = observed[i]
		}
		out[i] = int64(units * scale)
	}
	return out
}
