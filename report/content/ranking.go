package content

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/stats/figure"
)

// ranking classifies the treatments of a report by their results on the deciding metric, which is the first goal.
type ranking struct {
	metric          Metric
	alpha           float64
	plannedAnalyses int  // number of planned interim analyses; 0 unless the run uses a group sequential test
	canHaveWinner   bool // the run has stopped and is unbiased, so a winner can be declared
	final           bool // the run has stopped, or has had all planned analyses of the metric
	control         Result
	others          []Result // all treatments except the control
	better          []Result // treatments that are significantly better than the control
	leader          *Result  // the best treatment in better; nil if better is empty
	rivals          []string // the other treatments that the leader is not shown to beat
	mostSignificant *Result  // the treatment with the lowest p-value; nil if no treatment can be tested
	worse           int      // number of treatments that are significantly worse than the control
}

func newRanking(r Report, m Metric) ranking {
	c := ranking{metric: m, alpha: r.Alpha, canHaveWinner: r.StoppedAt != nil && len(r.Edits) == 0 && !r.hasUnlikeGroups(), final: r.isFinal(m)}
	if r.Method.Plan != nil {
		c.plannedAnalyses = r.Method.Plan.Looks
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
	c.findLeader(r.Treatments)
	return c
}

// findLeader sets leader and rivals, using only the head-to-head comparisons. Differences from the control cannot rank
// treatments, because they may come from periods with different base rates. A treatment without exposed units is no rival.
func (c *ranking) findLeader(treatments []Treatment) {
	if len(c.better) == 0 {
		return
	}
	headToHead := c.metric.HeadToHead
	c.leader = &c.better[max(0, slices.IndexFunc(c.better, func(r Result) bool { return len(headToHead) > 0 && r.Treatment == headToHead[0].Treatment }))]
	for _, o := range c.others {
		beaten := slices.ContainsFunc(headToHead, func(h HeadToHead) bool { return h.Against == o.Treatment && h.Better })
		isExposed := slices.ContainsFunc(treatments, func(t Treatment) bool { return t.Treatment == o.Treatment && t.Exposed > 0 })
		if o.Treatment != c.leader.Treatment && !beaten && (isExposed || o.Units > 0 || o.Comparison.Decided()) {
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
func (c *ranking) decidingP(result Result) figure.Number {
	if earlier := result.Comparison.earlierVerdictInForce(c.alpha); earlier != nil {
		return earlier.P
	}
	return result.Comparison.Decisive
}

// metricText returns the name of the deciding metric for use in a sentence.
func (c *ranking) metricText() string {
	if c.metric.LowerIsBetter {
		return c.metric.Metric + " (lower is better)"
	}
	return c.metric.Metric
}

// treatmentLeadsText returns the sentence that says that the leader beats the control.
func (c *ranking) treatmentLeadsText() string {
	return fmt.Sprintf("%s beats %s on %s: %s.", c.leader.Treatment, c.control.Treatment, c.metricText(), c.evidence(*c.leader, false))
}

// controlLeadsText returns the text that says that the control beats every treatment. The numbers are those of the most
// significant comparison.
func (c *ranking) controlLeadsText() string {
	loser := *c.mostSignificant
	text := fmt.Sprintf("%s (control) beats %s on %s: %s.", c.control.Treatment, loser.Treatment, c.metricText(), c.evidence(loser, true))
	if len(c.others) > 1 {
		text += " All other treatments are also worse than the control."
	}
	return text
}

// evidence formats the numbers on which the verdict on a treatment is based, such as "12.8 % vs 10.1 % (+26.7 %, p =
// 0.0002)". If controlFirst is true, the control's value comes first, and the effect is labeled with the treatment.
func (c *ranking) evidence(result Result, controlFirst bool) string {
	scale := c.metric.Scale(Method{})
	first, second := c.formatValues(result)
	difference, lift, _ := result.Comparison.Shown(Method{})
	analysis := ""
	if earlier := result.Comparison.earlierVerdictInForce(c.alpha); earlier != nil {
		first, second, difference, lift = scale.Value(earlier.Value), scale.Value(earlier.Control), earlier.Difference, earlier.Lift
		analysis = fmt.Sprintf(" at interim analysis %d of %d", earlier.Look, c.plannedAnalyses)
	}
	details := pValueText(c.decidingP(result))
	if effect := scale.Effect(difference, lift).Estimate; effect.Defined {
		change := scale.Change(effect.Value)
		if controlFirst {
			change += " for " + result.Treatment
		}
		if result.Comparison.Adjusted != nil && analysis == "" {
			change += " after CUPED adjustment"
		}
		details = change + ", " + details
	}
	if controlFirst {
		first, second = second, first
	}
	return fmt.Sprintf("%s vs %s%s (%s)", first, second, analysis, details)
}

// formatValues formats the value of a treatment and the control value that it is compared with.
func (c *ranking) formatValues(result Result) (own, control string) {
	scale, base := c.metric.Scale(Method{}), c.control.Shown()
	if s := result.Comparison.Stratified; s != nil {
		base = s.Control
	}
	return scale.Value(result.Shown()), scale.Value(base)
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
	var names, details []string
	for _, r := range c.better {
		names, details = append(names, r.Treatment), append(details, r.Treatment+" has "+c.evidence(r, false))
	}
	verb, yet := "beat", " yet"
	if len(names) == 1 {
		verb, details[0] = "beats", c.evidence(c.better[0], false)
	}
	if c.final {
		yet = ""
	}
	return fmt.Sprintf("%s %s %s on %s: %s. There is no single winner%s: the data do not show that %s is better than %s.",
		joinNames(names), verb, c.control.Treatment, c.metricText(), strings.Join(details, "; "), yet, c.leader.Treatment, joinNames(c.rivals)) +
		c.leaderDefeatsText()
}

// leaderDefeatsText returns a sentence for each treatment that beats the leader head to head. Such a treatment can
// exist if it shares too few periods with the control to be the leader itself.
func (c *ranking) leaderDefeatsText() string {
	var text strings.Builder
	scale := c.metric.Scale(Method{})
	for _, h := range c.metric.HeadToHead {
		significant := h.P.Defined && h.P.Value < c.alpha
		if significant && !h.Better && c.metric.gain(h.Other) > c.metric.gain(h.Value) {
			fmt.Fprintf(&text, " However, %s beats %s in the periods in which both were enrolling: %s vs %s (%s).",
				h.Against, h.Treatment, scale.Value(h.Other), scale.Value(h.Value), pValueText(h.P))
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

// caveatsText returns the caveats about the treatments in named, which the report's conclusion mentions.
func (c *ranking) caveatsText(r Report, named []Result) (text string) {
	for _, result := range named {
		if text += c.laterDataText(result); c.leader != nil {
			text += worseMetricsText(r, result)
		} else {
			text += c.betterCurrenciesText(result)
		}
	}
	for _, h := range c.metric.HeadToHead {
		if h.Better && h.Look > 0 {
			text += fmt.Sprintf(" However, %s beat %s at interim analysis %d of %d, and the later data do not confirm that.", h.Treatment, h.Against, h.Look, c.plannedAnalyses)
		}
	}
	return text
}

// betterCurrenciesText returns a sentence that lists the other currencies in which a losing treatment beats the control, or "".
func (c *ranking) betterCurrenciesText(loser Result) string {
	var currencies []string
	for _, in := range c.metric.Currencies()[1:] {
		if slices.ContainsFunc(in.Results, func(r Result) bool {
			return r.Treatment == loser.Treatment && r.Comparison != nil && in.Direction(*r.Comparison, c.alpha) > 0
		}) {
			currencies = append(currencies, in.Currency)
		}
	}
	if len(currencies) == 0 {
		return ""
	}
	return " However, " + loser.Treatment + " is better than the control on " + c.metric.Metric + " in " + joinNames(currencies) + "."
}

// laterDataText returns a sentence if the latest analysis disagrees with an earlier verdict on a treatment, and
// otherwise "".
func (c *ranking) laterDataText(result Result) string {
	switch {
	case c.metric.confirmsEarlier(*result.Comparison, c.alpha):
		return ""
	case result.Comparison.isSignificant(c.alpha):
		return fmt.Sprintf(" However, interim analysis %d of %d found the opposite effect for %s.", result.Comparison.Earlier.Look, c.plannedAnalyses, result.Treatment)
	}
	own, control := c.formatValues(result)
	return fmt.Sprintf(" That verdict remains in force, but the later data do not confirm it: %s in %s vs %s in %s.",
		own, result.Treatment, control, c.control.Treatment)
}

// worseMetricsText returns a sentence that lists the metrics on which a treatment is worse than the control, or "". A guardrail
// within its margin is not listed.
func worseMetricsText(r Report, subject Result) string {
	var names []string
	for _, m := range r.Metrics {
		for i, in := range m.Currencies() {
			isWorse := slices.ContainsFunc(in.Results, func(result Result) bool {
				c := result.Comparison
				return result.Treatment == subject.Treatment && c != nil && in.Direction(*c, r.Alpha) < 0 && r.Find(in, *c) != Holds
			})
			if isWorse && i == 0 {
				names = append(names, m.Metric)
			} else if isWorse {
				names = append(names, m.Metric+" in "+in.Currency)
			}
		}
	}
	if len(names) == 0 {
		return ""
	}
	return " However, " + subject.Treatment + " is worse than the control on " + strings.Join(names, ", ") + "."
}

// noWinnerText returns the answer for the case that no treatment beats the control, and not all treatments are worse.
func (c *ranking) noWinnerText() string {
	prefix := "No winner yet"
	if c.final {
		prefix = "No winner"
	}
	if c.worse > 0 {
		return fmt.Sprintf("%s on %s: no treatment beats %s (control), and %s is worse (%s).", prefix, c.metricText(),
			c.control.Treatment, c.mostSignificant.Treatment, pValueText(c.decidingP(*c.mostSignificant)))
	}
	return fmt.Sprintf("%s on %s: %s does not differ significantly from %s (control), %s.", prefix, c.metricText(),
		c.mostSignificant.Treatment, c.control.Treatment, c.evidence(*c.mostSignificant, false))
}
