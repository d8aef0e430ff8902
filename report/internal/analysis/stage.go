package analysis

import (
	"slices"

	"github.com/xpd-platform/xpd/report/content"
)

// stage is the position of an analysis in a group sequential plan. The zero value means that no test is run.
type stage struct {
	number    int  // the analysis number, which determines how much of alpha is spent; the stop counts as the last analysis
	legacy    bool // evaluated by an earlier release, which assumed equally informative analyses
	afterPlan bool // the last planned analysis has already been evaluated
}

// evaluateStage evaluates the goals of one analysis, given the goals of the previous analysis.
func (d *Design) evaluateStage(goals, previous []content.Metric, at stage) error {
	for i, m := range goals {
		for _, in := range m.Currencies() {
			var before []*content.Comparison
			if previous != nil {
				before = previous[i].In(in.Currency).Comparisons()
			}
			d.chooseRules(in.Comparisons(), before, at)
		}
	}
	_, err := d.evaluateGoals(goals, nil)
	return err
}

// chooseRules links the comparisons of one goal to before, the same comparisons at the previous analysis. It also sets
// their decision rules for the stage at.
func (d *Design) chooseRules(comparisons, before []*content.Comparison, at stage) {
	// If the last planned analysis could test nothing, it spent no alpha, and the analysis at the stop may spend it.
	at.afterPlan = at.afterPlan && (!d.isStopped() || slices.ContainsFunc(before, (*content.Comparison).Decided))
	for i, c := range comparisons {
		spec := d.tests[c]
		if spec.stage = at; i < len(before) {
			spec.previous = before[i]
		}
		var earlier []testSpec
		for p := spec.previous; p != nil; p = d.tests[p].previous {
			if p.Decided() {
				earlier = slices.Insert(earlier, 0, d.tests[p])
			}
		}
		spec.rule = d.ruleAt(spec, earlier)
		p := spec.previous
		if at.afterPlan && p != nil {
			wasSignificant := p.Earlier != nil || p.Decided() && p.Decisive.Value < d.e.Alpha()
			if wasSignificant {
				spec.rule = d.tests[p].rule // the result was already significant, so testing it again adds no error
			}
		}
		d.tests[c] = spec
	}
}

// minInformationStep is the smallest assumed increase in information between two analyses of a comparison. Assuming a
// larger step than the real one makes the boundaries conservative.
const minInformationStep = 0.02

// ruleAt returns the decision rule for the comparison spec at its stage, or nil if no test is run. earlier has the same
// comparison at the analyses that have already tested it, oldest first. The plan decides how much of alpha each analysis
// spends. The data decide how the analyses are correlated, because delayed outcomes, seasons and treatments that were added
// later make their information uneven.
func (d *Design) ruleAt(spec testSpec, earlier []testSpec) rule {
	switch {
	case spec.stage.number == 0:
		return nil
	case spec.stage.afterPlan:
		return overrunRule{d.alwaysValidRule()}
	case spec.stage.legacy || spec.information == 0:
		return equalInformationRule{spec.stage.number, d.e.Alpha()}
	}
	last := len(earlier)
	spending := spendingRule{make([]float64, last+1), make([]float64, last+1), d.e.Alpha()}
	spending.schedule[last], spending.information[last] = float64(spec.stage.number)/PlannedAnalyses, 1
	for i, previous := range slices.Backward(earlier) {
		spending.schedule[i] = float64(previous.stage.number) / PlannedAnalyses
		share := previous.information / spec.information
		if previous.isRegressed != spec.isRegressed { // A plain and an adjusted estimate are less correlated than two estimates of one kind.
			share *= 1 - max(previous.reduction, spec.reduction)
		}
		spending.information[i] = max(min(share, spending.information[i+1]-minInformationStep), minInformationStep*float64(i+1))
	}
	return spending
}

// attachEarlierVerdicts sets each comparison's Earlier field to the first verdict (significant result) of the previous
// analyses, if there was one.
func (d *Design) attachEarlierVerdicts(metrics []content.Metric) {
	for _, m := range metrics {
		for _, in := range m.Currencies() {
			for _, c := range in.Comparisons() {
				if p := d.tests[c].previous; p != nil {
					c.Earlier = d.firstVerdict(m, p)
				}
			}
		}
	}
}

// firstVerdict returns the first verdict that a comparison has had up to its own analysis, or nil.
func (d *Design) firstVerdict(m content.Metric, c *content.Comparison) *content.EarlierVerdict {
	direction := m.Direction(*c, d.e.Alpha())
	if c.Earlier != nil || direction == 0 {
		return c.Earlier
	}
	spec := d.tests[c]
	difference, lift, p := c.Shown(content.Method{})
	return &content.EarlierVerdict{
		Look: spec.stage.number, Better: direction > 0, Value: spec.values[1], Control: spec.values[0], Difference: difference, Lift: lift, P: p,
	}
}
