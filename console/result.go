package console

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// result is a report as a page shows it: the answer first.
type result struct {
	Report  content.Report
	Answer  label
	Units   []unitsRow
	Split   string // what the test of it says
	Metrics []metricView
	Notes   []string // what does not count
}

// unitsRow says how many units a treatment has, beside how many it should.
type unitsRow struct {
	content.Treatment

	Meant, Got string // shares
	Bar        bar
}

// metricView is a metric in one currency.
type metricView struct {
	Name, What string
	Role       string
	Problem    string
	Currency   string
	Axis       axis
	Rows       []resultRow
	Percent    bool // differences are relative to the control
	Steps      []stepRow
}

// resultRow is what a treatment comes to by a metric.
type resultRow struct {
	Treatment string
	Control   bool
	Value     string
	Units     int64
	Verdict   label
	Change    string
	Interval  string
	Chance    string
	Plot      *interval // nil where there is nothing to draw
}

// stepRow says how many units took a step of a funnel.
type stepRow struct {
	Name  string
	Units []stepUnits // by treatment
}

// stepUnits says how many units of a treatment took a step.
type stepUnits struct {
	Treatment string
	Text      string
	Next      string // how many they are of those of the step before
	Bar       float64
}

const stepWidth = 160.0

// newResult arranges a report. Units is what its units are called.
func newResult(r content.Report, units string) *result {
	out := &result{Report: r, Answer: label{"open", "…", unbroken(r.Answer)}}
	switch {
	case r.SRM.Mismatch:
		out.Answer.Class, out.Answer.Sign = "bad", "⚠"
	case r.Winner != "" || settled(r):
		out.Answer.Class, out.Answer.Sign = "good", "✓"
	}
	out.countUnits(units)
	for _, m := range r.Metrics {
		out.Metrics = append(out.Metrics, newMetricView(r, m, m.Results, m.Currency, units))
		shown, rest := m.ShownCurrencies()
		if rest != "" {
			out.Notes = append(out.Notes, rest)
		}
		for _, other := range shown {
			out.Metrics = append(out.Metrics, newMetricView(r, m, other.Results, other.Currency, units))
		}
	}
	for _, n := range []struct {
		count int64
		what  string
	}{
		{r.LeftOut.Conflicting, "were seen in two treatments"},
		{r.LeftOut.ExposedAfterStop, "first saw their treatment after the stop"},
		{r.LeftOut.Excluded, "were taken out by hand, such as staff"},
	} {
		if n.count > 0 {
			out.Notes = append(out.Notes, fmt.Sprintf("%s %s, and do not count.", words.Count(n.count), n.what))
		}
	}
	return out
}

// settled reports whether the first goal tells treatments apart.
func settled(r content.Report) bool {
	for _, m := range r.Metrics {
		if m.DefinedAs != nil && !m.DefinedAs.IsGoal() {
			continue
		}
		return slices.ContainsFunc(m.Results, func(o content.Result) bool {
			return o.Comparison != nil && o.Comparison.Decisive.Defined && o.Comparison.Decisive.Value < r.Alpha
		})
	}
	return false
}

func (out *result) countUnits(units string) {
	r := out.Report
	var weights int
	var all int64
	for _, t := range r.Treatments {
		weights += t.Weight
		all += t.Assigned
	}
	for _, t := range r.Treatments {
		row := unitsRow{Treatment: t, Meant: undefined, Got: undefined}
		if weights > 0 {
			row.Meant = percent(float64(t.Weight) / float64(weights))
			row.Bar.Mark = barWidth * float64(t.Weight) / float64(weights)
		}
		if all > 0 {
			row.Got = percent(float64(t.Assigned) / float64(all))
			row.Bar.Width = barWidth * float64(t.Assigned) / float64(all)
		}
		out.Units = append(out.Units, row)
	}
	switch {
	case r.SRM.Mismatch:
		out.Split = fmt.Sprintf("The %s are not split as they should be. Something loses or adds %s of one treatment, such as a redirect or an error on one page. "+
			"Find it before you believe any figure here.", words.Plural(units), words.Plural(units))
	case r.SRM.P.Defined:
		out.Split = "The split is as it should be."
	default:
		out.Split = "There are too few to judge the split."
	}
}

func newMetricView(r content.Report, m content.Metric, results []content.Result, currency, unit string) metricView {
	v := metricView{Name: m.Metric, What: whatIs(m, currency, unit), Problem: sentence(m.Problem), Currency: currency, Percent: true}
	if d := m.DefinedAs; d != nil {
		switch {
		case d.Guardrail:
			v.Role = "must not get worse"
		case d.Observed:
			v.Role = "shown only"
		}
	}
	if m.LowerIsBetter {
		v.Role = strings.TrimPrefix(v.Role+", lower is better", ", ")
	}
	for _, o := range results {
		if o.Comparison != nil {
			_, lift, _ := o.Comparison.Shown(r.Method)
			v.Percent = v.Percent && (lift.Interval.Defined || !o.Comparison.Difference.Interval.Defined)
		}
	}
	var drawn []figure.Interval
	for _, o := range results {
		row := resultRow{Treatment: o.Treatment, Control: o.Comparison == nil, Value: valueOfMetric(m, o.Value, currency), Units: o.Units}
		if o.Comparison != nil {
			effect := v.compare(&row, r, m, *o.Comparison, currency)
			drawn = append(drawn, effect.Interval)
		}
		v.Rows = append(v.Rows, row)
	}
	v.Axis = newAxis(drawn, v.Percent)
	for i, o := range results {
		if o.Comparison == nil {
			continue
		}
		difference, lift, _ := o.Comparison.Shown(r.Method)
		if v.Percent {
			difference = lift
		}
		v.Rows[i].Plot = v.Axis.interval(difference, v.Rows[i].Verdict.Class)
	}
	v.countSteps(m, results)
	return v
}

// compare says in row how a treatment differs from the control, and returns by how much.
func (v *metricView) compare(row *resultRow, r content.Report, m content.Metric, c content.Comparison, currency string) figure.Effect {
	effect, lift, _ := c.Shown(r.Method)
	show := func(x float64) string { return valueOfMetric(m, figure.Of(x), currency) }
	if v.Percent {
		effect, show = lift, roughly
	}
	row.Change, row.Interval, row.Chance = undefined, between(effect.Interval, show), pValue(c.Decisive)
	if effect.Estimate.Defined {
		row.Change = signed(show(effect.Estimate.Value))
	}
	row.Verdict = judge(r, m, c, lift)
	return effect
}

// judge says in a word what a comparison shows.
func judge(r content.Report, m content.Metric, c content.Comparison, lift figure.Effect) label {
	effect, _, _ := c.Shown(r.Method)
	gain := effect.Estimate.Value
	if m.LowerIsBetter {
		gain = -gain
	}
	switch {
	case !c.Decisive.Defined || !effect.Estimate.Defined:
		if r.Method.FixedHorizon && r.StoppedAt == nil {
			return label{"none", "…", "judged at the end"}
		}
		return label{"none", "…", "too little yet"}
	case c.Decisive.Value < r.Alpha && gain > 0:
		return label{"better", "▲", "better"}
	case c.Decisive.Value < r.Alpha:
		return label{"worse", "▼", "worse"}
	case m.DefinedAs != nil && m.DefinedAs.Guardrail && lift.Interval.Defined && worst(m, lift.Interval) > -m.DefinedAs.Margin:
		return label{"holds", "✓", "not worse"}
	case r.StoppedAt == nil:
		return label{"same", "=", "no difference yet"}
	}
	return label{"same", "=", "no difference"}
}

func worst(m content.Metric, lift figure.Interval) float64 {
	if m.LowerIsBetter {
		return -lift.High
	}
	return lift.Low
}

func (v *metricView) countSteps(m content.Metric, results []content.Result) {
	if m.DefinedAs == nil || m.DefinedAs.Steps == nil {
		return
	}
	for i, name := range append(slices.Clone(*m.DefinedAs.Steps), m.Event) {
		row := stepRow{Name: name}
		for _, o := range results {
			if i >= len(o.Steps) || o.Units == 0 {
				continue
			}
			share := float64(o.Steps[i]) / float64(o.Units)
			units := stepUnits{Treatment: o.Treatment, Text: fmt.Sprintf("%s (%s)", words.Count(o.Steps[i]), percent(share)), Bar: pixel(stepWidth * share)}
			if i > 0 && o.Steps[i-1] > 0 {
				units.Next = percent(float64(o.Steps[i])/float64(o.Steps[i-1])) + " went on"
			}
			row.Units = append(row.Units, units)
		}
		v.Steps = append(v.Steps, row)
	}
}

// whatIs says in plain words what a metric measures.
func whatIs(m content.Metric, currency, unit string) string {
	per, where := unit, ""
	if d := m.DefinedAs; d != nil {
		if d.Per != "" {
			per = d.Per
		}
		if d.Where != nil {
			where = " with " + conditions(*d.Where)
		}
		if d.SkipUnsigned {
			where += " (without unsigned pages)"
		}
		if w := d.Window; w != nil {
			where += fmt.Sprintf(", %s to %s hours after they saw it", significant(w.FromHours, 4), significant(w.ToHours, 4))
		}
	}
	in := ""
	if currency != "" {
		in = ", in " + currency
	}
	return strings.NewReplacer(
		"{units}", words.Plural(unit), "{event}", m.Event, "{events}", words.Plural(m.Event), "{per}", per, "{where}", where,
	).Replace(m.Kind.Traits().Caption) + in
}

func conditions(all experiment.Conditions) string {
	var parts []string
	for name, v := range all {
		parts = append(parts, fmt.Sprintf("%s %v", name, v.Any()))
	}
	slices.Sort(parts)
	return strings.Join(parts, ", ")
}

// valueOfMetric shows a value of a metric, or a difference of two.
func valueOfMetric(m content.Metric, n figure.Number, currency string) string {
	switch {
	case !n.Defined:
		return undefined
	case currency != "":
		return amount(n.Value, currency)
	case m.Kind.Traits().Share:
		return percent(math.Round(n.Value*1e6) / 1e6)
	}
	return significant(n.Value, 4)
}
