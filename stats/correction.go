package stats

import (
	"cmp"
	"slices"
)

// Holm adjusts the p-values of a family of tests, such as all treatments on all goal metrics, so that the family-wise
// error rate is at most alpha (Holm 1979, Scandinavian Journal of Statistics 6:65). The result has the order of the
// input. Undefined p-values stay undefined and do not count as tests.
func Holm(p []Number) []Number {
	adjusted, order := rankPValues(p)
	runningMax := 0.0
	for rank, i := range order {
		runningMax = max(runningMax, min(1, float64(len(order)-rank)*p[i].Value))
		adjusted[i] = number(runningMax)
	}
	return adjusted
}

// BenjaminiHochberg adjusts the p-values of many exploratory tests so that the false discovery rate is at most alpha,
// provided that the tests are independent or positively dependent (Benjamini and Hochberg 1995, JRSS B 57:289). Order
// and undefined p-values are handled as in [Holm].
func BenjaminiHochberg(p []Number) []Number {
	adjusted, order := rankPValues(p)
	runningMin := 1.0
	for rank, i := range slices.Backward(order) {
		runningMin = min(runningMin, float64(len(order))/float64(rank+1)*p[i].Value)
		adjusted[i] = number(runningMin)
	}
	return adjusted
}

// rankPValues returns a zeroed slice for the adjusted p-values, and the indexes of the defined p-values in ascending
// order of value.
func rankPValues(p []Number) (adjusted []Number, order []int) {
	for i, v := range p {
		if v.Defined {
			order = append(order, i)
		}
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(p[a].Value, p[b].Value) })
	return make([]Number, len(p)), order
}
