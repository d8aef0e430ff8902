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

// longest is for how many days anything is planned.
const longest = 366

// outlook is what an experiment can show as its units come in.
type outlook struct {
	design   stats.Design // for a result that is judged once
	baseline stats.Baseline
	part     float64 // of the units that the design asks for, which are enough
	tuned    int64   // units at which what is watched is at its sharpest
	seen     []int64 // different units by the end of each day
}

// plans answers q for both ways to judge a result.
func (o outlook) plans(q content.PowerQuery) (content.PowerPlans, error) {
	watched, err := o.plan(q, o.watched)
	if err != nil {
		return content.PowerPlans{}, err
	}
	once, err := o.plan(q, o.once)
	return content.PowerPlans{Watched: watched, FixedHorizon: once}, err
}

// rule returns the design whose tests a result of so many units has to pass.
type rule func(units float64) (stats.Design, error)

func (o outlook) plan(q content.PowerQuery, by rule) (content.PowerPlan, error) {
	if q.Days > 0 {
		units := o.seen[q.Days-1]
		lift, err := o.detectable(units, by)
		return content.PowerPlan{Lift: lift, Days: &q.Days, Units: &units}, err
	}
	out := content.PowerPlan{Lift: figure.Of(q.Lift)}
	units, err := o.needed(q.Lift*math.Abs(o.baseline.Mean), by)
	const most = 1e15 // beyond it, numbers in JSON lose digits, and nobody has so many
	if err != nil || !(units < most) {
		return out, err
	}
	out.Units = new(int64(math.Ceil(units)))
	if days, ok := stats.Runtime(units, o.seen); ok {
		out.Days = &days
	}
	return out, nil
}

// after returns the smallest lifts at the end of a day.
func (o outlook) after(days int) (content.PowerAfter, error) {
	out := content.PowerAfter{Days: days, Units: o.seen[days-1]}
	var err error
	if out.Watched, err = o.detectable(out.Units, o.watched); err != nil {
		return out, err
	}
	out.FixedHorizon, err = o.detectable(out.Units, o.once)
	return out, err
}

func (o outlook) detectable(units int64, by rule) (stats.Number, error) {
	whole := float64(units) / o.part
	design, err := by(whole)
	if err != nil {
		return stats.Number{}, err
	}
	_, lift, err := stats.Detectable(design, o.baseline, int64(whole))
	return lift, err
}

// needed returns how many units show a difference. What a test asks for depends on how many there
// are, but so little that a guess which goes half of the way each time ends at the answer.
func (o outlook) needed(difference float64, by rule) (float64, error) {
	units := float64(analysis.TunedUnits)
	for range 80 {
		design, err := by(units)
		if err != nil {
			return 0, err
		}
		next, err := stats.SampleSize(design, o.baseline, difference)
		if err != nil {
			return 0, err
		}
		if !next.Defined {
			return math.Inf(1), nil
		}
		units = math.Sqrt(units) * math.Sqrt(next.Value)
	}
	return units * o.part, nil
}

func (o outlook) once(float64) (stats.Design, error) { return o.design, nil }

// watched has the test ask for the z at which a report that may be looked at any time calls a
// difference of so many units a result.
func (o outlook) watched(units float64) (stats.Design, error) {
	d, all := o.design, 0.0
	for _, share := range d.Shares {
		all += share
	}
	compared := max(1, int64(units*(d.Shares[0]+slices.Min(d.Shares[1:]))/all))
	low, high := 0.0, 37.0 // beyond it, float64 has no probabilities
	for range 50 {
		z := (low + high) / 2
		_, p, err := stats.Sequence(z, 1, compared, cmp.Or(o.tuned, analysis.TunedUnits), d.Alpha)
		if err != nil {
			return d, fmt.Errorf("find what is asked of %d units: %w", compared, err)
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

// forecast goes on with a curve of different units as it has bent so far, for all days that can be
// planned. Who comes often has been seen soon, so that fewer new ones come every day: their sum
// grows by a power of time. That is 1 if as many come every day, and 0 if all have been seen.
func forecast(seen []float64, scale float64) []int64 {
	days := len(seen)
	total, power := seen[days-1], 1.0
	for i, units := range seen {
		if half := i + 1; half == days/2 && units > 0 {
			power = min(1, math.Log(total/units)/math.Log(float64(days)/float64(half)))
		}
	}
	out := make([]int64, longest)
	for i := range out {
		units := total * math.Pow(float64(i+1)/float64(days), power)
		if i < days {
			units = seen[i]
		}
		out[i] = int64(units * scale)
	}
	return out
}
