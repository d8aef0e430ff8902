package stats

import "math"

// watchedUnits is the sample size for which Watched is tuned to be most sensitive.
const watchedUnits = 5000

// Watched returns an always-valid p-value: under the null hypothesis, the probability that it ever falls below a
// threshold while units arrive is at most that threshold. statistic is a chi-square statistic over the given number of
// units, or the square of a z statistic with df 1. Watched mixes the likelihood ratio over normal alternatives (Robbins
// 1970, "Statistical methods related to the law of the iterated logarithm", Annals of Mathematical Statistics 41:1397).
// Like the statistic itself, it needs enough units for their means to be normally distributed.
func Watched(statistic float64, df int, units int64) float64 {
	const alpha = 0.05
	most := -2 * math.Log(alpha)
	spread := float64(units) * (most + math.Log(most+1)) / watchedUnits
	log := float64(df)/2*math.Log1p(spread) - statistic/2*spread/(1+spread)
	return math.Min(1, math.Exp(log))
}
