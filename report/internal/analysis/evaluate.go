package analysis

import (
	"cmp"
	"math"
	"slices"

	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Evaluate evaluates a report that d has filled: it sets the corrected p-values that decide significance, each metric's verdict,
// and the overall conclusion (Answer). archivedPValues has the p-values of goals whose events were archived. Those goals
// have no results, but still count in the multiple comparison correction.
func (d *Design) Evaluate(r *content.Report, archivedPValues []stats.Number) (err error) {
	r.Method = content.Method{FixedHorizon: d.e.FixedHorizon, Correction: "holm", Plan: d.plan, IsAdjusted: d.e.Run.Method.IsAdjusted}
	if !d.e.FixedHorizon {
		r.Method.TunedUnits = TunedUnitsOf(d.e)
	}
	r.Analyses = d.analyses
	if r.Method.Comparisons, err = d.evaluateGoals(r.Metrics, archivedPValues); err != nil {
		return err
	}
	if first := slices.IndexFunc(r.Metrics, isGoal); first >= 0 {
		if r.Metrics[first].HeadToHead, err = d.headToHead(r.Metrics[first]); err != nil {
			return err
		}
	}
	for i, m := range r.Metrics {
		if err := d.addChanceToBeat(m); err != nil {
			return err
		}
		r.Metrics[i].Answer = r.Verdict(m)
		if err := d.addFactorEffects(&r.Metrics[i]); err != nil {
			return err
		}
	}
	for _, day := range r.Days {
		if _, err := d.evaluateFamily(day.Metrics, func(content.Metric) bool { return false }, nil, holmCorrection); err != nil {
			return err
		}
	}
	if err := d.evaluateSegments(r); err != nil {
		return err
	}
	withholdVerdicts(r)
	r.Warnings = content.Warn(*r)
	r.Answer, r.Winner = content.Decide(*r)
	if r.BeatControl = content.BeatControl(*r); d.e.AA {
		return d.evaluateAATest(r)
	}
	return nil
}

// evaluateGoals corrects the comparisons of all treatments on all goals as one family, and returns the family's size.
// Guardrails and informational metrics cannot produce a winner, so they are not part of the family. extraPValues has the
// p-values of further goals that count in the correction. evaluateGoals also attaches the verdicts of earlier analyses.
func (d *Design) evaluateGoals(metrics []content.Metric, extraPValues []stats.Number) (comparisons int, err error) {
	if comparisons, err = d.evaluateFamily(metrics, isGoal, extraPValues, holmCorrection); err == nil {
		d.attachEarlierVerdicts(metrics)
	}
	return comparisons, err
}

func isGoal(m content.Metric) bool { return m.DefinedAs.IsGoal() }

// correction is a correction for multiple comparisons.
type correction struct {
	correct func([]stats.Number) []stats.Number
	// level returns the significance level at which intervals exclude 0 exactly when the corrected p-value is below
	// alpha, given the number of significant comparisons and the total number.
	level func(alpha float64, significant, total int) float64
}

// holmCorrection limits the family-wise error rate to alpha.
func holmCorrection() correction {
	return correction{stats.Holm, func(alpha float64, significant, total int) float64 { return alpha / float64(max(1, total-significant)) }}
}

// fdrCorrection limits the false discovery rate to alpha. Its intervals follow Benjamini and Yekutieli 2005, JASA
// 100:71.
func fdrCorrection() correction {
	return correction{stats.BenjaminiHochberg, func(alpha float64, significant, total int) float64 {
		return alpha * float64(max(1, significant)) / float64(max(1, total))
	}}
}

// evaluateFamily sets the deciding p-value and the matching intervals of all comparisons of metrics. The comparisons of
// the metrics that isMember selects, in their main currency, are corrected as one family, together with extraPValues.
// It returns the family's size.
func (d *Design) evaluateFamily(
	metrics []content.Metric, isMember func(content.Metric) bool, extraPValues []stats.Number, newCorrection func() correction,
) (int, error) {
	var members []*content.Comparison
	var family []stats.Number
	for _, m := range metrics {
		for i, in := range m.Currencies() {
			for _, c := range in.Comparisons() {
				p := d.uncorrectedP(c)
				if i == 0 && isMember(m) {
					members, family = append(members, c), append(family, p)
				} else if err := d.finalizeComparison(c, p, d.e.Alpha()); err != nil {
					return 0, err
				}
			}
		}
	}
	corrected := newCorrection().correct(append(family, extraPValues...))
	significant, total := countSignificant(corrected, d.e.Alpha())
	for i, c := range members {
		if err := d.finalizeComparison(c, corrected[i], newCorrection().level(d.e.Alpha(), significant, total)); err != nil {
			return 0, err
		}
	}
	return len(corrected), nil
}

// countSignificant returns the number of p-values below alpha and the number of defined p-values.
func countSignificant(ps []stats.Number, alpha float64) (significant, total int) {
	for _, p := range ps {
		if p.Defined {
			total++
		}
		if p.Defined && p.Value < alpha {
			significant++
		}
	}
	return significant, total
}

// uncorrectedP returns a comparison's p-value under its decision rule, before the multiple comparison correction. It
// sets c.Withheld if there is no result to show, and c.Untestable to the reason. A comparison with too little data gets the
// p-value 1, so that it still counts in the family.
func (d *Design) uncorrectedP(c *content.Comparison) stats.Number {
	spec, p := d.tests[c], c.NominalP()
	if spec.rule == nil {
		c.Withheld = content.NotYet
		return stats.Number{}
	}
	if p.Defined {
		p.Value = spec.rule.p(p.Value, spec.units)
	}
	if c.Untestable = spec.explainShortage(); c.Untestable == "" && p.Defined && p.Value >= d.e.Alpha() {
		c.Untestable = d.explainUninformative(*c, spec)
	}
	switch {
	case c.Untestable != "" && p.Defined:
		c.Withheld, p.Value = content.TooFew, 1
	case c.Untestable != "":
		c.Withheld = content.TooFew
	case !p.Defined:
		c.Untestable = cmp.Or(spec.noDenominator, noVariation)
	}
	return p
}

const noVariation = "the values do not vary enough for a test"

// maxWidthRatio is the width of an always-valid interval, relative to the fixed-horizon interval, beyond which it is uninformative.
const maxWidthRatio = 4

// explainUninformative returns why the interval of a comparison that is not significant rules out no plausible effect, or "".
func (d *Design) explainUninformative(c content.Comparison, spec testSpec) string {
	_, isAlwaysValid := spec.rule.(sequentialRule)
	if spec.isQuantile && (!c.Difference.Interval.Defined || isAlwaysValid && !c.Watched.Difference.Defined) {
		return "too few units have values beyond the quantile to bound it; collect more units, or choose a quantile nearer to the median"
	}
	if spec.isSparse {
		return "a few units make up most of the metric's total, so a confidence interval would be unreliable; collect more units, or cap large values"
	}
	if !isAlwaysValid {
		return ""
	}
	width := func(i stats.Interval) float64 { return i.High - i.Low }
	fixed, _ := spec.intervals(d.e.Alpha()) // runComparison has returned any error
	isWide := !spec.isQuantile && width(c.Watched.Difference) > maxWidthRatio*width(fixed.Difference)
	if isWide || zFromP(spec.rule.alpha(d.e.Alpha(), spec.units)) > maxWidthRatio*zFromP(d.e.Alpha()) {
		return "with so few units, the always-valid confidence interval is too wide to rule out any effect"
	}
	return ""
}

// finalizeComparison sets a comparison's deciding p-value (Decisive), which determines whether the result is significant,
// and its intervals at the given significance level.
func (d *Design) finalizeComparison(c *content.Comparison, p stats.Number, level float64) error {
	if c.Withheld != "" || !p.Defined {
		c.Decisive = p // 1 if there is too little data, because some clients treat null as less than any level
		return nil
	}
	spec := d.tests[c]
	intervals, err := spec.intervals(spec.rule.alpha(level, spec.units))
	if c.Intervals = &intervals; !d.isExploratory {
		c.Decisive = p
	}
	return err
}

// addChanceToBeat sets each comparison's Likely field to the Bayesian chance to beat the control, assuming a flat prior.
func (d *Design) addChanceToBeat(m content.Metric) (err error) {
	for _, in := range m.Currencies() {
		for _, c := range in.Comparisons() {
			if !c.Decided() {
				continue
			}
			difference, _, _ := c.Shown(content.Method{})
			higher := math.Erfc(-math.Copysign(zFromP(c.NominalP().Value), difference.Estimate.Value)/math.Sqrt2) / 2
			if exact := d.tests[c].probHigher; exact != nil {
				if higher, err = exact(); err != nil {
					return err
				}
			}
			if m.LowerIsBetter {
				higher = 1 - higher
			}
			c.Likely = figure.Of(min(max(higher, 0), 1))
		}
	}
	return nil
}
