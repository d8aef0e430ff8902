package robust

import (
	"math"

	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// quantileArm is one arm's quantile in each stratum.
type quantileArm struct {
	value    float64 // the weighted mean of the strata's quantiles
	weights  []float64
	down, up []side
	variance float64 // of the value, up to a factor that both arms share if their distributions are equal
	share    float64 // the arm's standard error as a share of the standard error of the difference, by that variance
}

func (a *quantileArm) add(weight float64, d Distribution) {
	down, up := d.sides()
	a.value, a.weights, a.down, a.up = a.value+weight*d.At, append(a.weights, weight), append(a.down, down), append(a.up, up)
	a.variance += weight * weight / min(d.LowSize, d.HighSize)
}

// margin is a margin of error on one side. Independent errors add up as squares. Jumps between tied values do not average out
// like that, so the margin is at least the sum of the gaps that are within reach.
type margin struct{ squares, gaps float64 }

func (m margin) plus(o margin) float64 { return max(math.Sqrt(m.squares+o.squares), m.gaps+o.gaps) }

// maxShortWeight is the total weight of the strata that may be too small to bound their quantiles. Their intervals are
// extrapolated, so that a short period does not prevent a verdict forever.
const maxShortWeight = 0.25

func (a *quantileArm) margin(sides []side, z float64) (m margin) {
	shortWeight := 0.0
	for i, s := range sides {
		r, w := s.reach(z), a.weights[i]
		switch {
		case r.shortfall > 0:
			shortWeight, r.distance = shortWeight+w, r.distance*max(r.shortfall, 1)
		case !r.isTied: // The arm contributes only a part of the error. Values farther out would overstate that part in a long tail.
			r.distance = s.reach(z*a.share).distance / a.share
		}
		m.squares, m.gaps = m.squares+w*r.distance*w*r.distance, m.gaps+w*r.gap
	}
	if shortWeight > maxShortWeight {
		m.squares = math.Inf(1)
	}
	return m
}

// QuantileTest compares a quantile between two arms. It combines the distances from each quantile to the ends of its own
// interval (the method of variance estimates recovery, MOVER), and the p-value is the level at which the result reaches 0.
type QuantileTest struct {
	control, treatment quantileArm
	constants          []Stratum[Mean] // set if all events of each arm have the same value
	p                  float64
}

// NewQuantileTest returns the test for at least one stratum, in which both arms have events.
func NewQuantileTest(strata []Stratum[Distribution]) QuantileTest {
	var t QuantileTest
	weights := sumWeights(strata)
	for _, s := range strata {
		t.control.add(s.Weight/weights, s.Control)
		t.treatment.add(s.Weight/weights, s.Treatment)
		if len(s.Control.Values) == 1 && len(s.Treatment.Values) == 1 {
			t.constants = append(t.constants, Stratum[Mean]{s.Weight, Mean{Units: s.Control.Units, Value: s.Control.At}, Mean{Units: s.Treatment.Units, Value: s.Treatment.At}})
		}
	}
	if len(t.constants) < len(strata) {
		t.constants = nil
	}
	both := t.control.variance + t.treatment.variance
	t.control.share, t.treatment.share = math.Sqrt(t.control.variance/both), math.Sqrt(t.treatment.variance/both)
	low, high := 0.0, zFromP(minP)
	for range 40 {
		z := (low + high) / 2
		if from, to := t.boundDifference(z); from > 0 || to < 0 {
			low = z
		} else {
			high = z
		}
	}
	t.p = math.Erfc(low / math.Sqrt2)
	return t
}

// boundDifference returns the interval of the difference for the critical value z. Its ends may be infinite.
func (t QuantileTest) boundDifference(z float64) (low, high float64) {
	c, difference := t.control, t.treatment.value-t.control.value
	down, up := t.treatment.margin(t.treatment.down, z).plus(c.margin(c.up, z)), t.treatment.margin(t.treatment.up, z).plus(c.margin(c.down, z))
	// An end is exactly 0 if both arms can have the same tied value. Rounding must not turn that into a verdict.
	rounding := 1e-12 * max(math.Abs(c.value), math.Abs(t.treatment.value), math.Abs(difference))
	return snapToZero(difference-down, rounding), snapToZero(difference+up, rounding)
}

func snapToZero(x, rounding float64) float64 {
	if math.Abs(x) <= rounding {
		return 0
	}
	return x
}

// Compare returns the result with intervals at the significance level alpha.
func (t QuantileTest) Compare(alpha float64) Result {
	if t.constants != nil {
		return CompareMeans(t.constants, alpha)
	}
	z := zFromP(alpha)
	out := Result{P: figure.Of(t.p), Difference: figure.Between(t.boundDifference(z))}
	if out.Difference.Defined {
		out.Lift = t.boundLift(z)
	}
	return out
}

// boundLift returns the interval of the lift, which is undefined if the control's interval includes 0.
func (t QuantileTest) boundLift(z float64) stats.Interval {
	control, treatment := t.control.value, t.treatment.value
	controlDown, controlUp := t.control.margin(t.control.down, z), t.control.margin(t.control.up, z)
	down, up := t.treatment.margin(t.treatment.down, z), t.treatment.margin(t.treatment.up, z)
	if control-controlDown.plus(margin{}) <= 0 && control+controlUp.plus(margin{}) >= 0 {
		return stats.Interval{}
	}
	// boundWith returns the interval for one margin of each arm.
	boundWith := func(c, t margin) stats.Interval {
		return squaredMargins{control: c.squares, treatment: t.squares}.fieller(control, treatment-control)
	}
	low, high := boundWith(controlUp, down), boundWith(controlDown, up)
	if control*(treatment-down.plus(margin{})) < 0 || control*(treatment+up.plus(margin{})) < 0 { // Either side of the control may matter.
		low, high = hull(low, boundWith(controlDown, down)), hull(high, boundWith(controlUp, up))
	}
	if !low.Defined || !high.Defined {
		return stats.Interval{}
	}
	liftAt := func(c, t float64) float64 { return (t - c) / math.Abs(c) }
	from := min(low.Low, liftAt(control+controlUp.gaps, treatment-down.gaps))
	to := max(high.High, liftAt(control-controlDown.gaps, treatment+up.gaps))
	return figure.Between(snapToZero(from, 1e-12), snapToZero(to, 1e-12))
}
