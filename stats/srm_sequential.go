package stats

import "math"

// priorUnits is the concentration of the Dirichlet prior, expressed as a number of units. A higher value detects small
// and late mismatches better, and a lower value detects large mismatches earlier.
const priorUnits = 10_000

// WatchedSplit is a sequential sample ratio mismatch (SRM) test, the always-valid version of [ChiSquareGOF]. If units
// are assigned according to the weights, the probability that the p-value ever falls below a threshold is at most that
// threshold, even with few units. The p-value is the inverse of the Bayes factor between a Dirichlet prior centered on
// the weights and the weights themselves (Lindon and Malek 2022, "Anytime-valid inference for multinomial count data",
// NeurIPS; arXiv 2011.03567).
//
// The p-value is 0 if a category of weight zero has units. It is undefined if nothing was observed or only one category
// has a weight. Errors are as in ChiSquareGOF.
func WatchedSplit(observed []int64, weights []float64) (Number, error) {
	if err := validateCountsAndWeights(observed, weights); err != nil {
		return Number{}, err
	}
	shares := normalize(weights)
	categories := 0
	var units float64
	for i, share := range shares {
		units += float64(observed[i])
		if share > 0 {
			categories++
		} else if observed[i] > 0 {
			return number(0), nil
		}
	}
	if units == 0 || categories < 2 {
		return Number{}, nil
	}
	// The Bayes factor is a quotient of gamma functions whose logarithms are about units·log(units), so computing it
	// directly would lose most digits. By Stirling's formula, the large terms add up to the Kullback-Leibler divergence
	// of the posterior shares from the weights, which avoids that cancellation.
	logBayesFactor := math.Log1p(units/priorUnits)/2 - stirling(priorUnits+units) + stirling(priorUnits)
	for i, share := range shares {
		if share == 0 {
			continue
		}
		prior := priorUnits * share
		count := float64(observed[i])
		surplus := (count - units*share) / share / (priorUnits + units) // relative excess of the posterior share over the weight
		if math.IsInf(surplus, 1) {                                     // possible for a share close to 0
			return number(0), nil
		}
		logBayesFactor += (priorUnits + units) * share * ((1+surplus)*math.Log1p(surplus) - surplus)
		logBayesFactor += stirling(prior+count) - stirling(prior) - math.Log1p(count/prior)/2
	}
	return number(math.Min(1, math.Exp(-logBayesFactor))), nil
}

// stirling returns the remainder of Stirling's approximation of the log-gamma function (Abramowitz and Stegun 1964,
// formula 6.1.41).
func stirling(z float64) float64 {
	if z < 20 {
		log, _ := math.Lgamma(z)
		return log - (z-0.5)*math.Log(z) + z - math.Log(2*math.Pi)/2
	}
	z2 := z * z
	return (1./12 - (1./360-(1./1260-1./1680/z2)/z2)/z2) / z
}
