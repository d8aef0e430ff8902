package content

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/stats/figure"
)

// ranking classifies the treatments of a report by their results on the deciding metric.
type ranking struct {
	metric          Metric
	alpha           float64
	looks           int  // number of planned analyses; 0 without a plan
	canHaveWinner   bool // the run has stopped and is unbiased, so a winner can be declared
	final           bool
	control         Result
	others          []Result
	better          []Result // treatments that are significantly better than the control
	leader          *Result  // the best treatment in better; nil if better is empty
	rivals          []string // the other treatments that the leader is not shown to beat
	mostSignificant *Result  // the treatment with the lowest p-value; nil if no treatment can be tested
	worse           int      // number of treatments that are significantly worse than the control
}

func newRanking(r Report, m Metric) ranking {
	c := ranking{metric: m, alpha: r.Alpha, canHaveWinner: r.StoppedAt != nil && len(r.Edits) == 0 && !r.Checks.hasPreExposureBias(), final: r.isFinal(m)}
	if r.Method.Plan != nil {
		c.looks = r.Method.Plan.Looks
	}
	for _, result := range c.metric.Results {
		if result.Comparison == nil {
			c.control = result
		} else {
			c.others = append(c.others, result)
		}
	}
	for i := range c.others {
		o := &c.others[i]
		if !o.Comparison.Decided() && o.Comparison.Earlier == nil {
			continue
		}
		if c.mostSignificant == nil || c.decidingP(*o).Value < c.decidingP(*c.mostSignificant).Value {
			c.mostSignificant = o
		}
		switch direction := m.Direction(*o.Comparison, r.Alpha); {
		case direction < 0:
			c.worse++
		case direction > 0:
			c.better = append(c.better, *o)
		}
	}
	c.findLeader()
	return c
}

// findLeader sets leader and rivals, using only the head-to-head comparisons. Differences from the control cannot rank
// treatments, because they may come from periods with different base rates.
func (c *ranking) findLeader() {
	if len(c.better) == 0 {
		return
	}
	duels := c.metric.HeadToHead
	c.leader = &c.better[max(0, slices.IndexFunc(c.better, func(r Result) bool { return len(duels) > 0 && r.Treatment == duels[0].Treatment }))]
	for _, o := range c.others {
		beaten := slices.ContainsFunc(duels, func(h HeadToHead) bool { return h.Against == o.Treatment && h.Better })
		if o.Treatment != c.leader.Treatment && !beaten && (o.Units > 0 || o.Comparison.Decided()) {
			c.rivals = append(c.rivals, o.Treatment)
		}
	}
}

// Direction returns 1 if the comparison shows the treatment to be significantly better than the control on m, -1 if
// significantly worse, and otherwise 0. The verdict of an earlier interim analysis counts.
func (m Metric) Direction(c Comparison, alpha float64) int {
	difference, _, _ := c.Shown(Method{})
	better := m.gain(difference.Estimate) > 0
	switch earlier := c.earlierVerdictInForce(alpha); {
	case earlier != nil:
		better = earlier.Better
	case !c.isSignificant(alpha):
		return 0
	}
	if better {
		return 1
	}
	return -1
}

func (c Comparison) isSignificant(alpha float64) bool { return c.Decided() && c.Decisive.Value < alpha }

// earlierVerdictInForce returns the verdict of an earlier interim analysis if the comparison is not significant itself.
// Otherwise it returns nil.
func (c Comparison) earlierVerdictInForce(alpha float64) *EarlierVerdict {
	if c.isSignificant(alpha) {
		return nil
	}
	return c.Earlier
}

// gain returns n, negated if lower is better for m, so that a higher gain is always better.
func (m Metric) gain(n figure.Number) float64 {
	if m.LowerIsBetter {
		return -n.Value
	}
	return n.Value
}

// decidingP returns the p-value on which the verdict on a treatment is based.
func (c *ranking) decidingP(of Result) figure.Number {
	if earlier := of.Comparison.earlierVerdictInForce(c.alpha); earlier != nil {
		return earlier.P
	}
	return of.Comparison.Decisive
}

// metricText returns the name of the deciding metric for use in a sentence.
func (c *ranking) metricText() string {
	if c.metric.LowerIsBetter {
		return c.metric.Metric + " (lower is better)"
	}
	return c.metric.Metric
}

// winnerText returns the sentence that declares name the winner or the current leader. behind is true if the control
// beats the treatment whose result is given.
func (c *ranking) winnerText(name string, of Result, behind bool) string {
	verb := "is ahead"
	if c.canHaveWinner {
		verb = "won"
	}
	return fmt.Sprintf("%s %s by %s: %s.", name, verb, c.metricText(), c.evidence(of, behind))
}

// evidence formats the values and the p-value on which the verdict on a treatment is based. If behind is true, the
// control's value comes first.
func (c *ranking) evidence(of Result, behind bool) string {
	first, second := c.formatValues(of)
	detail := c.adjustmentText(of)
	if earlier := of.Comparison.earlierVerdictInForce(c.alpha); earlier != nil {
		scale := c.metric.Scale(Method{})
		first, second, detail = scale.Value(earlier.Value), scale.Value(earlier.Control), fmt.Sprintf(" at interim analysis %d of %d", earlier.Look, c.looks)
	}
	other := c.control.Treatment
	if behind {
		first, second, other = second, first, of.Treatment
	}
	return fmt.Sprintf("%s against %s in %s%s (p %s)", first, second, other, detail, pValue(c.decidingP(of)))
}

// formatValues formats the value of a treatment and the control value that it is compared with.
func (c *ranking) formatValues(of Result) (own, control string) {
	scale, base := c.metric.Scale(Method{}), c.control.Shown()
	if s := of.Comparison.Stratified; s != nil {
		base = s.Control
	}
	return scale.Value(of.Shown()), scale.Value(base)
}

// adjustmentText returns a clause that gives the CUPED-adjusted effect, or "" if the comparison is not adjusted.
func (c *ranking) adjustmentText(of Result) string {
	a := of.Comparison.Adjusted
	if a == nil {
		return ""
	}
	scale := c.metric.Scale(Method{})
	return fmt.Sprintf(", which is %s for %s once what units did before is taken out", scale.Change(scale.Effect(a.Difference, a.Lift).Estimate.Value), of.Treatment)
}

// alsoBeatsText returns a sentence that lists the other treatments that a single winner beats, or "".
func (c *ranking) alsoBeatsText() string {
	var names []string
	for _, h := range c.metric.HeadToHead {
		names = append(names, h.Against)
	}
	if names == nil {
		return ""
	}
	return " " + c.leader.Treatment + " also beats " + joinNames(names) + "."
}

// noSingleWinnerText returns the answer for the case that treatments beat the control but none beats all others.
func (c *ranking) noSingleWinnerText() string {
	var names, figures []string
	for _, r := range c.better {
		names, figures = append(names, r.Treatment), append(figures, r.Treatment+" has "+c.evidence(r, false))
	}
	verb, yet := "beat", " yet"
	if len(names) == 1 {
		verb, figures[0] = "beats", c.evidence(c.better[0], false)
	}
	if c.final {
		yet = ""
	}
	return fmt.Sprintf("%s %s the control by %s: %s. There is no single winner%s: the data do not show that %s is better than %s.",
		joinNames(names), verb, c.metricText(), strings.Join(figures, "; "), yet, c.leader.Treatment, joinNames(c.rivals)) + c.leaderDefeatsText()
}

// leaderDefeatsText returns a sentence for each treatment that beats the leader head to head. Such a treatment can
// exist if it shares too few periods with the control to be the leader itself.
func (c *ranking) leaderDefeatsText() string {
	var text strings.Builder
	scale := c.metric.Scale(Method{})
	for _, h := range c.metric.HeadToHead {
		significant := h.P.Defined && h.P.Value < c.alpha
		if significant && !h.Better && c.metric.gain(h.Other) > c.metric.gain(h.Value) {
			fmt.Fprintf(&text, " However, %s beats %s in the periods in which both were enrolling: %s against %s (p %s).",
				h.Against, h.Treatment, scale.Value(h.Other), scale.Value(h.Value), pValue(h.P))
		}
	}
	return text.String()
}

// joinNames joins names in the form "a, b and c".
func joinNames(names []string) string {
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}

// caveatsText returns the caveats about the treatments that the answer names.
func (c *ranking) caveatsText(r Report, named []Result) (text string) {
	for _, of := range named {
		subject := "it"
		if len(named) > 1 || len(c.rivals) > 0 || len(c.metric.HeadToHead) > 0 {
			subject = of.Treatment
		}
		if text += c.laterDataText(of); c.leader != nil {
			text += worseMetricsText(r, of, subject)
		}
	}
	return text
}

// laterDataText returns a sentence if the latest analysis disagrees with an earlier verdict on a treatment, and
// otherwise "".
func (c *ranking) laterDataText(of Result) string {
	switch {
	case c.metric.confirmsEarlier(*of.Comparison, c.alpha):
		return ""
	case of.Comparison.isSignificant(c.alpha):
		return fmt.Sprintf(" But interim analysis %d of %d found the opposite for %s.", of.Comparison.Earlier.Look, c.looks, of.Treatment)
	}
	own, control := c.formatValues(of)
	return fmt.Sprintf(" That verdict stays, but the later data do not confirm it: %s in %s against %s in %s.", own, of.Treatment, control, c.control.Treatment)
}

// worseMetricsText returns a sentence that lists the metrics on which a treatment is worse than the control, or "". The
// sentence refers to the treatment as subject.
func worseMetricsText(r Report, of Result, subject string) string {
	var names []string
	for _, m := range r.Metrics {
		for _, result := range m.Results {
			if result.Treatment == of.Treatment && result.Comparison != nil && m.Direction(*result.Comparison, r.Alpha) < 0 {
				names = append(names, m.Metric)
			}
		}
	}
	if len(names) == 0 {
		return ""
	}
	return " But " + subject + " is worse by " + strings.Join(names, ", ") + "."
}

func (c *ranking) noWinnerText() string {
	begin := "No winner yet"
	if c.final {
		begin = "No winner"
	}
	if c.worse > 0 {
		return fmt.Sprintf("%s by %s: nothing beats %s, the control, and %s is worse (p %s).", begin, c.metricText(),
			c.control.Treatment, c.mostSignificant.Treatment, pValue(c.decidingP(*c.mostSignificant)))
	}
	own, control := c.formatValues(*c.mostSignificant)
	return fmt.Sprintf("%s by %s: %s in %s against %s in %s, the control%s, may well be chance (p %s).", begin, c.metricText(),
		own, c.mostSignificant.Treatment, control, c.control.Treatment, c.adjustmentText(*c.mostSignificant), pValue(c.mostSignificant.Comparison.Decisive))
}
