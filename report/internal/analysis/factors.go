package analysis

import (
	"fmt"
	"math"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/robust"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// factorialData holds the means of all combinations of levels on one metric.
type factorialData struct {
	levels []int // the number of levels of each factor
	strata []robust.Cells
	units  int64
}

// newFactorialData arranges the sums of a factorial experiment, with the last factor varying fastest. weights has the weight of each
// stratum. It returns nil if a combination of levels is missing, because the other combinations cannot replace it.
func (d *Design) newFactorialData(metricMethod method, m experiment.Metric, arms []Arm, byStratum []map[int16]sums, weights []float64) *factorialData {
	data, combinations := &factorialData{}, 1
	for _, f := range d.e.Factors {
		data.levels, combinations = append(data.levels, len(f.Levels)), combinations*len(f.Levels)
	}
	if combinations < 2 || combinations != len(d.e.Treatments) || combinations != len(arms) {
		return nil
	}
	for stratum, byTreatment := range byStratum {
		weight := weights[stratum]
		if weight == 0 {
			continue
		}
		cells := robust.Cells{Weight: weight, Means: make([]robust.Mean, combinations)}
		for i, t := range d.e.Treatments {
			index := 0
			for _, f := range d.e.Factors {
				index = index*len(f.Levels) + slices.Index(f.Levels, t.Values[f.Name])
			}
			cells.Means[index] = robustMean(metricMethod, m, byTreatment[arms[i].No])
			data.units += cells.Means[index].Units
		}
		data.strata = append(data.strata, cells)
	}
	return data
}

// addFactorEffects sets the main effects and interactions of a factorial experiment on m, or the reason why they have no test.
func (d *Design) addFactorEffects(m *content.Metric) (err error) {
	comparisons := m.Comparisons()
	if len(comparisons) == 0 || d.tests[comparisons[0]].factorial == nil || d.isExploratory {
		return nil
	}
	if m.Factors, m.FactorsUntestable, err = d.testFactors(comparisons); err != nil {
		return fmt.Errorf("estimate the effects of the factors: %w", err)
	}
	if m.Kind.Traits().Quantile && m.Factors != nil {
		m.FactorsUntestable = "a quantile has no standard error; compare the treatments instead"
	}
	return nil
}

// testFactors returns the effects of the factors, given the comparisons of one metric at one analysis. untestable is the reason if the
// effects are omitted for lack of data, or if an effect has no p-value.
func (d *Design) testFactors(comparisons []*content.Comparison) (out []content.FactorEffect, untestable string, err error) {
	spec, contributors := d.tests[comparisons[0]], math.Inf(1)
	for _, c := range comparisons {
		switch {
		case c.Withheld != "":
			return nil, c.Untestable, nil
		case !d.tests[c].inAllStrata:
			return nil, "a combination of levels lacks data for a period with other weights", nil
		}
		contributors = min(contributors, d.tests[c].contributors)
	}
	rules, err := d.chooseFactorRules(comparisons)
	if err != nil {
		return nil, "", err
	}
	data := spec.factorial
	var effects []stats.FactorialEffect
	for i, decisionRule := range rules {
		if i == 0 || spec.stage.afterPlan { // Only then can the rules differ.
			if effects, err = robust.CompareFactors(data.levels, data.strata, contributors, decisionRule.alpha(d.e.Alpha(), data.units)); err != nil {
				return nil, "", err
			}
		}
		if out = append(out, d.convertFactorEffect(effects[i], decisionRule, data.units)); !out[i].P.Defined {
			untestable = noVariation
		}
	}
	return out, untestable, nil
}

// chooseFactorRules returns the decision rule of each effect. After the last planned analysis, only an effect that was significant
// at that analysis keeps the rule of that analysis; see chooseRules.
func (d *Design) chooseFactorRules(comparisons []*content.Comparison) ([]rule, error) {
	spec := d.tests[comparisons[0]]
	effects := 1<<len(spec.factorial.levels) - 1
	if !spec.stage.afterPlan {
		return slices.Repeat([]rule{spec.rule}, effects), nil
	}
	rules := slices.Repeat([]rule{overrunRule{d.alwaysValidRule()}}, effects)
	var previous []*content.Comparison
	for _, c := range comparisons {
		if previous = append(previous, d.tests[c].previous); d.tests[d.tests[c].previous].factorial == nil {
			return rules, nil
		}
	}
	planned, _, err := d.testFactors(previous)
	for i, effect := range planned {
		if effect.P.Defined && effect.P.Value < d.e.Alpha() {
			rules[i] = d.tests[previous[0]].rule
		}
	}
	return rules, err
}

// convertFactorEffect names the factors and levels of an effect, and applies the decision rule to its p-values.
func (d *Design) convertFactorEffect(f stats.FactorialEffect, decisionRule rule, units int64) content.FactorEffect {
	p := func(nominal stats.Number) stats.Number {
		if !nominal.Defined {
			return stats.Number{}
		}
		return figure.Of(decisionRule.p(nominal.Value, units))
	}
	effect := content.FactorEffect{P: p(f.Test.P)}
	for _, i := range f.Factors {
		effect.Factors = append(effect.Factors, d.e.Factors[i].Name)
	}
	for _, c := range f.Contrasts {
		contrast := content.LevelContrast{Difference: c.Difference, P: effect.P}
		if len(f.Contrasts) > 1 { // A single contrast has the test of its effect.
			contrast.P = p(c.P)
		}
		for i, level := range c.Levels {
			contrast.Levels = append(contrast.Levels, d.e.Factors[f.Factors[i]].Levels[level])
		}
		effect.Contrasts = append(effect.Contrasts, contrast)
	}
	return effect
}
