package analysis

import (
	"slices"

	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// headToHead compares the leading treatment of an evaluated metric with every other non-control treatment that has
// units. The leader is the treatment that wins most of these comparisons, among the treatments that beat the control.
//
// A single winner has to win all of its comparisons. That is an intersection-union test, so the comparisons need no
// correction for their number.
func (d *Design) headToHead(m content.Metric) ([]content.HeadToHead, error) {
	var best []matchup
	bestScore := -1
	for i, r := range m.Results {
		if r.Comparison == nil || m.Direction(*r.Comparison, d.e.Alpha()) <= 0 {
			continue
		}
		matchups, err := d.matchupsOf(m, i)
		if err != nil {
			return nil, err
		}
		if score := scoreMatchups(m, matchups); score > bestScore {
			best, bestScore = matchups, score
		}
	}
	var out []content.HeadToHead
	for _, pair := range best {
		if p := pair.comparison.NominalP(); p.Defined && pair.spec.explainShortage() == "" {
			pair.P = figure.Of(pair.spec.rule.p(p.Value, pair.spec.units))
		}
		out = append(out, pair.HeadToHead)
	}
	return out, nil
}

// matchup is a head-to-head comparison of two treatments. Its p-value is computed later, and only for the leader.
type matchup struct {
	content.HeadToHead

	spec       testSpec
	comparison *content.Comparison
}

// scoreMatchups scores a treatment by the number of matchups that it wins. Ties are broken by the number in which its
// estimate is ahead.
func scoreMatchups(m content.Metric, matchups []matchup) (score int) {
	for _, pair := range matchups {
		if pair.Better {
			score += CellsPerStratum // more than the number of treatments, so a win outweighs all tie-breakers
		}
		if isAhead(m, pair.comparison) {
			score++
		}
	}
	return score
}

// isAhead reports whether the estimated difference of c is in the good direction of m, whether or not it is significant.
func isAhead(m content.Metric, c *content.Comparison) bool {
	difference, _, _ := c.Shown(content.Method{})
	return difference.Estimate.Value != 0 && (difference.Estimate.Value < 0) == m.LowerIsBetter
}

// matchupsOf compares the treatment at the given index of m.Results with each other non-control treatment.
func (d *Design) matchupsOf(m content.Metric, index int) (out []matchup, err error) {
	for i, other := range m.Results {
		if i == index || other.Comparison == nil || other.Units == 0 {
			continue
		}
		pair, significant, err := d.compareHeadToHead(m.Results[index].Comparison, i)
		if err != nil {
			return nil, err
		}
		// If the direct comparison is not significant, a treatment that beats the control still beats a treatment that is
		// worse than the control.
		pair.Better = significant && isAhead(m, pair.comparison) || !significant && m.Direction(*other.Comparison, d.e.Alpha()) < 0
		pair.Treatment, pair.Against, pair.Value, pair.Other = m.Results[index].Treatment, other.Treatment, pair.spec.values[1], pair.spec.values[0]
		out = append(out, pair)
	}
	return out, nil
}

// compareHeadToHead compares the treatment of c with the treatment at index other, by the run's test method. In a group
// sequential test it returns the latest analysis with a significant difference, or else the latest analysis.
func (d *Design) compareHeadToHead(c *content.Comparison, other int) (out matchup, significant bool, err error) {
	var analyses, earlier []testSpec
	for p := c; p != nil; p = d.tests[p].previous {
		analyses = append(analyses, d.tests[p])
	}
	for _, own := range slices.Backward(analyses) {
		spec := own.versus(other)
		if spec.rule, spec.stage = own.rule, own.stage; d.plan != nil {
			spec.rule = d.ruleAt(spec, earlier)
		}
		comparison, err := spec.run(d.e.Alpha())
		if err != nil {
			return out, false, err
		}
		p := comparison.NominalP()
		testable := p.Defined && spec.explainShortage() == ""
		if testable {
			earlier = append(earlier, spec)
		}
		crossed := testable && p.Value < d.e.Alpha() && p.Value < spec.rule.alpha(d.e.Alpha(), spec.units)
		if crossed || !significant {
			out, significant = matchup{spec: spec, comparison: comparison}, crossed
		} else {
			out.Look = out.spec.stage.number
		}
	}
	return out, significant, nil
}
