package robust

import (
	"math"

	"gonum.org/v1/gonum/mathext"

	"github.com/xpd-platform/xpd/internal/student"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Cells holds the mean of each combination of levels within one stratum, in the order of stats.Factorial. Each cell needs two units.
// Cells without any variance, such as quantiles, give estimates without a test.
type Cells struct {
	Weight float64 // relative to the other strata
	Means  []Mean
}

// CompareFactors returns the effects of stats.Factorial with other p-values and intervals. Like CompareMeans, it tests with each cell's own
// variance and with the pooled variance, and returns the larger p-values and the wider intervals. The t and F tests have the degrees of
// freedom of the least informative cell, which is conservative for any variances. contributors is as for WidenForSkew.
func CompareFactors(levels []int, strata []Cells, contributors, alpha float64) ([]stats.FactorialEffect, error) {
	own, pooled, df := estimateCells(strata)
	effects, err := stats.Factorial(levels, own, alpha)
	if err != nil {
		return nil, err
	}
	others, err := stats.Factorial(levels, pooled, alpha)
	if err != nil {
		return nil, err
	}
	critical := student.Critical(alpha, df)
	for i, other := range others {
		test := &effects[i].Test
		if test.P.Defined = test.P.Defined && other.Test.P.Defined; test.P.Defined {
			test.Statistic.Value = min(test.Statistic.Value, other.Test.Statistic.Value)
			test.P.Value = mathext.RegIncBeta(df/2, float64(test.DF)/2, df/(df+test.Statistic.Value))
		}
		for j := range other.Contrasts {
			c := &effects[i].Contrasts[j]
			if !c.P.Defined {
				c.Difference.Interval = stats.Interval{}
				continue
			}
			difference, se := c.Difference.Estimate.Value, max(c.SE.Value, other.Contrasts[j].SE.Value)
			r := Result{Difference: figure.Between(difference-critical*se, difference+critical*se)}.WidenForSkew(contributors, alpha)
			c.SE.Value, c.Z.Value, c.P.Value, c.Difference.Interval = se, difference/se, student.TwoSided(difference/se, df), r.Difference
		}
	}
	return effects, nil
}

// estimateCells returns each cell's weighted mean with its own and with the pooled standard error, and the lowest degrees of freedom.
func estimateCells(strata []Cells) (own, pooled []stats.Estimate, df float64) {
	var weights float64
	for _, s := range strata {
		weights += s.Weight
	}
	sums := make([]struct{ value, own, pooled, factors, uncertainty float64 }, len(strata[0].Means))
	for _, s := range strata {
		var deviations, freeUnits float64
		for _, m := range s.Means {
			variance, _ := m.spread()
			deviations, freeUnits = deviations+variance*float64(m.Units-1), freeUnits+float64(m.Units-1)
		}
		w := s.Weight / weights
		for i, m := range s.Means {
			variance, ownDF := m.spread()
			sum, factor := &sums[i], w*w/float64(m.Units)
			sum.value, sum.own, sum.pooled = sum.value+w*m.Value, sum.own+factor*variance, sum.pooled+factor*deviations/freeUnits
			sum.factors, sum.uncertainty = sum.factors+factor, sum.uncertainty+factor*factor/ownDF
		}
	}
	df = math.Inf(1)
	for _, sum := range sums {
		own = append(own, stats.Estimate{Value: figure.Of(sum.value), SE: figure.Of(math.Sqrt(sum.own))})
		pooled = append(pooled, stats.Estimate{Value: figure.Of(sum.value), SE: figure.Of(math.Sqrt(sum.pooled))})
		df = min(df, sum.factors*sum.factors/sum.uncertainty) // Satterthwaite's formula, if the strata have equal variances
	}
	return own, pooled, df
}
