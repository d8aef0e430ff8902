package stats

import "math"

// ProportionTest compares the conversion rates of two treatments.
type ProportionTest struct {
	Difference Effect `json:"difference"`
	Lift       Effect `json:"lift"`
	Z          Number `json:"z"`
	P          Number `json:"p"`
}

// TwoProportions compares the conversion rates of treatment and control. It computes:
//
//   - The pooled two-proportion z test and its p-value, which are undefined if no
//     unit or every unit converted (Fleiss, Levin and Paik 2003, section 3.2; z² is
//     Pearson's chi-square of the 2x2 table).
//   - The interval of the difference by Newcombe's hybrid score method (Newcombe
//     1998, Statistics in Medicine 17:873, method 10). Unlike Wald's interval, it
//     stays within [-1, 1], has a nonzero width at rates of 0 and 1, and keeps its
//     nominal coverage at the low rates that are common in practice. For large counts
//     the two intervals agree.
//   - The lift, treatment rate / control rate - 1, with Katz's log interval
//     (Katz et al. 1978, Biometrics 34:469). The lift is undefined if no control unit
//     converted. Its interval is also undefined if no treatment unit converted, or if
//     all units of both arms converted.
//
// The test and the intervals use different standard errors, so they could disagree when the p-value is close to alpha.
// In that case the interval's end nearest to zero is derived from the test (Miettinen and Nurminen's score interval),
// so the results are always consistent.
//
// All results are undefined if an arm has no units. Impossible counts and an alpha outside (0, 1) are an
// [*InvalidError].
func TwoProportions(control, treatment Proportion, alpha float64) (ProportionTest, error) {
	if err := control.validate("control"); err != nil {
		return ProportionTest{}, err
	}
	if err := treatment.validate("treatment"); err != nil {
		return ProportionTest{}, err
	}
	if err := validateAlpha(alpha); err != nil {
		return ProportionTest{}, err
	}
	if control.N == 0 || treatment.N == 0 {
		return ProportionTest{}, nil
	}
	critical := normalCritical(alpha)
	diff := treatment.rate() - control.rate()
	z := pooledZ(control, treatment)
	test := ProportionTest{
		Difference: Effect{Estimate: number(diff), Interval: newcombe(control, treatment, critical)},
		Lift:       ratioLift(control, treatment, critical),
		Z:          number(z),
		P:          number(normalTwoSided(z)),
	}
	if test.Z.Defined {
		test.Difference.Interval = alignWithTest(test.Difference.Interval, diff, critical, 1, func(difference float64) float64 {
			return rateHypothesis{factor: 1, shift: difference}.score(control, treatment)
		})
	}
	return test, nil
}

// pooledZ returns the pooled two-proportion z statistic, or NaN if the pooled rate is 0 or 1.
func pooledZ(c, t Proportion) float64 {
	nc, nt := float64(c.N), float64(t.N)
	successes := float64(c.Successes) + float64(t.Successes)
	failures := float64(c.N-c.Successes) + float64(t.N-t.Successes)
	n := nc + nt
	se := math.Sqrt(successes / n * (failures / n) * (1/nc + 1/nt))
	return (t.rate() - c.rate()) / se
}

// newcombe returns the interval of the difference of two rates. It adds, in quadrature, the distances from each rate to
// the ends of that rate's Wilson interval for the critical value z.
func newcombe(c, t Proportion, z float64) Interval {
	diff := t.rate() - c.rate()
	lowC, highC := wilson(c, z)
	lowT, highT := wilson(t, z)
	return interval(
		diff-math.Hypot(t.rate()-lowT, highC-c.rate()),
		diff+math.Hypot(highT-t.rate(), c.rate()-lowC),
	)
}

// wilson is the score interval of one rate (Wilson 1927, JASA 22:209).
func wilson(p Proportion, z float64) (low, high float64) {
	n, rate := float64(p.N), p.rate()
	shrink := 1 + z*z/n
	center := (rate + z*z/(2*n)) / shrink
	half := z * math.Sqrt(rate*p.complement()/n+z*z/(4*n*n)) / shrink
	// Rounding must not move an end to the other side of the rate, nor past 0 or 1.
	return min(max(center-half, 0), rate), max(min(center+half, 1), rate)
}

// ratioLift returns the lift of t over c with Katz's log interval, for the critical value z.
func ratioLift(c, t Proportion, z float64) Effect {
	if c.Successes == 0 {
		return Effect{}
	}
	ratio := t.rate() / c.rate()
	lift := Effect{Estimate: number((t.rate() - c.rate()) / c.rate())}
	variance := t.complement()/float64(t.Successes) + c.complement()/float64(c.Successes)
	if t.Successes == 0 || variance == 0 {
		return lift
	}
	half := z * math.Sqrt(variance)
	logs := alignWithTest(interval(math.Log(ratio)-half, math.Log(ratio)+half), math.Log(ratio), z, 100, func(logRatio float64) float64 {
		return rateHypothesis{factor: math.Exp(logRatio)}.score(c, t)
	})
	lift.Interval = interval(math.Expm1(logs.Low), math.Expm1(logs.High))
	return lift
}
