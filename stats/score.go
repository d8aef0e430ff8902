package stats

import "math"

// rateHypothesis is the hypothesis that treatment rate = factor · control rate + shift.
type rateHypothesis struct{ factor, shift float64 }

// score returns the distance of the observed rates from the hypothesis, in standard errors under the hypothesis
// (Miettinen and Nurminen 1985, Statistics in Medicine 4:213). For the hypothesis of equal rates, the score is the
// pooled z.
func (h rateHypothesis) score(c, t Proportion) float64 {
	rateC := h.controlRateMLE(c, t)
	rateT := h.factor*rateC + h.shift
	variance := rateT*(1-rateT)/float64(t.N) + h.factor*h.factor*rateC*(1-rateC)/float64(c.N)
	return (t.rate() - h.factor*c.rate() - h.shift) / math.Sqrt(max(variance, 0))
}

// controlRateMLE returns the maximum-likelihood estimate of the control rate under h. The likelihood has a single
// maximum, so bisection finds it.
func (h rateHypothesis) controlRateMLE(c, t Proportion) float64 {
	low, high := max(0, -h.shift/h.factor), min(1, (1-h.shift)/h.factor)
	return bisect(low, high, func(rate float64) bool {
		rateT := h.factor*rate + h.shift
		return float64(c.Successes)/rate+h.factor*float64(t.Successes)/rateT >
			float64(c.N-c.Successes)/(1-rate)+h.factor*float64(t.N-t.Successes)/(1-rateT)
	})
}

// bisect returns the last number on the way from trueAt to falseAt for which predicate is true. The predicate must be true
// up to some point and false after that point.
func bisect(trueAt, falseAt float64, predicate func(float64) bool) float64 {
	for range 100 {
		middle := trueAt + (falseAt-trueAt)/2
		if middle == trueAt || middle == falseAt {
			break
		}
		if predicate(middle) {
			trueAt = middle
		} else {
			falseAt = middle
		}
	}
	return trueAt
}

// alignWithTest makes the confidence interval i consistent with the score test. If the two disagree about significance,
// the interval's end nearest to zero is replaced with the last effect that the test does not reject. Effects are on a
// scale where 0 means no effect and limit is larger than every possible effect. score returns the test statistic for a
// hypothesized effect.
func alignWithTest(i Interval, estimate, critical, limit float64, score func(effect float64) float64) Interval {
	excludes := i.Low > 0 || i.High < 0
	significant := math.Abs(score(0)) > critical
	if !i.Defined || excludes == significant || estimate == 0 {
		return i
	}
	accepted := func(effect float64) bool { return math.Abs(score(effect)) <= critical }
	var end float64
	if significant {
		end = bisect(estimate, 0, accepted)
	} else {
		end = bisect(0, math.Copysign(limit, -estimate), accepted)
	}
	if estimate > 0 {
		i.Low = end
	} else {
		i.High = end
	}
	return i
}
