package analysis

import (
	"fmt"
	"math"
	"slices"

	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

// factorEffects returns the main effects and interactions of a factorial experiment on one metric. It returns nil if a
// combination of levels is missing or did not run in all strata (periods of constant treatment weights), because the
// other combinations cannot replace it.
func (d *Design) factorEffects(results []content.Result) ([]content.FactorEffect, error) {
	e := d.e
	cells, levels, units := d.factorialCells(results)
	if len(cells) < 2 || d.isExploratory {
		return nil, nil
	}
	decisionRule := d.tests[content.Metric{Results: results}.Comparisons()[0]].rule
	effects, err := stats.Factorial(levels, cells, decisionRule.alpha(d.e.Alpha(), units))
	if err != nil {
		return nil, fmt.Errorf("estimate the effects of the factors: %w", err)
	}
	p := func(nominal stats.Number) stats.Number {
		if nominal.Defined {
			nominal.Value = decisionRule.p(nominal.Value, units)
		}
		return nominal
	}
	out := make([]content.FactorEffect, 0, len(effects))
	for _, f := range effects {
		effect := content.FactorEffect{P: p(f.Test.P)}
		for _, i := range f.Factors {
			effect.Factors = append(effect.Factors, e.Factors[i].Name)
		}
		for _, c := range f.Contrasts {
			contrast := content.LevelContrast{Difference: c.Difference, P: p(c.P)}
			for i, level := range c.Levels {
				contrast.Levels = append(contrast.Levels, e.Factors[f.Factors[i]].Levels[level])
			}
			effect.Contrasts = append(effect.Contrasts, contrast)
		}
		out = append(out, effect)
	}
	return out, nil
}

// factorialCells returns the estimate of each combination of levels, with the last factor varying fastest. It returns
// nil if the design is incomplete. levels has the number of levels of each factor, and units is the total number of units.
func (d *Design) factorialCells(results []content.Result) (cells []stats.Estimate, levels []int, units int64) {
	e := d.e
	if len(e.Factors) == 0 {
		return nil, nil, 0
	}
	combinations := 1
	for _, f := range e.Factors {
		levels = append(levels, len(f.Levels))
		combinations *= len(f.Levels)
	}
	if combinations != len(e.Treatments) || combinations != len(results) {
		return nil, nil, 0
	}
	cells = make([]stats.Estimate, combinations)
	for i, t := range e.Treatments {
		index := 0
		for _, f := range e.Factors {
			index = index*len(f.Levels) + slices.Index(f.Levels, t.Values[f.Name])
		}
		r := results[i]
		if c := r.Comparison; c != nil && (c.Withheld != "" || !d.tests[c].inAllStrata) {
			return nil, nil, 0
		}
		cells[index].Value = r.Shown()
		if r.Variance.Defined && r.Units > 0 {
			cells[index].SE = stats.Number{Value: math.Sqrt(r.Variance.Value / float64(r.Units)), Defined: true}
		}
		if r.Weighted != nil {
			cells[index].SE = d.weightedSE[r.Weighted]
		}
		units += r.Units
	}
	return cells, levels, units
}
