package stats

import "math"

// tunedUnits is the sample size for which Watched is tuned to be most sensitive.
const tunedUnits = 5000

// Watched returns an always-valid p-value: under the null hypothesis, the probability that it ever falls below a
// threshold while units arrive is at most that threshold. statistic is a chi-square statistic over the given number of
// units, or the square of a z statistic with df 1. Watched mixes the likelihood ratio over normal alternatives (Robbins
// 1970, "Statistical methods related to the law of the iterated logarithm", Annals of Mathematical Statistics 41:1397).
// Like the statistic itself, it needs enough units for their means to be normally distributed.
func Watched(statistic float64, df int, units int64) float64 {
	const alpha = 0.05
	// The variance of the mixture is chosen to make the test most sensitive at tunedUnits and this alpha.
	logTerm := -2 * math.Log(alpha)
	mixture := float64(units) * (logTerm + math.Log(logTerm+1)) / tunedUnits
	logP := float64(df)/2*math.Log1p(mixture) - statistic/2*mixture/(1+mixture)
	return math.Min(1, math.Exp(logP))
}
