package analysis

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// aaComparison is the uncorrected p-value of one pair of treatments on a metric.
type aaComparison struct {
	metric string
	p      float64
}

// evaluateAATest replaces the verdict of an A/A test. The test compares all pairs of treatments, on all metrics and in all currencies,
// with a Bonferroni correction. A sound A/A test therefore fails with a probability of at most the significance level.
func (d *Design) evaluateAATest(r *content.Report) error {
	r.AATest, r.Winner, r.BeatControl = content.AAOpen, "", nil
	var all []aaComparison
	isTested := false
	for _, m := range r.Metrics {
		for i, in := range m.Currencies() {
			name := m.Metric
			if i > 0 {
				name += " in " + in.Currency
			}
			ps, err := d.compareAllPairs(in)
			if err != nil {
				return err
			}
			for _, p := range ps {
				all = append(all, aaComparison{name, p})
			}
			isTested = isTested || slices.ContainsFunc(in.Comparisons(), (*content.Comparison).Decided)
		}
	}
	slices.SortStableFunc(all, func(a, b aaComparison) int { return cmp.Compare(a.p, b.p) })
	switch {
	case r.SRM.Mismatch || !isTested:
	case len(all) > 0 && all[0].p*float64(len(all)) < r.Alpha:
		r.AATest, r.Answer = content.AAFailed, fmt.Sprintf("The A/A test failed: the treatments are identical, but %s differs significantly between them. "+
			"Chance alone fails at most %s of A/A tests. Check how events and exposures are sent.", all[0].metric, words.Percent(r.Alpha))
	default:
		outcome := "passes so far"
		if !d.e.Run.StoppedAt.IsZero() {
			outcome = "passed"
		}
		r.AATest, r.Answer = content.AAPassed, "The A/A test "+outcome+": no metric differs significantly between the identical treatments"
		if len(all) > 1 {
			r.Answer += ", after the correction for " + words.CountNoun(len(all), "comparison")
		}
		r.Answer += "."
	}
	return nil
}

// compareAllPairs returns a p-value for each pair of treatments that has enough data on m. A planned run gets always-valid p-values.
func (d *Design) compareAllPairs(m content.Metric) (ps []float64, err error) {
	add := func(spec testSpec, c *content.Comparison) {
		if p := c.NominalP(); p.Defined && spec.explainShortage() == "" {
			ps = append(ps, d.defaultRule().p(p.Value, spec.units))
		}
	}
	for i, result := range m.Results {
		own, isMeasured := d.tests[result.Comparison]
		if !isMeasured {
			continue
		}
		add(own, result.Comparison)
		for j, other := range m.Results[:i] {
			if other.Comparison == nil {
				continue
			}
			spec := own.versus(j)
			c, err := spec.run(d.e.Alpha())
			if err != nil {
				return nil, err
			}
			add(spec, c)
		}
	}
	return ps, nil
}
