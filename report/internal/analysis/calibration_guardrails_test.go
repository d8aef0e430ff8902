package analysis

import (
	"math"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

// A guardrail that is worse by exactly its margin is within the margin, or better, in at most alpha/2 of the experiments.
func TestCalibration_guardrailErrorRates(t *testing.T) {
	t.Parallel()
	calibrationPlan{
		metrics: []string{"conversion", "mean", "CUPED", "per event", "median", "p95"},
		data: []string{
			"ordinary", "ties, 50 units", "mostly zeros", "mostly zeros, 1:9", "heavy tails", "heavy tails, 1:9", "50 units", "many events, 50 units",
			"constant, 24 units", "constant, 200 units", "constant, 1:9", "constant, 200 units, weight change",
			"low variance, 24 units", "low variance, 200 units", "low variance, 1:9",
		},
		quick: []string{"mean/low variance, 24 units", "conversion/constant, 200 units", "median/50 units", "mean/mostly zeros"},
	}.run(t, checkGuardrailErrorRates)
}

func checkGuardrailErrorRates(t *testing.T, m calibratedMetric, method testMethod, p population) {
	t.Helper()
	effect, units := -0.2, 20_000
	if p.isFlat {
		effect = p.effect
	}
	if isLongCalibration() {
		units = 100_000
	}
	_, lift := computeTrueEffect(m.Metric, p, effect, units)(nil)
	if lift.Value == 0 && m.Kind.Traits().Quantile {
		t.Skip("the effect does not move a tied quantile")
	}
	// If lower is better, the treatments change places, so that the control has the lower values.
	check := func(name string, lowerIsBetter bool, margin float64) (outcomes, string) {
		m.Guardrail, m.LowerIsBetter, m.Margin = true, lowerIsBetter, margin
		all := simulateWith(t, method, p, effect, func(units []sampledUnit) outcome {
			for i := 0; lowerIsBetter && i < len(units); i++ {
				units[i].cell ^= 1
			}
			return runExperiment(t, m.Metric, method, units, nil)
		})
		return all, all.checkRate(t, name, experiment.DefaultAlpha/2, func(o outcome) bool { return o.isWithinMargin || o.better })
	}
	all, fall := check("missed fall", false, -lift.Value)
	_, rise := check("missed rise", true, 1/(1+lift.Value)-1)
	t.Logf("%s %s, %s, %s", t.Name(), fall, rise, all.describeUntested())
}

// With ordinary data and no effect, a guardrail is within its margin as often as a z-test rules out the margin.
func TestCalibration_guardrailPower(t *testing.T) {
	t.Parallel()
	calibrationPlan{
		metrics: []string{"conversion", "mean", "CUPED", "per event", "median"}, data: []string{"ordinary"}, quick: []string{"per event/ordinary"}, isPower: true,
	}.run(t, func(t *testing.T, m calibratedMetric, method testMethod, p population) {
		t.Helper()
		if method.name == "planned" {
			method.critical = listTestMethods()[2].critical // A plan covers only the goals.
		}
		// The margin is the loss of an effect that is as large as in the power check of the goals.
		difference, lift := computeTrueEffect(m.Metric, p, -m.scaleEffect(method), 20_000)(nil)
		m.Guardrail, m.Margin = true, -lift.Value
		all := simulateWith(t, method, p, 0, func(units []sampledUnit) outcome { return runExperiment(t, m.Metric, method, units, nil) })
		se := all.computeSE() * math.Sqrt((1+(1-m.Margin)*(1-m.Margin))/2) // of the treatment's value minus the control's value less the margin
		all.checkPower(t, 0,
			func(o outcome) bool { return o.isWithinMargin || o.better },
			func(o outcome) bool { return (o.estimate.Value-difference.Value)/se > method.critical })
	})
}

// Units that all have the same value allow no verdict on a guardrail.
func TestCalibration_constantGuardrail(t *testing.T) {
	t.Parallel()
	units := make([]sampledUnit, 24)
	for _, m := range listCalibratedMetrics() {
		for i := range units {
			units[i] = constantUnit(m.Metric, int16(i%2), true)
		}
		m.Guardrail, m.Margin = true, 0.02
		for _, method := range listTestMethods() {
			if o := runExperiment(t, m.Metric, method, units, nil); o.isWithinMargin || o.isTested || o.reason == "" {
				t.Errorf("%s, %s: %+v", m.Key, method.name, o)
			}
		}
	}
}
