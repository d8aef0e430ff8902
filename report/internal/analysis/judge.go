package analysis

import (
	"math"

	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Judge decides what is better or worse in a report that d has filled. The p-values of goals that
// have no results any more are in lost: they belong to the family all the same.
func (d *Design) Judge(r *content.Report, lost []stats.Number) (err error) {
	r.Method = content.Method{FixedHorizon: d.e.FixedHorizon, Correction: "holm", Plan: d.plan}
	if r.Method.Comparisons, err = d.judgeGoals(r.Metrics, lost); err != nil {
		return err
	}
	for i, m := range r.Metrics {
		if err := d.believe(m); err != nil {
			return err
		}
		r.Metrics[i].Answer = r.Verdict(m)
		if r.Metrics[i].Factors, err = d.factorEffects(m.Results); err != nil {
			return err
		}
	}
	for _, day := range r.Days {
		if _, err := d.judgeFamily(day.Metrics, func(content.Metric) bool { return false }, nil, decisions); err != nil {
			return err
		}
	}
	if err := d.judgeSegments(r); err != nil {
		return err
	}
	r.Warnings = content.Warn(*r)
	r.Answer, r.Winner = content.Decide(*r)
	if d.e.AA {
		r.Answer, r.Winner = sameAnswer(*r), ""
	}
	return nil
}

// judgeGoals corrects all treatments by all goals: what only guards or is shown makes no winner, and
// so does not count.
func (d *Design) judgeGoals(metrics []content.Metric, lost []stats.Number) (comparisons int, err error) {
	return d.judgeFamily(metrics, func(m content.Metric) bool { return m.DefinedAs.IsGoal() }, lost, decisions)
}

// correction allows for several comparisons.
type correction struct {
	correct func([]stats.Number) []stats.Number
	// level is that of intervals which leave out 0 just where a corrected p-value is below Alpha.
	level func(found, of int) float64
}

// decisions has no more than Alpha of any that is false (Holm).
func decisions() correction {
	return correction{stats.Holm, func(found, of int) float64 { return Alpha / float64(max(1, of-found)) }}
}

// hints has no more than that share of false ones (Benjamini and Yekutieli 2005, JASA 100:71).
func hints() correction {
	return correction{stats.BenjaminiHochberg, func(found, of int) float64 { return Alpha * float64(max(1, found)) / float64(max(1, of)) }}
}

// judgeFamily gives all comparisons of metrics the p-value that decides, and the intervals that go
// with it. Those of members, in their first currency, are corrected together; it returns how many.
func (d *Design) judgeFamily(metrics []content.Metric, member func(content.Metric) bool, lost []stats.Number, by func() correction) (int, error) {
	var members []*content.Comparison
	var family []stats.Number
	for _, m := range metrics {
		for i, in := range m.Currencies() {
			for _, c := range in.Comparisons() {
				p := d.decide(c)
				if i == 0 && member(m) {
					members, family = append(members, c), append(family, p)
				} else if err := d.settle(c, p, Alpha); err != nil {
					return 0, err
				}
			}
		}
	}
	corrected := by().correct(append(family, lost...))
	found, of := countFound(corrected)
	for i, c := range members {
		if err := d.settle(c, corrected[i], by().level(found, of)); err != nil {
			return 0, err
		}
	}
	return len(corrected), nil
}

// countFound returns how many p-values are below Alpha, and how many there are.
func countFound(ps []stats.Number) (found, of int) {
	for _, p := range ps {
		if p.Defined {
			of++
		}
		if p.Defined && p.Value < Alpha {
			found++
		}
	}
	return found, of
}

// Bounds of what tells anything.
const (
	fewestUnits = 10 // of each treatment: no mean of fewer is normal
	widest      = 4  // times the interval of a single look
)

// decide returns the p-value of a comparison by itself, and notes if nothing can be said. One that
// tells nothing still counts among the comparisons.
func (d *Design) decide(c *content.Comparison) stats.Number {
	how, p := d.tests[c], single(*c)
	if how.by == nil {
		c.Withheld = content.NotYet
		return stats.Number{}
	}
	if p.Defined {
		p.Value = how.by.p(p.Value, how.units)
	}
	_, watched := how.by.(anyTime)
	if how.fewest < fewestUnits || watched && p.Defined && p.Value >= Alpha && tellsNothing(*c, how.by.alpha(Alpha, how.units)) {
		c.Withheld, p.Value = content.TooFew, 1
		if !p.Defined {
			return stats.Number{}
		}
	}
	return p
}

// tellsNothing reports whether an interval that holds at any time, for which it has the error
// probability alpha, is so wide that nothing which could happen is ruled out.
func tellsNothing(c content.Comparison, alpha float64) bool {
	width := func(i stats.Interval) float64 { return i.High - i.Low }
	return deviate(alpha) > widest*deviate(Alpha) || c.Watched != nil && width(c.Watched.Difference) > widest*width(c.Difference.Interval)
}

// settle gives a comparison its p-value, and intervals that hold at a level.
func (d *Design) settle(c *content.Comparison, p stats.Number, level float64) error {
	if c.Withheld != "" || !p.Defined {
		c.Decisive = p // 1 where there are too few: to some programs null is less than any level
		return nil
	}
	how := d.tests[c]
	within, err := how.intervals(how.by.alpha(level, how.units))
	c.Decisive, c.Intervals = p, &within
	return err
}

// believe adds how likely each treatment is to be better, to one who took all values for equally
// likely before.
func (d *Design) believe(m content.Metric) (err error) {
	for _, in := range m.Currencies() {
		for _, c := range in.Comparisons() {
			if !c.Decided() {
				continue
			}
			difference, _, _ := c.Shown(content.Method{})
			higher := math.Erfc(-math.Copysign(deviate(single(*c).Value), difference.Estimate.Value)/math.Sqrt2) / 2
			if exact := d.tests[c].higher; exact != nil {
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

// sameAnswer says of an A/A test whether it found what is not there.
func sameAnswer(r content.Report) string {
	judged := false
	for _, m := range r.Metrics {
		for _, c := range m.Comparisons() {
			judged = judged || c.Decided()
			if !r.SRM.Mismatch && c.Decisive.Defined && c.Decisive.Value < r.Alpha {
				return "Something is wrong: the treatments are the same, and " + m.Metric + " differs between them. Look at how events and exposures are sent."
			}
		}
	}
	if r.SRM.Mismatch || !judged {
		return r.Answer
	}
	return "The treatments are the same, and nothing differs between them: all is well so far."
}

// Uncorrected returns the p-values of a metric that d has measured, as Judge takes those that are lost.
func (d *Design) Uncorrected(m content.Metric) []stats.Number {
	var out []stats.Number
	for _, c := range m.Comparisons() {
		out = append(out, d.decide(c))
	}
	return out
}
