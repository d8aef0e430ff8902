package analysis

import (
	"fmt"
	"math"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

// factorEffects returns what the factors of e do to a metric, and nothing if a combination of
// levels was left out: the others do not tell what it would have been.
func factorEffects(e experiment.Experiment, results []content.Result, fixedHorizon bool) ([]content.FactorEffect, error) {
	cells, levels, units := cellsOf(e, results)
	if cells == nil {
		return nil, nil
	}
	within := Alpha
	if !fixedHorizon && units > 0 {
		always, _, err := stats.Sequence(0, 1, units, TunedUnits, Alpha)
		if err != nil {
			return nil, err
		}
		within = math.Erfc(always.High / math.Sqrt2)
	}
	found, err := stats.Factorial(levels, cells, within)
	if err != nil {
		return nil, fmt.Errorf("tell the factors apart: %w", err)
	}
	p := func(once stats.Number) stats.Number {
		if fixedHorizon || !once.Defined {
			return once
		}
		_, always, err := stats.Sequence(deviate(once.Value), 1, units, TunedUnits, Alpha)
		if err != nil {
			return stats.Number{}
		}
		return always
	}
	out := make([]content.FactorEffect, 0, len(found))
	for _, f := range found {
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

// cellsOf returns the estimate of each combination of levels, the last factor changing first.
func cellsOf(e experiment.Experiment, results []content.Result) (cells []stats.Estimate, levels []int, units int64) {
	if len(e.Factors) == 0 {
		return nil, nil, 0
	}
	all := 1
	for _, f := range e.Factors {
		levels = append(levels, len(f.Levels))
		all *= len(f.Levels)
	}
	if all != len(e.Treatments) || all != len(results) {
		return nil, nil, 0
	}
	cells = make([]stats.Estimate, all)
	for i, t := range e.Treatments {
		place := 0
		for _, f := range e.Factors {
			place = place*len(f.Levels) + slices.Index(f.Levels, t.Values[f.Name])
		}
		r := results[i]
		cells[place].Value = r.Value
		if r.Variance.Defined && r.Units > 0 {
			cells[place].SE = stats.Number{Value: math.Sqrt(r.Variance.Value / float64(r.Units)), Defined: true}
		}
		units += r.Units
	}
	return cells, levels, units
}
