// Package robust has the tests that decide a report's verdicts. The textbook tests of package stats assume that an estimate is
// normally distributed and that its standard error is accurate. Skewed values, uneven splits, small samples and ties break these
// assumptions. The tests here keep their error rates on such data, and agree with the textbook tests on ordinary data.
//
// The package is pure. The calibration tests of package analysis measure its error rates.
package robust

import (
	"math"

	"gonum.org/v1/gonum/mathext"

	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Result is a two-sided p-value with confidence intervals, which exclude 0 only if the p-value is below alpha. An interval is
// undefined if it is unbounded. The zero value means that the data allow no test.
type Result struct {
	P                stats.Number
	Difference, Lift stats.Interval

	isExact bool // the result is from compareConstants
}

// Stratum is a period of constant treatment weights. Its Weight is relative to the other strata.
type Stratum[Arm any] struct {
	Weight             float64
	Control, Treatment Arm
}

func sumWeights[Arm any](strata []Stratum[Arm]) (total float64) {
	for _, s := range strata {
		total += s.Weight
	}
	return total
}

// minP is the lower limit for p-values, which keeps z finite.
const minP = 1e-300

// zFromP returns the |z| that has the two-sided p-value p.
func zFromP(p float64) float64 { return -mathext.NormalQuantile(max(p, minP) / 2) }

// hull returns the smallest interval that contains a and b.
func hull(a, b stats.Interval) stats.Interval {
	if !a.Defined || !b.Defined {
		return stats.Interval{}
	}
	return figure.Between(min(a.Low, b.Low), max(a.High, b.High))
}

// squaredMargins are squared margins of error: squared standard errors, multiplied by the squared critical value.
type squaredMargins struct {
	control, treatment float64
	base               float64 // the additional error of the lift's denominator, which CUPED removes only from the difference
}

// fieller returns the lifts for which the difference is within the margin of error (Fieller 1954, JRSS B 16:175). The interval is
// undefined if the control's value is within its own margin of 0.
func (m squaredMargins) fieller(control, difference float64) stats.Interval {
	// The ends are the roots of a·x² - 2b·x + c, where x is the difference as a multiple of the control's value.
	scale, x := control*control, difference/control
	a, b, c := 1-(m.control+m.base)/scale, x+m.control/scale, x*x-(m.control+m.treatment)/scale
	if !(a > 0) {
		return stats.Interval{}
	}
	far, near := (b+math.Copysign(math.Sqrt(max(b*b-a*c, 0)), b))/a, 0.0
	if far != 0 {
		near = c / a / far // A subtraction could lose the sign of this root.
	}
	if control < 0 {
		far, near = -far, -near
	}
	return figure.Between(min(near, far), max(near, far))
}

func logChoose(n, k float64) float64 {
	all, _ := math.Lgamma(n + 1)
	chosen, _ := math.Lgamma(k + 1)
	rest, _ := math.Lgamma(n - k + 1)
	return all - chosen - rest
}
