package analysis

import (
	"cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

// Design holds the statistical design of a run and compares its treatments. It keeps state between measuring and
// evaluating the metrics, so each report needs its own Design.
type Design struct {
	e        experiment.Experiment
	weights  []Weight
	plan     *content.Plan                    // progress of a planned run (a group sequential test); nil until applyPlan has run
	analyses []content.Analysis               // analyses of a planned run
	tests    map[*content.Comparison]testSpec // how each measured comparison was computed

	segmentArms [][]Arm // the arms of each segment of a breakdown

	isExploratory bool // the data cover a date range, so comparisons get intervals but no deciding p-value
}

// NewDesign returns the design of a run, given the experiment as of that run and the treatment weights of all its
// versions.
func NewDesign(e experiment.Experiment, weights []Weight) *Design {
	return &Design{e: e, weights: weights, tests: map[*content.Comparison]testSpec{}}
}

// testSpec records how a comparison was computed, so that the test can be repeated at another significance level.
type testSpec struct {
	test             testFunc   // the textbook test
	robust           robustFunc // the test that decides the verdict; nil means test
	rule             rule       // the decision rule, such as always-valid; nil if the comparison is not to be evaluated yet
	units            int64      // units in both arms
	minArmUnits      int64      // units in the smaller arm
	isConcentrated   bool       // a few units have most of the denominator of a ratio in one arm
	isSparse         bool       // so few units make up the sum that the intervals of a mean or a ratio are too narrow
	contributors     float64    // the result of countContributors; 0 for a quantile
	noDenominator    string     // why a ratio has no value in one arm, or empty
	isQuantile       bool
	isRegressed      bool                    // the effect is adjusted automatically; see regress
	reduction        float64                 // the share of the variance that the automatic adjustment removes
	controlReduction stats.Number            // the result of measureReduction for the control
	inAllStrata      bool                    // the treatment ran in all strata (periods of constant traffic weights) that the estimate uses
	probHigher       func() (float64, error) // probability that the treatment has the higher value; nil means derive it from the test

	values      [2]stats.Number        // values of the reference arm and the treatment, over the periods that they share
	information float64                // the variance of the sum over the units; interim analyses use it as the statistical information
	versus      func(arm int) testSpec // compares the same treatment with another treatment
	factorial   *factorialData         // shared by the comparisons of a metric; nil unless the experiment is a full factorial

	// The following fields are set only for a goal of a planned run.
	stage    stage               // the position of the analysis in the group sequential plan
	previous *content.Comparison // the same comparison at the previous analysis, or nil
}

func (d *Design) isStopped() bool { return !d.e.Run.StoppedAt.IsZero() }

// alwaysValidRule returns the run's always-valid (sequential) decision rule.
func (d *Design) alwaysValidRule() rule {
	return sequentialRule{TunedUnitsOf(d.e), d.e.Alpha()}
}

// TunedUnitsOf returns the sample size at which the always-valid test of e's run is most sensitive.
func TunedUnitsOf(e experiment.Experiment) int64 {
	return cmp.Or(e.ExpectedUnits, e.PlannedUnits, e.Run.Method.TunedUnits, TunedUnits)
}

// defaultRule returns the decision rule for results that are not evaluated at planned interim analyses.
func (d *Design) defaultRule() rule {
	if d.e.FixedHorizon {
		return fixedHorizonRule{}
	}
	return d.alwaysValidRule()
}

// setRule replaces the decision rule of all comparisons of a metric that d has measured.
func (d *Design) setRule(m content.Metric, decisionRule rule) {
	for _, in := range m.Currencies() {
		for _, c := range in.Comparisons() {
			spec := d.tests[c]
			spec.rule = decisionRule
			d.tests[c] = spec
		}
	}
}
