package robust

import (
	"math"

	"github.com/xpd-platform/xpd/stats/figure"
)

// AllowForRareLosses widens the intervals of r. If the values hardly vary, an arm can be lower by a few
// percent because that share of its units lose their whole value, and a sample often has too few such units to show the variance. Each
// end therefore uses the variance that would apply if such losses explained its distance from the estimate, as Wilson's interval does
// for a rate. Nothing changes if the standard deviation exceeds the mean. An end that excludes 0 stays, so the p-value still matches.
func (r Result) AllowForRareLosses(strata []Stratum[Mean], alpha float64) Result {
	var c, t weightedMean
	weights := sumWeights(strata)
	for _, s := range strata {
		c.add(s.Weight/weights, s.Control)
		t.add(s.Weight/weights, s.Treatment)
	}
	ratio, z := t.value/c.value, zFromP(alpha)
	if !r.Lift.Defined || !r.Difference.Defined || !(ratio > 0) {
		return r
	}
	// The bounds of the ratio are the bounds of the lift, which change places if the values are negative.
	sign := math.Copysign(1, c.value)
	low, high := 1+min(sign*r.Lift.Low, sign*r.Lift.High), 1+max(sign*r.Lift.Low, sign*r.Lift.High)
	var down, up float64
	if drop := 1 - low/ratio; low <= 1 {
		down = ratio * (t.boundLoss(drop, z) - drop)
	}
	if drop := 1 - ratio/high; high >= 1 {
		up = ratio/(1-c.boundLoss(drop, z)) - ratio/(1-drop)
	}
	if sign < 0 {
		down, up = up, down
	}
	r.Lift = figure.Between(r.Lift.Low-down, r.Lift.High+up)
	r.Difference = figure.Between(r.Difference.Low-down*math.Abs(c.value), r.Difference.High+up*math.Abs(c.value))
	return r
}

// weightedMean is the mean of one arm over the strata.
type weightedMean struct {
	value, squaredSE float64
	predicted        float64 // what Mean.Predicted would add to squaredSE
	inverseUnits     float64 // the inverse of the effective number of units
}

func (m *weightedMean) add(weight float64, s Mean) {
	units := float64(s.Units)
	m.value, m.squaredSE = m.value+weight*s.Value, m.squaredSE+weight*weight*s.Variance/units
	m.predicted += weight * weight * s.Predicted / units
	if s.EffectiveUnits > 0 {
		units = min(units, s.EffectiveUnits)
	}
	m.inverseUnits += weight * weight / units
}

// boundLoss returns the share q of the mean that may be lost, given the bound that the sample's variance yields. If a share q of the
// units lose their value, the variance per unit grows by q·(1 - q - cv²)·mean², where cv is the coefficient of variation. The history
// does not predict such losses, so an adjusted variance also grows by q times the predicted variance.
func (m *weightedMean) boundLoss(bound, z float64) float64 {
	k := z * z * m.inverseUnits
	b := k - z*z*(m.squaredSE-m.predicted)/m.value/m.value
	return max(bound, (b+math.Sqrt(b*b+4*(1+k)*bound*bound))/(2*(1+k)))
}
