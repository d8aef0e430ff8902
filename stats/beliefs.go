package stats

import (
	"fmt"
	"math"
	"slices"

	"gonum.org/v1/gonum/integrate/quad"
)

// Belief is what its data say about one arm in Bayes' sense.
type Belief struct {
	Mean     Number   `json:"mean"`
	SD       Number   `json:"sd"`
	Interval Interval `json:"interval"` // holds the truth with probability 1 - alpha
	Best     Number   `json:"best"`     // the probability that no arm is higher
	Loss     Number   `json:"loss"`     // what is lost on average by choosing this arm instead of the best
}

// BelieveRates returns the beliefs about the conversion rates of all arms, after a beta
// distribution with parameters a and b that holds for each before its first unit; 1 and 1
// take all rates for equally likely (Gelman et al. 2013, Bayesian Data Analysis, section 2.4).
// They come from a quadrature, not from random numbers: the same counts have the same beliefs.
//
// Beliefs may be looked at any time, but an experiment that ends once an arm is probably the
// best is wrong more often than the probability says. Impossible counts, a and b that are not
// positive and an alpha outside (0, 1) are an [*InvalidError].
func BelieveRates(arms []Proportion, a, b, alpha float64) ([]Belief, error) {
	if err := validateAlpha(alpha); err != nil {
		return nil, err
	}
	if !(a > 0 && b > 0) || math.IsInf(a+b, 1) {
		return nil, &InvalidError{Field: "prior", Reason: fmt.Sprintf("there is no beta distribution with %g and %g", a, b)}
	}
	beliefs := make([]Belief, len(arms))
	posteriors := make([]posterior, len(arms))
	for i, arm := range arms {
		if err := arm.validate(fmt.Sprintf("arms[%d]", i)); err != nil {
			return nil, err
		}
		a, b := a+float64(arm.Successes), b+float64(arm.N-arm.Successes)
		posteriors[i] = logOdds(a, b)
		low, high := posteriors[i].interval(alpha)
		beliefs[i] = Belief{
			Mean:     number(a / (a + b)),
			SD:       number(math.Sqrt(a / (a + b) * b / (a + b) / (a + b + 1))),
			Interval: interval(rateAt(low), rateAt(high)),
		}
	}
	// Log odds have no edges, and tails that fall exponentially.
	compete(beliefs, posteriors, func(odds float64) float64 { return rateAt(odds) * rateAt(-odds) })
	return beliefs, nil
}

// BelieveMeans returns the beliefs about the means of all arms, or other estimates that are
// normal, after a normal distribution that holds for each before its first unit; one that is
// undefined takes all means for equally likely (Gelman et al. 2013, section 2.5). An arm
// without a standard error above zero has no belief and does not count. An alpha outside
// (0, 1) is an [*InvalidError]. For what the beliefs promise see [BelieveRates].
func BelieveMeans(arms []Estimate, prior Estimate, alpha float64) ([]Belief, error) {
	if err := validateAlpha(alpha); err != nil {
		return nil, err
	}
	critical := normalCritical(alpha)
	believed := make([]Belief, 0, len(arms))
	posteriors := make([]posterior, 0, len(arms))
	for _, arm := range arms {
		if !arm.usable() {
			continue
		}
		mean, sd := arm.Value.Value, arm.SE.Value
		if prior.usable() {
			weight := 1 / (1 + sd*sd/prior.SE.Value/prior.SE.Value) // of the data
			mean = weight*mean + (1-weight)*prior.Value.Value
			sd *= math.Sqrt(weight)
		}
		believed = append(believed, Belief{Mean: number(mean), SD: number(sd), Interval: interval(mean-critical*sd, mean+critical*sd)})
		posteriors = append(posteriors, newPosterior(mean, sd, func(x float64) float64 { return -x / sd * x / sd / 2 }))
	}
	compete(believed, posteriors, func(float64) float64 { return 1 })
	beliefs := make([]Belief, len(arms))
	for i, arm := range arms {
		if arm.usable() {
			beliefs[i], believed = believed[0], believed[1:]
		}
	}
	return beliefs, nil
}

// posterior is a distribution on a scale without edges.
type posterior struct {
	center      float64
	log         func(distance float64) float64 // of the density, less that in the center
	ends        []float64                      // of panels where the density is close to a polynomial
	left, right []float64                      // its integrals to both sides of the ends
	total       float64
	at, weights []float64 // of the quadrature from 0 to 1: to find them takes longer than to use them
}

// newPosterior takes roughly the mean and the standard deviation.
func newPosterior(center, scale float64, log func(distance float64) float64) posterior {
	p := posterior{center: center, log: log, ends: []float64{center}}
	p.at, p.weights = make([]float64, quadraturePoints), make([]float64, quadraturePoints)
	quad.Legendre{}.FixedLocations(p.at, p.weights, 0, 1)
	// The last ones are for the tails of log odds after no conversion.
	for _, span := range []float64{1, 2, 3, 4.5, 7, 11, 18, 40} {
		p.ends = append(p.ends, center-span*scale, center+span*scale)
	}
	slices.Sort(p.ends)
	last := len(p.ends) - 1
	p.left, p.right = make([]float64, last+1), make([]float64, last+1)
	for i := range last {
		p.left[i+1] = p.left[i] + p.panel(p.ends[i], p.ends[i+1])
		p.right[last-i-1] = p.right[last-i] + p.panel(p.ends[last-i-1], p.ends[last-i])
	}
	p.total = p.left[last]
	return p
}

// logOdds is how the log odds of a rate are distributed that has a beta distribution. gonum's
// incomplete beta function would do for thousands of units, but not for millions.
func logOdds(a, b float64) posterior {
	scale := math.Sqrt(1/a + 1/b + 0.5/a/a + 0.5/b/b)
	return newPosterior(math.Log(a/b), scale, func(distance float64) float64 {
		// Both are the same; the exponential function must not overflow.
		if distance > 0 {
			return -b*distance - (a+b)*math.Log1p(b/(a+b)*math.Expm1(-distance))
		}
		return a*distance - (a+b)*math.Log1p(a/(a+b)*math.Expm1(distance))
	})
}

// rateAt is the rate with these log odds, and that of the negative odds its complement.
func rateAt(odds float64) float64 { return 1 / (1 + math.Exp(-odds)) }

const quadraturePoints = 24 // for each panel

// panel integrates the density between two points with no end between them.
func (p posterior) panel(from, to float64) float64 {
	if from >= to {
		return 0
	}
	var sum float64
	for i, x := range p.at {
		sum += p.weights[i] * math.Exp(p.log(from-p.center+x*(to-from)))
	}
	return sum * (to - from)
}

func (p posterior) below(x float64) float64 {
	switch next, _ := slices.BinarySearch(p.ends, x); next {
	case 0:
		return 0
	case len(p.ends):
		return 1
	default:
		return (p.left[next-1] + p.panel(p.ends[next-1], x)) / p.total
	}
}

func (p posterior) above(x float64) float64 {
	switch next, _ := slices.BinarySearch(p.ends, x); next {
	case 0:
		return 1
	case len(p.ends):
		return 0
	default:
		return (p.right[next] + p.panel(x, p.ends[next])) / p.total
	}
}

// logBelow is the logarithm of below, which keeps what little is missing to 1.
func (p posterior) logBelow(x float64) float64 {
	if x < p.center {
		return math.Log(p.below(x))
	}
	return math.Log1p(-p.above(x))
}

func (p posterior) interval(alpha float64) (low, high float64) {
	first, last := p.ends[0], p.ends[len(p.ends)-1]
	return bisect(first, last, func(x float64) bool { return p.below(x) < alpha/2 }),
		bisect(last, first, func(x float64) bool { return p.above(x) < alpha/2 })
}

func sumWithout(values []float64, left int) float64 {
	var sum float64
	for i, v := range values {
		if i != left {
			sum += v
		}
	}
	return sum
}

// compete sets how likely each arm is the best, and what is lost with it. Slope is how fast
// the value grows with the scale of the posteriors.
func compete(beliefs []Belief, posteriors []posterior, slope func(x float64) float64) {
	var ends []float64
	for _, p := range posteriors {
		ends = append(ends, p.ends...)
	}
	slices.Sort(ends)
	ends = slices.Compact(ends)
	var at, weights [quadraturePoints]float64
	best, loss := make([]float64, len(beliefs)), make([]float64, len(beliefs))
	below := make([]float64, len(beliefs)) // as logarithms
	for panel := 1; panel < len(ends); panel++ {
		quad.Legendre{}.FixedLocations(at[:], weights[:], ends[panel-1], ends[panel])
		for k, x := range at {
			for i, p := range posteriors {
				below[i] = p.logBelow(x)
			}
			for i, p := range posteriors {
				others := sumWithout(below, i)
				best[i] += weights[k] * math.Exp(p.log(x-p.center)+others) / p.total
				loss[i] -= weights[k] * slope(x) * math.Exp(below[i]) * math.Expm1(others)
			}
		}
	}
	for i, p := range posteriors {
		if p.total > 0 { // not if a mean has no digits for its standard error
			beliefs[i].Best, beliefs[i].Loss = number(best[i]), number(loss[i])
		}
	}
}
