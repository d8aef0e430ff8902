package power

import (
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
	design          stats.Design   // the design for a fixed-horizon test
	baseline        stats.Baseline // the metric's distribution in the control
	fraction        float64        // the fraction of the design's sample size that suffices; below 1 for a factorial design
	tuned           int64          // the sample size to which the always-valid test is tuned
	cumulativeUnits []int64        // cumulative number of distinct units at the end of each day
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
		lift, err := c.detectableLift(units, method)
		return content.PowerPlan{Lift: lift, Days: &q.Days, Units: &units}, err
	}
	out := content.PowerPlan{Lift: figure.Of(q.Lift)}
	units, err := c.unitsNeeded(q.Lift*math.Abs(c.baseline.Mean), method)
	const maxUnits = 1e15 // larger numbers lose precision in JSON, and are unrealistic
	if err != nil || !(units < maxUnits) {
		return out, err
	}
	out.Units = new(int64(math.Ceil(units)))
	if days, ok := stats.Runtime(units, c.cumulativeUnits); ok {
		out.Days = &days
	}
	return out, nil
}

// liftsAfter returns the minimum detectable lifts after a number of days.
func (c calculator) liftsAfter(days int) (content.PowerAfter, error) {
	out := content.PowerAfter{Days: days, Units: c.cumulativeUnits[days-1]}
	var err error
	if out.Watched, err = c.detectableLift(out.Units, c.alwaysValid); err != nil {
		return out, err
	}
	out.FixedHorizon, err = c.detectableLift(out.Units, c.fixedHorizon)
	return out, err
}

// detectableLift returns the minimum relative lift that the test method detects with the given number of units.
func (c calculator) detectableLift(units int64, method rule) (stats.Number, error) {
	equivalentUnits := float64(units) / c.fraction
	design, err := method(equivalentUnits)
	if err != nil {
		return stats.Number{}, err
	}
	_, lift, err := stats.Detectable(design, c.baseline, int64(equivalentUnits))
	return lift, err
}

// unitsNeeded returns the sample size that detects a difference. The critical value depends weakly on the sample size,
// so a damped fixed-point iteration converges to the result.
func (c calculator) unitsNeeded(difference float64, method rule) (float64, error) {
	units := float64(analysis.TunedUnits)
	for range 80 {
		design, err := method(units)
		if err != nil {
			return 0, err
		}
		next, err := stats.SampleSize(design, c.baseline, difference)
		if err != nil {
			return 0, err
		}
		if !next.Defined {
			return math.Inf(1), nil
		}
		units = math.Sqrt(units) * math.Sqrt(next.Value)
	}
	return units * c.fraction, nil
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
