package stats

import (
	"fmt"
	"math"
	"slices"

	"gonum.org/v1/gonum/mathext"
)

// ChiSquareGOF is the chi-square goodness-of-fit test, which the sample ratio mismatch (SRM) check uses. It tests whether
// observed counts follow the weights, which need not add up to 1 (Pearson 1900, Philosophical Magazine 50:157). The
// weights must have been constant while all of the counted units were assigned. The p-value is an approximation that
// needs about five expected units per category.
//
// A category of weight zero must stay empty and does not count in DF. If it has
// units, the counts are impossible under the weights: P is 0 and the statistic,
// being infinite, is undefined. Statistic and P are undefined if nothing was
// observed, or if only one category has a weight.
//
// Slices of different length, negative counts, negative or non-finite weights and
// a lack of positive weights are an [*InvalidError].
func ChiSquareGOF(observed []int64, weights []float64) (ChiSquare, error) {
	if err := validateCountsAndWeights(observed, weights); err != nil {
		return ChiSquare{}, err
	}
	shares := normalize(weights)
	df := -1
	var units, unexpected float64
	for i, share := range shares {
		units += float64(observed[i])
		if share > 0 {
			df++
		} else {
			unexpected += float64(observed[i])
		}
	}
	switch {
	case unexpected > 0:
		return ChiSquare{DF: df, P: number(0)}, nil
	case units == 0 || df == 0:
		return ChiSquare{DF: df}, nil
	}
	var statistic float64
	for i, share := range shares {
		if share > 0 {
			expected := units * share
			deviation := float64(observed[i]) - expected
			statistic += deviation * (deviation / expected)
		}
	}
	p := 0.0
	if !math.IsInf(statistic, 1) { // infinity is possible for a share close to 0
		p = mathext.GammaIncRegComp(float64(df)/2, statistic/2)
	}
	return ChiSquare{Statistic: number(statistic), DF: df, P: number(p)}, nil
}

// normalize scales the weights to a sum of 1, without overflow on the way.
func normalize(weights []float64) []float64 {
	largest := slices.Max(weights)
	var sum float64
	for _, w := range weights {
		sum += w / largest
	}
	shares := make([]float64, len(weights))
	for i, w := range weights {
		shares[i] = w / largest / sum
	}
	return shares
}

func validateCountsAndWeights(observed []int64, weights []float64) error {
	if len(observed) != len(weights) {
		return &InvalidError{Field: "weights", Reason: fmt.Sprintf("got %d weights for %d counts; the numbers must be equal", len(weights), len(observed))}
	}
	for i, o := range observed {
		if o < 0 {
			return &InvalidError{Field: "observed", Reason: fmt.Sprintf("count %d of category %d is negative", o, i)}
		}
	}
	positive := false
	for i, w := range weights {
		if !(w >= 0) || math.IsInf(w, 1) {
			return &InvalidError{Field: "weights", Reason: fmt.Sprintf("the weight %g of category %d must be finite and not negative", w, i)}
		}
		positive = positive || w > 0
	}
	if !positive {
		return &InvalidError{Field: "weights", Reason: "at least one weight must be positive"}
	}
	return nil
}
