package stats

import (
	"fmt"
	"math"

	"gonum.org/v1/gonum/mathext"
)

// Estimate is a result with its standard error.
type Estimate struct {
	Value Number `json:"value"`
	SE    Number `json:"se"`
}

// usable reports whether e has a value and a positive standard error, as inverse-variance weighting requires.
func (e Estimate) usable() bool { return e.Value.Defined && e.SE.Defined && e.SE.Value > 0 }

// Heterogeneity is the result of testing whether an effect differs between segments.
type Heterogeneity struct {
	Test   ChiSquare `json:"test"`   // Cochran's Q test of the interaction between treatment and segment
	Share  Number    `json:"share"`  // I²: the fraction of the variation between segments that chance does not explain
	Common Estimate  `json:"common"` // the pooled effect, assuming that all segments have the same effect
}

// Heterogeneous tests whether segments have the same effect, using Cochran's Q (Cochran 1954, Biometrics 10:101) and
// I² (Higgins and Thompson 2002, Statistics in Medicine 21:1539). Use it before trusting an effect that is significant
// in only some segments. The segments must be disjoint. The estimates can be of any kind, but must all be of the same
// kind.
//
// Estimates without a positive standard error are ignored. Test and Share are undefined if fewer than two estimates
// remain.
func Heterogeneous(effects []Estimate) Heterogeneity {
	var weights, sum float64
	df := -1
	for _, e := range effects {
		if e.usable() {
			weight := 1 / e.SE.Value / e.SE.Value
			weights += weight
			sum += weight * e.Value.Value
			df++
		}
	}
	if df < 0 {
		return Heterogeneity{}
	}
	common := sum / weights
	result := Heterogeneity{Common: Estimate{Value: number(common), SE: number(math.Sqrt(1 / weights))}}
	if df == 0 {
		return result
	}
	var q float64
	for _, e := range effects {
		if e.usable() {
			z := (e.Value.Value - common) / e.SE.Value
			q += z * z
		}
	}
	result.Test = chiSquare(q, df)
	result.Share = number(max(0, 1-float64(df)/q))
	return result
}

func chiSquare(statistic float64, df int) ChiSquare {
	return ChiSquare{Statistic: number(statistic), DF: df, P: number(mathext.GammaIncRegComp(float64(df)/2, statistic/2))}
}

// PostStratified compares the means of a metric as if each segment had the same share in both arms, by weighting the
// segments' means with the segments' sizes. This removes the variance that the segments explain, and the bias that
// arises if one segment was treated more often than another (Miratrix, Sekhon and Yu 2013, JRSS B 75:369). control and
// treatment list the same segments, and every unit is in exactly one segment. The test uses the normal approximation,
// so DF is undefined. The lift is as in [WelchT].
//
// All results are undefined if a segment has units in only one arm. The test and both intervals are undefined if a
// segment has a single unit in an arm; merge such a segment with another. Errors are as in WelchT.
func PostStratified(control, treatment []Summary, alpha float64) (MeanTest, error) {
	if err := validateAlpha(alpha); err != nil {
		return MeanTest{}, err
	}
	if len(control) != len(treatment) {
		reason := fmt.Sprintf("has %d segments, but the control has %d; the numbers must be equal", len(treatment), len(control))
		return MeanTest{}, &InvalidError{Field: "treatment", Reason: reason}
	}
	var units float64
	for i := range control {
		if err := control[i].validate(fmt.Sprintf("control[%d]", i)); err != nil {
			return MeanTest{}, err
		}
		if err := treatment[i].validate(fmt.Sprintf("treatment[%d]", i)); err != nil {
			return MeanTest{}, err
		}
		units += float64(control[i].N) + float64(treatment[i].N)
	}
	if units == 0 {
		return MeanTest{}, nil
	}
	var c, t armEstimate
	testable := true
	for i := range control {
		size := float64(control[i].N) + float64(treatment[i].N)
		if size == 0 {
			continue
		}
		if control[i].N == 0 || treatment[i].N == 0 {
			return MeanTest{}, nil
		}
		testable = testable && control[i].N > 1 && treatment[i].N > 1
		c.addSegment(size/units, control[i])
		t.addSegment(size/units, treatment[i])
	}
	if !testable || c.squaredSE+t.squaredSE == 0 {
		return compareArms(armEstimate{value: c.value}, armEstimate{value: t.value}, 0), nil
	}
	test := compareArms(c, t, normalCritical(alpha))
	test.P = number(normalTwoSided((t.value - c.value) / math.Sqrt(c.squaredSE+t.squaredSE)))
	return test, nil
}

// addSegment adds a segment's weighted mean and its variance to the estimate.
func (s *armEstimate) addSegment(weight float64, segment Summary) {
	s.value += weight * segment.Mean().Value
	s.squaredSE += weight * weight * segment.Variance().Value / float64(segment.N)
}
