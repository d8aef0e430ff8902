package analysis

import (
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

// correction is Holm's. Its family are all treatments by all goals: what only guards or is shown
// makes no winner, and so does not count.
const correction = "holm"

// Judge decides what is better or worse, by the method that the experiment has. The p-values of
// goals that have no results any more are in lost: they belong to the family all the same.
func Judge(r *content.Report, e experiment.Experiment, lost []stats.Number) (err error) {
	r.Method = content.Method{FixedHorizon: e.FixedHorizon, Correction: correction}
	var goals []*content.Comparison
	var family []stats.Number
	for _, m := range r.Metrics {
		for _, result := range m.Results {
			c := result.Comparison
			if c == nil {
				continue
			}
			c.Decisive = Decisive(*c, r.Method, r.StoppedAt != nil)
			if m.DefinedAs.IsGoal() {
				goals, family = append(goals, c), append(family, c.Decisive)
			}
		}
	}
	for i, p := range stats.Holm(append(family, lost...))[:len(goals)] {
		goals[i].Decisive = p
	}
	r.Method.Comparisons = len(goals) + len(lost)
	for i, m := range r.Metrics {
		r.Metrics[i].Answer = r.Verdict(m)
		if r.Metrics[i].Factors, err = factorEffects(e, m.Results, e.FixedHorizon); err != nil {
			return err
		}
	}
	judgeSegments(r)
	r.Warnings = content.Warn(*r)
	r.Answer, r.Winner = content.Decide(*r)
	if e.AA {
		r.Answer, r.Winner = sameAnswer(*r), ""
	}
	return nil
}

// sameAnswer says of an A/A test whether it found what is not there.
func sameAnswer(r content.Report) string {
	if r.SRM.Mismatch {
		return r.Answer
	}
	for _, m := range r.Metrics {
		for _, result := range m.Results {
			if c := result.Comparison; c != nil && c.Decisive.Defined && c.Decisive.Value < r.Alpha {
				return "Something is wrong: the treatments are the same, and " + m.Metric + " differs between them. Look at how events and exposures are sent."
			}
		}
	}
	return "The treatments are the same, and nothing differs between them: all is well so far."
}

// Decisive is undefined as long as the method says nothing.
func Decisive(c content.Comparison, by content.Method, over bool) stats.Number {
	if by.FixedHorizon && !over {
		return stats.Number{}
	}
	_, _, p := c.Shown(by)
	return p
}
