package stats

import (
	"fmt"
	"math"
	"slices"

	"gonum.org/v1/gonum/integrate/quad"
)

// Belief summarizes the Bayesian posterior distribution of one arm.
type Belief struct {
	Mean     Number   `json:"mean"`
	SD       Number   `json:"sd"`
	Interval Interval `json:"interval"` // credible interval with probability 1 - alpha
	Best     Number   `json:"best"`     // probability that this arm is the best (highest)
	Loss     Number   `json:"loss"`     // expected loss from choosing this arm instead of the best arm
}

// BelieveRates returns the posteriors of the conversion rates of all arms, given a Beta(a, b) prior. Beta(1, 1) is the
// uniform prior (Gelman et al. 2013, Bayesian Data Analysis, section 2.4). The results come from numerical integration,
// not from sampling, so they are deterministic.
//
// Posteriors may be inspected at any time, but stopping an experiment as soon as an arm is probably the best leads to
// more wrong decisions than that probability suggests. BelieveRates returns an [*InvalidError] for impossible counts, a
// non-positive a or b, or an alpha outside (0, 1).
func BelieveRates(arms []Proportion, a, b, alpha float64) ([]Belief, error) {
	if err := validateAlpha(alpha); err != nil {
		return nil, err
	}
	if !(a > 0 && b > 0) || math.IsInf(a+b, 1) {
		return nil, &InvalidError{Field: "prior", Reason: fmt.Sprintf("the parameters of the beta distribution must be positive and finite, but are %g and %g", a, b)}
	}
	beliefs := make([]Belief, len(arms))
	posteriors := make([]posterior, len(arms))
	for i, arm := range arms {
		if err := arm.validate(fmt.Sprintf("arms[%d]", i)); err != nil {
			return nil, err
		}
		a, b := a+float64(arm.Successes), b+float64(arm.N-arm.Successes)
		posteriors[i] = logOddsPosterior(a, b)
		low, high := posteriors[i].interval(alpha)
		beliefs[i] = Belief{
			Mean:     number(a / (a + b)),
			SD:       number(math.Sqrt(a / (a + b) * b / (a + b) / (a + b + 1))),
			Interval: interval(logistic(low), logistic(high)),
		}
	}
	// Integrate on the log-odds scale, which is unbounded and has exponential tails.
	setBestAndLoss(beliefs, posteriors, func(odds float64) float64 { return logistic(odds) * logistic(-odds) })
	return beliefs, nil
}

// BelieveMeans returns the posteriors of the means of all arms, or of other normally distributed estimates, given a
// normal prior. An undefined prior is flat (Gelman et al. 2013, section 2.5). An arm without a positive standard error
// is ignored and gets an undefined Belief. An alpha outside (0, 1) is an [*InvalidError]. See [BelieveRates] for a
// caveat about early stopping.
func BelieveMeans(arms []Estimate, prior Estimate, alpha float64) ([]Belief, error) {
	if err := validateAlpha(alpha); err != nil {
		return nil, err
	}
	critical := normalCritical(alpha)
	usableBeliefs := make([]Belief, 0, len(arms))
	posteriors := make([]posterior, 0, len(arms))
	for _, arm := range arms {
		if !arm.usable() {
			continue
		}
		mean, sd := arm.Value.Value, arm.SE.Value
		if prior.usable() {
			weight := 1 / (1 + sd*sd/prior.SE.Value/prior.SE.Value) // weight of the data, as opposed to the prior
			mean = weight*mean + (1-weight)*prior.Value.Value
			sd *= math.Sqrt(weight)
		}
		usableBeliefs = append(usableBeliefs, Belief{Mean: number(mean), SD: number(sd), Interval: interval(mean-critical*sd, mean+critical*sd)})
		posteriors = append(posteriors, newPosterior(mean, sd, func(x float64) float64 { return -x / sd * x / sd / 2 }))
	}
	setBestAndLoss(usableBeliefs, posteriors, func(float64) float64 { return 1 })
	beliefs := make([]Belief, len(arms))
	for i, arm := range arms {
		if arm.usable() {
			beliefs[i], usableBeliefs = usableBeliefs[0], usableBeliefs[1:]
		}
	}
	return beliefs, nil
}

// posterior is a distribution on an unbounded scale, prepared for piecewise numerical integration.
type posterior struct {
	center         float64
	logDensity     func(distance float64) float64 // log density, relative to the density at the center
	ends           []float64                      // boundaries of the integration panels, within which the density is nearly polynomial
	left, right    []float64                      // integrals of the density to the left and right of each boundary
	total          float64                        // integral of the density over all panels
	nodes, weights []float64                      // quadrature nodes and weights on [0, 1], cached because they are slow to compute
}

// newPosterior returns the distribution with the given log density. The center and the scale should approximate its
// mean and standard deviation.
func newPosterior(center, scale float64, logDensity func(distance float64) float64) posterior {
	p := posterior{center: center, logDensity: logDensity, ends: []float64{center}}
	p.nodes, p.weights = make([]float64, quadraturePoints), make([]float64, quadraturePoints)
	quad.Legendre{}.FixedLocations(p.nodes, p.weights, 0, 1)
	// The widest spans cover the long tail that the log odds have when no unit converted.
	for _, span := range []float64{1, 2, 3, 4.5, 7, 11, 18, 40} {
		p.ends = append(p.ends, center-span*scale, center+span*scale)
	}
	slices.Sort(p.ends)
	last := len(p.ends) - 1
	p.left, p.right = make([]float64, last+1), make([]float64, last+1)
	for i := range last {
		p.left[i+1] = p.left[i] + p.integrate(p.ends[i], p.ends[i+1])
		p.right[last-i-1] = p.right[last-i] + p.integrate(p.ends[last-i-1], p.ends[last-i])
	}
	p.total = p.left[last]
	return p
}

// logOddsPosterior returns the distribution of the log odds of a Beta(a, b) rate. gonum's incomplete beta function is
// not used because it is adequate for thousands of units but not for millions.
func logOddsPosterior(a, b float64) posterior {
	scale := math.Sqrt(1/a + 1/b + 0.5/a/a + 0.5/b/b)
	return newPosterior(math.Log(a/b), scale, func(distance float64) float64 {
		// The two formulas are equivalent. Choose the one whose exponential cannot overflow.
		if distance > 0 {
			return -b*distance - (a+b)*math.Log1p(b/(a+b)*math.Expm1(-distance))
		}
		return a*distance - (a+b)*math.Log1p(a/(a+b)*math.Expm1(distance))
	})
}

// logistic converts log odds to a rate. logistic(-x) is 1 - logistic(x).
func logistic(odds float64) float64 { return 1 / (1 + math.Exp(-odds)) }

const quadraturePoints = 24 // per panel

// integrate returns the integral of the density between two points of the same panel.
func (p posterior) integrate(from, to float64) float64 {
	if from >= to {
		return 0
	}
	var sum float64
	for i, x := range p.nodes {
		sum += p.weights[i] * math.Exp(p.logDensity(from-p.center+x*(to-from)))
	}
	return sum * (to - from)
}

func (p posterior) cdf(x float64) float64 {
	switch next, _ := slices.BinarySearch(p.ends, x); next {
	case 0:
		return 0
	case len(p.ends):
		return 1
	default:
		return (p.left[next-1] + p.integrate(p.ends[next-1], x)) / p.total
	}
}

func (p posterior) survival(x float64) float64 {
	switch next, _ := slices.BinarySearch(p.ends, x); next {
	case 0:
		return 1
	case len(p.ends):
		return 0
	default:
		return (p.right[next] + p.integrate(x, p.ends[next])) / p.total
	}
}

// logCDF returns the logarithm of the CDF, without losing precision where the CDF is close to 1.
func (p posterior) logCDF(x float64) float64 {
	if x < p.center {
		return math.Log(p.cdf(x))
	}
	return math.Log1p(-p.survival(x))
}

// interval returns the equal-tailed credible interval with probability 1 - alpha.
func (p posterior) interval(alpha float64) (low, high float64) {
	first, last := p.ends[0], p.ends[len(p.ends)-1]
	return bisect(first, last, func(x float64) bool { return p.cdf(x) < alpha/2 }),
		bisect(last, first, func(x float64) bool { return p.survival(x) < alpha/2 })
}

func sumWithout(values []float64, skip int) float64 {
	var sum float64
	for i, v := range values {
		if i != skip {
			sum += v
		}
	}
	return sum
}

// setBestAndLoss sets each arm's probability of being the best and its expected loss. slope is the derivative of the
// metric's value with respect to the scale of the posteriors.
func setBestAndLoss(beliefs []Belief, posteriors []posterior, slope func(x float64) float64) {
	var ends []float64
	for _, p := range posteriors {
		ends = append(ends, p.ends...)
	}
	slices.Sort(ends)
	ends = slices.Compact(ends)
	var nodes, weights [quadraturePoints]float64
	best, loss := make([]float64, len(beliefs)), make([]float64, len(beliefs))
	logCDFs := make([]float64, len(beliefs)) // log CDF of each arm
	for panel := 1; panel < len(ends); panel++ {
		quad.Legendre{}.FixedLocations(nodes[:], weights[:], ends[panel-1], ends[panel])
		for k, x := range nodes {
			for i, p := range posteriors {
				logCDFs[i] = p.logCDF(x)
			}
			for i, p := range posteriors {
				others := sumWithout(logCDFs, i)
				best[i] += weights[k] * math.Exp(p.logDensity(x-p.center)+others) / p.total
				loss[i] -= weights[k] * slope(x) * math.Exp(logCDFs[i]) * math.Expm1(others)
			}
		}
	}
	for i, p := range posteriors {
		if p.total > 0 { // zero if the standard error is below the floating-point precision of the mean
			beliefs[i].Best, beliefs[i].Loss = number(best[i]), number(loss[i])
		}
	}
}
