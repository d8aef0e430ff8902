package stats

import (
	"math"

	"github.com/xpd-platform/xpd/internal/student"
)

// MeanTest compares the means of a metric in two treatments.
type MeanTest struct {
	Difference Effect `json:"difference"`
	Lift       Effect `json:"lift"`
	SE         Number `json:"se"` // standard error of the difference
	DF         Number `json:"df"` // degrees of freedom; undefined if the test uses the normal approximation
	T          Number `json:"t"`  // the difference divided by SE; a z statistic if DF is undefined
	P          Number `json:"p"`
	LiftSE     Number `json:"lift_se"` // delta-method standard error of the lift
}

// WelchT compares treatment with control without assuming equal variances. It computes:
//
//   - Welch's t test with Satterthwaite's degrees of freedom (Welch 1947,
//     Biometrika 34:28; Satterthwaite 1946, Biometrics Bulletin 2:110), and the t
//     interval of the difference.
//   - The lift, difference / |control mean|, with the delta-method standard error
//     (Deng, Knoblich and Lu 2018, KDD, section 3) and Fieller's interval (Fieller
//     1954, JRSS B 16:175). That interval contains all lifts that the t test does not
//     reject, so it excludes zero exactly when the interval of the difference does,
//     however noisy the control is.
//
// The difference is undefined if an arm has no units. The test and both intervals are undefined if an arm has fewer
// than two units or neither arm has variance. The lift is undefined if the control mean is zero. The lift's interval is
// also undefined if all treatment values are zero, or if the control mean is not significantly different from zero,
// because no lift can be ruled out then. Inconsistent sums and an alpha outside (0, 1) are an [*InvalidError].
func WelchT(control, treatment Summary, alpha float64) (MeanTest, error) {
	if err := control.validate("control"); err != nil {
		return MeanTest{}, err
	}
	if err := treatment.validate("treatment"); err != nil {
		return MeanTest{}, err
	}
	if err := validateAlpha(alpha); err != nil {
		return MeanTest{}, err
	}
	if control.N == 0 || treatment.N == 0 {
		return MeanTest{}, nil
	}
	c, t := armEstimate{value: control.Mean().Value}, armEstimate{value: treatment.Mean().Value}
	if control.N > 1 && treatment.N > 1 {
		c.squaredSE = control.Variance().Value / float64(control.N)
		t.squaredSE = treatment.Variance().Value / float64(treatment.N)
	}
	if c.squaredSE+t.squaredSE == 0 {
		return compareArms(c, t, 0), nil
	}
	df := satterthwaite(c.squaredSE, control.N, t.squaredSE, treatment.N)
	test := compareArms(c, t, student.Critical(alpha, df))
	test.DF, test.P = number(df), number(student.TwoSided((t.value-c.value)/math.Sqrt(c.squaredSE+t.squaredSE), df))
	return test, nil
}

// armEstimate is a mean or a quantile of one arm, with its squared standard error (0 if unknown).
type armEstimate struct{ value, squaredSE float64 }

// compareArms returns a MeanTest without the fields that depend on the distribution, DF and P. The intervals extend
// critical standard errors to each side.
func compareArms(control, treatment armEstimate, critical float64) MeanTest {
	diff := treatment.value - control.value
	test := MeanTest{Difference: Effect{Estimate: number(diff)}}
	if control.value != 0 {
		test.Lift.Estimate = number(diff / math.Abs(control.value))
	}
	se := math.Sqrt(control.squaredSE + treatment.squaredSE)
	if se == 0 {
		return test
	}
	half := critical * se
	test.Difference.Interval = interval(diff-half, diff+half)
	test.SE, test.T = number(se), number(diff/se)

	// The delta method combines the variances of both arms. The result is 0, and therefore uninformative, if the
	// treatment's value is a constant 0.
	base := control.value
	liftSE := math.Hypot(math.Sqrt(treatment.squaredSE), math.Sqrt(control.squaredSE)*(treatment.value/base)) / math.Abs(base)
	if test.Lift.Estimate.Defined && liftSE > 0 {
		test.LiftSE = number(liftSE)
		ends := fieller(diff/base, control.squaredSE/base/base, treatment.squaredSE/base/base, critical)
		if base < 0 && ends.Defined {
			ends.Low, ends.High = -ends.High, -ends.Low
		}
		test.Lift.Interval = ends
	}
	return test
}

// fieller returns Fieller's interval of the lift. The difference and the squared standard errors of control (squaredC) and
// treatment (squaredT) must be scaled so that the control mean is 1. The lifts that the test does not reject lie between
// the roots of a parabola. If the parabola opens downward, the interval is undefined.
func fieller(diff, squaredC, squaredT, critical float64) Interval {
	k := critical * critical
	opening := 1 - k*squaredC
	if opening <= 0 {
		return Interval{}
	}
	ratio := 1 + diff
	middle := diff + k*squaredC
	root := critical * math.Sqrt(max(squaredT+squaredC*ratio*ratio-k*squaredC*squaredT, 0))
	// Compute the root that is farther from zero directly, and derive the nearer root from the product of the roots. A
	// subtraction could lose the nearer root's sign to cancellation.
	far := (middle + math.Copysign(root, middle)) / opening
	half := critical * math.Hypot(math.Sqrt(squaredC), math.Sqrt(squaredT))
	near := (diff - half) * (diff + half) / opening / far
	return interval(min(near, far), max(near, far))
}

// satterthwaite returns the degrees of freedom for the squared standard errors of two means. It normalizes them first,
// because squaring them again could overflow or underflow.
func satterthwaite(squaredC float64, nC int64, squaredT float64, nT int64) float64 {
	shareC := squaredC / (squaredC + squaredT)
	shareT := squaredT / (squaredC + squaredT)
	return 1 / (shareC*shareC/float64(nC-1) + shareT*shareT/float64(nT-1))
}
