package console

import (
	"fmt"
	"slices"
	"strings"
	"time"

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
	Outlook []string // when there will be an answer

	names content.Names
}

// unitsRow says how many units a treatment has, beside how many it should.
type unitsRow struct {
	content.Treatment

	Meant, Got string // shares
	Bar        bar
}

// metricView is a metric in one currency.
type metricView struct {
	Key        string
	Name, What string
	Parts      string // what its rows are of, in a breakdown
	Role       string
	Problem    string
	Currency   string
	Axis       axis
	Rows       []resultRow
	Notes      []string
	Steps      []stepRow
	Factors    []factorRow
	FactorAxis axis
}

// resultRow is what a treatment comes to by a metric.
type resultRow struct {
	Part      string // of a breakdown
	Order     int    // of parts that have one
	First     bool   // of its part
	Treatment string
	Control   bool
	Value     string
	Of        string // how many of how many
	Verdict   label
	Change    string
	Interval  string
	Chance    string
	Likely    string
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

// newNamedResult arranges a report, into which it writes the names that a definition has for people.
// Units is what its units are called.
func newNamedResult(r content.Report, d experiment.Definition, units string) *result {
	names := content.NamesOf(d)
	names.Put(&r)
	out := &result{Report: r, Answer: label{"open", "…", unbroken(r.Answer)}, Outlook: r.OutlookText(words.Plural(units)), names: names}
	switch r.Standing() {
	case content.Invalid:
		out.Answer.Class, out.Answer.Sign = "bad", "⚠"
	case content.Doubtful:
		out.Answer.Sign = "⚠"
	case content.Sure:
		out.Answer.Class, out.Answer.Sign = "good", "✓"
	case content.Open:
	}
	out.countUnits(units)
	for _, m := range r.Metrics {
		shown, rest := m.ShownCurrencies()
		if rest != "" {
			out.Notes = append(out.Notes, rest)
		}
		for _, in := range m.Currencies()[:1+len(shown)] {
			out.Metrics = append(out.Metrics, newMetricView(r, in, d.Factors, units))
		}
	}
	for _, line := range append(r.Checks.Quiet(), r.UnitsLeftOut()...) {
		out.Notes = append(out.Notes, sentence(line))
	}
	return out
}

func (out *result) countUnits(units string) {
	r := out.Report
	var all int64
	for _, t := range r.Treatments {
		all += t.Assigned
	}
	for _, t := range r.Treatments {
		row := unitsRow{Treatment: t, Meant: undefined, Got: undefined}
		if t.Meant.Defined {
			row.Meant, row.Bar.Mark = percent(t.Meant.Value), barWidth*t.Meant.Value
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

func newMetricView(r content.Report, m content.Metric, factors []experiment.Factor, unit string) metricView {
	v := metricView{Key: keyOfMetric(m), Name: m.Metric, What: m.Caption(unit), Problem: sentence(m.Problem), Currency: m.Currency}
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
	scale := m.Scale(r.Method)
	rows, effects := resultRows(r, m, scale, unit)
	v.Rows = rows
	v.draw(effects, scale)
	v.tellFactors(r, m, factors)
	m.Factors = nil // they have a table, and need no notes
	for _, note := range r.Notes(m) {
		v.Notes = append(v.Notes, unbroken(note))
	}
	v.countSteps(m)
	return v
}

// resultRows returns a row for each treatment, and its effect.
func resultRows(r content.Report, m content.Metric, scale content.Scale, unit string) (rows []resultRow, effects []figure.Effect) {
	effects = make([]figure.Effect, len(m.Results))
	for i, o := range m.Results {
		row := resultRow{Treatment: o.Treatment, Control: o.Comparison == nil, Value: typeset(scale.Value(o.Shown())), Of: words.Counted(o.Units, unit)}
		if m.Kind.Traits().Share {
			row.Of = words.Count(o.Converted) + " of " + words.Count(o.Units)
		}
		if o.Weighted != nil {
			row.Of = "weighted; " + row.Of
		}
		if c := o.Comparison; c != nil {
			difference, lift, p := c.Shown(r.Method)
			effects[i] = scale.Effect(difference, lift)
			row.Change, row.Interval = changeOf(effects[i], scale)
			row.Verdict, row.Chance, row.Likely = labelOf(r.Find(m, *c)), pValue(p), typeset(content.Likelihood(c.Likely))
		}
		rows = append(rows, row)
	}
	return rows, effects
}

// draw puts the effect of each row on one axis.
func (v *metricView) draw(effects []figure.Effect, scale content.Scale) {
	v.Axis = newAxis(effects, scale)
	for i, e := range effects {
		v.Rows[i].Plot = v.Axis.interval(e, v.Rows[i].Verdict.Class)
	}
}

// Edited names what was changed on the way.
func (out *result) Edited(field string) string {
	if parts := strings.Split(field, "."); len(parts) > 1 && parts[0] == "treatments" {
		field = strings.Join(parts[2:], "")
		return "The " + strings.TrimPrefix(fieldName(field)+" of ", " of ") + "treatment " + out.names.Treatment(parts[1])
	}
	return "The " + strings.TrimPrefix(fieldName(field), "the ")
}

// Earlier returns when the first unit came, if that was before the run began, as imported ones do.
func (out *result) Earlier() *time.Time {
	if o := out.Report.Outlook; o != nil && o.FirstExposure != nil && o.FirstExposure.Before(out.Report.StartedAt.Add(-time.Hour)) {
		return o.FirstExposure
	}
	return nil
}

func isResultFile(name string) bool { return name == "result.csv" || name == "result.xlsx" }

// cells returns all metrics as one table, with the figures of the page. Parts heads a first column
// for those of a breakdown.
func (out *result) cells(parts string) [][]sheetCell {
	text := func(s string) sheetCell { return sheetCell{text: s} }
	number := func(s string) sheetCell { return sheetCell{strings.TrimPrefix(plainText(s), undefined), true} }
	head := []sheetCell{text(parts)}
	for name := range strings.SplitSeq("Metric,Measures,Treatment,Control,Value,How many,Verdict,Against the control,Interval from,Interval to,p,Likely better", ",") {
		head = append(head, text(name))
	}
	all := [][]sheetCell{head}
	for _, m := range out.Metrics {
		for _, r := range m.Rows {
			low, high, _ := strings.Cut(r.Interval, " to ")
			all = append(all, []sheetCell{
				text(r.Part), text(m.Name), text(m.What), text(r.Treatment), text(map[bool]string{true: "yes"}[r.Control]), number(r.Value), text(r.Of),
				text(r.Verdict.Text), number(r.Change), number(low), number(high), number(r.Chance), number(r.Likely),
			})
		}
	}
	for i := 0; parts == "" && i < len(all); i++ {
		all[i] = all[i][1:]
	}
	return all
}

func labelOf(f content.Finding) label {
	out := label{"none", "…", string(f)}
	switch f {
	case content.Better:
		out.Class, out.Sign = "better", "▲"
	case content.Worse:
		out.Class, out.Sign = "worse", "▼"
	case content.Holds:
		out.Class, out.Sign = "holds", "✓"
	case content.Unclear, content.Unlikely:
		out.Class, out.Sign = "same", "="
	case content.Untrusted:
		out.Sign = "⚠"
	case content.Untested, content.Young, content.Waiting:
	}
	return out
}

func (v *metricView) countSteps(m content.Metric) {
	if m.DefinedAs == nil || m.DefinedAs.Steps == nil {
		return
	}
	for i, name := range append(slices.Clone(*m.DefinedAs.Steps), m.Event) {
		row := stepRow{Name: name}
		for _, o := range m.Results {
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
