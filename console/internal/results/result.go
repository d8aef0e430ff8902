// Package results converts a report to the tables, plots and health checks that a page shows, and to the cells of a
// download.
package results

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/console/internal/charts"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Result is a report, formatted for display.
type Result struct {
	Report  content.Report
	Answer  display.Label // the report's conclusion
	Units   []unitsRow
	Split   string       // the outcome of the sample ratio mismatch check
	Metrics []MetricView // the comparisons with the control
	Notes   []string     // notes on excluded data
	Outlook []string     // when a result can be expected

	Table     resultTable    // the comparisons with the chosen baseline, which is usually the control
	Details   []MetricView   // the metrics of Table
	Baselines []display.Link // the choices for the baseline; each Path is a treatment's key, or empty for the control
	Baseline  string         // the name of the baseline, if it is not the control

	Absolute bool // the viewer asked for absolute differences instead of lifts

	Analyses []AnalysisRow // the interim analyses of a group sequential test

	names     content.Names // the display names of treatments and metrics
	nameUnits func(text string) string
}

// unitsRow compares a treatment's actual share of units with its expected share.
type unitsRow struct {
	content.Treatment

	Meant, Got string // the expected share and the actual share
	Bar        charts.Bar
}

// MetricView is the results table of a metric in one currency.
type MetricView struct {
	Key        string
	Name, What string // What describes what the metric measures
	Parts      string // in a breakdown, the heading of the group column
	Problem    string
	Currency   string
	Axis       charts.Axis
	Rows       []Row
	Notes      []string
	Steps      []stepRow   // the steps of a funnel
	Factors    []factorRow // the effects in a factorial experiment
	FactorAxis charts.Axis // the axis for the confidence intervals of Factors

	Absolute      bool // the viewer asked for absolute differences instead of lifts
	LowerIsBetter bool
	group         string          // the heading of the metric's group
	lifts         []figure.Effect // by row; nil if the changes are absolute differences
	differences   []figure.Effect // by row; set if Absolute is true
}

// Row is one treatment's result for a metric.
type Row struct {
	Part      string // in a breakdown, the name of the group
	Order     int    // the group's sort order, if it has one
	First     bool   // this is the first row of its group
	Treatment string
	Control   bool
	Value     string
	Of        string // the sample size, such as "12 of 100"
	Verdict   display.Label
	Change    string           // the lift, or the absolute difference if the scale is not relative
	Interval  string           // the confidence interval of Change
	Level     string           // the name of the interval, with its confidence level
	Chance    string           // the p-value
	Likely    string           // the chance to beat control
	Plot      *charts.Interval // nil if there is no confidence interval
	File      exportValues     // the values for downloads

	// Unconfirmed is true if the chance to beat control looks decisive, but the test has found no significant difference.
	Unconfirmed  bool
	ControlValue string // the control's value in the periods in which the treatment enrolled units; empty if the weights never changed
}

// SetEffect fills in an effect and its p-value, for the page and for files.
func (row *Row) SetEffect(e figure.Effect, p figure.Number, scale content.Scale) {
	row.Change, row.Interval = display.FormatEffect(e, scale)
	row.Chance = display.PValue(p)
	row.File.setEffect(e, p, scale)
}

// setVerdict sets the row's verdict. Pages show its display label. Downloads contain the raw value of f, which must stay
// the same between releases.
func (row *Row) setVerdict(f content.Finding) {
	row.Verdict, row.File.Verdict = labelOf(f), string(f)
}

// discountVerdict takes the color from a decisive verdict if an edit has biased the report. Downloads have a warning column instead.
func (row *Row) discountVerdict(r content.Report) {
	if len(r.Edits) > 0 && slices.Contains([]string{"better", "worse", "holds"}, row.Verdict.Class) {
		row.Verdict = display.Label{Class: "none", Sign: "⚠", Text: row.Verdict.Text + " (unreliable)"}
	}
}

// stepRow says how many units took a step of a funnel.
type stepRow struct {
	Name  string
	Units []stepUnits // by treatment
}

// stepUnits is the number of a treatment's units that reached a funnel step.
type stepUnits struct {
	Treatment string
	Text      string  // the number of units and their share, formatted
	Next      string  // the conversion rate from the previous step
	Bar       float64 // the width of the share's bar in pixels

	Count            int64
	Share, NextShare string // for downloads: the share of all units, and the conversion rate from the previous step
}

// StepWidth is the width in pixels of a bar that represents 100 %.
const StepWidth = 160.0

// NewNamedResult formats a report, using the display names from d. The argument unit is the unit type. With absolute,
// all changes are absolute differences.
func NewNamedResult(r content.Report, d experiment.Definition, unit string, absolute bool) *Result {
	names := content.NamesOf(d)
	baselines := baselineChoices(r, names)
	names.Put(&r) // replace keys with display names
	nameUnits := NewUnitNamer(d, unit)
	out := &Result{Report: r, Answer: display.Label{Class: "open", Sign: "…", Text: display.WithNoBreakSpaces(nameUnits(r.Answer))}, Outlook: r.OutlookText(words.Plural(unit)), Baselines: baselines, names: names}
	out.Absolute, out.nameUnits = absolute, nameUnits
	switch r.Standing() { // how reliable the conclusion is
	case content.Invalid:
		out.Answer.Class, out.Answer.Sign = "bad", "⚠"
	case content.Doubtful:
		out.Answer.Sign = "⚠"
	case content.Sure:
		out.Answer.Class, out.Answer.Sign = "good", "✓"
	case content.Open: // no verdict
	}
	out.countUnits(unit)
	out.Analyses = AnalysisRows(r.AnalysisSummaries(), content.Names{}, r.Alpha) // the report already has the display names
	for i := range out.Analyses {
		out.Analyses[i].discountVerdict(r)
	}
	out.Metrics = newMetricViews(r, d.Factors, unit, absolute)
	out.Details = out.Metrics
	if b := r.AgainstBaseline; b != nil {
		against := r
		against.Metrics, against.Method.Plan = b.Metrics, nil // the plan's analyses cover only the control
		out.Baseline, out.Details = names.Treatment(b.Treatment), newMetricViews(against, nil, unit, absolute)
	}
	for _, line := range r.UnitsLeftOut() {
		out.Notes = append(out.Notes, display.Sentence(line))
	}
	out.nameUnitsInNotes()
	out.Table = newResultTable(out.Details)
	return out
}

// baselineChoices returns a link for each treatment, or nil if there are only two. r must still have the treatments' keys.
func baselineChoices(r content.Report, names content.Names) (choices []display.Link) {
	if len(r.Treatments) <= 2 && r.AgainstBaseline == nil {
		return nil
	}
	for _, t := range r.Treatments {
		choice := display.Link{Name: names.Treatment(t.Treatment), Current: t.Control}
		if !t.Control {
			choice.Path = t.Treatment
		}
		if r.AgainstBaseline != nil {
			choice.Current = t.Treatment == r.AgainstBaseline.Treatment
		}
		choices = append(choices, choice)
	}
	return choices
}

// newMetricViews returns a view for each metric and each displayed currency.
func newMetricViews(r content.Report, factors []experiment.Factor, unit string, absolute bool) (views []MetricView) {
	for _, m := range r.Metrics {
		shown, omitted := m.ShownCurrencies()
		for _, in := range m.Currencies()[:1+len(shown)] {
			views = append(views, newMetricView(r, in, factors, unit, absolute))
		}
		if last := &views[len(views)-1]; omitted != "" {
			last.Notes = append(last.Notes, omitted)
		}
	}
	return views
}

// countUnits fills in the table of units per treatment, and the outcome of the sample ratio mismatch check.
func (out *Result) countUnits(unit string) {
	r := out.Report
	var total int64
	for _, t := range r.Treatments {
		total += t.Assigned
	}
	for _, t := range r.Treatments {
		row := unitsRow{Treatment: t, Meant: display.Undefined, Got: display.Undefined}
		if t.Meant.Defined {
			row.Meant, row.Bar.Mark = display.Percent(t.Meant.Value), charts.BarWidth*t.Meant.Value
		}
		if total > 0 {
			row.Got = display.Percent(float64(t.Assigned) / float64(total))
			row.Bar.Width = charts.BarWidth * float64(t.Assigned) / float64(total)
		}
		out.Units = append(out.Units, row)
	}
	switch {
	case r.SRM.Mismatch && r.SRM.EarlierDay != "":
		out.Split = out.nameUnits("Sample ratio mismatch (SRM): " + r.SRM.DescribeEarlierDay() + " Find the cause before you trust these results.")
	case r.SRM.Mismatch:
		out.Split = fmt.Sprintf("Sample ratio mismatch (SRM): the numbers of %s do not match the weights. Something, such as a redirect or an error on one page, "+
			"loses or adds %s in one treatment. Find the cause before you trust these results.", words.Plural(unit), words.Plural(unit))
	case r.SRM.P.Defined:
		out.Split = "The sample ratio mismatch (SRM) check passed."
	default:
		out.Split = out.nameUnits("There are too few units for the sample ratio mismatch (SRM) check.")
	}
}

func newMetricView(r content.Report, m content.Metric, factors []experiment.Factor, unit string, absolute bool) MetricView {
	v := MetricView{Key: KeyOfMetric(m), Name: m.Metric, What: m.Caption(unit), Problem: display.Sentence(m.Problem), Currency: m.Currency}
	v.LowerIsBetter, v.group = m.LowerIsBetter, groupOf(m)
	scale := m.Scale(r.Method)
	scale.Relative = scale.Relative && !absolute
	rows, effects := Rows(r, m, scale, unit)
	if v.Rows, v.Absolute = rows, absolute; absolute {
		v.differences = effects
	} else if scale.Relative {
		v.lifts = effects
	}
	v.PlotEffects(effects, scale)
	v.addFactors(r, m, factors)
	m.Factors = nil // factors have their own table and need no notes
	for _, note := range r.Notes(m) {
		v.Notes = append(v.Notes, display.WithNoBreakSpaces(note))
	}
	v.countSteps(m)
	return v
}

// Rows returns a row and an effect for each treatment.
func Rows(r content.Report, m content.Metric, scale content.Scale, unit string) (rows []Row, effects []figure.Effect) {
	effects = make([]figure.Effect, len(m.Results))
	for i, o := range m.Results {
		row := Row{Treatment: o.Treatment, Control: o.Comparison == nil, Value: display.Typeset(scale.Value(o.Shown())), Of: words.CountNoun(o.Units, unit)}
		if m.Kind.Traits().Share {
			row.Of = words.Count(o.Converted) + " of " + words.Count(o.Units)
		}
		row.Level = words.ConfidenceInterval(r.Alpha)
		row.File.setResult(o, scale)
		if c := o.Comparison; c != nil {
			difference, lift, p := c.Shown(r.Method)
			effects[i] = scale.Effect(difference, lift)
			row.SetEffect(effects[i], p, scale)
			finding := r.Find(m, *c)
			row.setVerdict(finding)
			row.discountVerdict(r)
			row.Unconfirmed = looksDecisive(c.Likely) && m.Direction(*c, r.Alpha) == 0 &&
				slices.Contains([]content.Finding{content.Unclear, content.Unlikely, content.Holds}, finding)
			if s := c.Stratified; s != nil && s.Periods > 0 {
				row.ControlValue = display.Typeset(scale.Value(s.Control))
			}
			row.Likely = display.Typeset(content.Likelihood(c.Likely))
			if caveat := r.Caveat(m, *c); caveat != "" {
				row.Verdict.Text += " (" + caveat + ")"
				row.File.Verdict += " (" + caveat + ")"
			}
		}
		rows = append(rows, row)
	}
	return rows, effects
}

// PlotEffects plots the effects of all rows on a common axis.
func (v *MetricView) PlotEffects(effects []figure.Effect, scale content.Scale) {
	v.Axis = charts.NewAxis(effects, scale)
	for i, e := range effects {
		v.Rows[i].Plot = v.Axis.Interval(e, v.Rows[i].Verdict.Class)
	}
}

// Level returns the name of the confidence intervals, with their level.
func (out *Result) Level() string { return words.ConfidenceInterval(out.Report.Alpha) }

// CustomLevel returns the significance level, or "" if it is the default.
func (out *Result) CustomLevel() string {
	if out.Report.Alpha == experiment.DefaultAlpha {
		return ""
	}
	return display.Percent(out.Report.Alpha)
}

// Edited returns the display name of a field that was edited during the run.
func (out *Result) Edited(field string) string {
	if parts := strings.Split(field, "."); len(parts) > 1 && parts[0] == "treatments" {
		field = strings.Join(parts[2:], "")
		return "The " + strings.TrimPrefix(display.FieldName(field)+" of ", " of ") + "treatment " + out.names.Treatment(parts[1])
	}
	return "The " + strings.TrimPrefix(display.FieldName(field), "the ")
}

// Earlier returns the time of the first exposure if it was well before the run started, as with imported assignments.
// Otherwise it returns nil.
func (out *Result) Earlier() *time.Time {
	if o := out.Report.Outlook; o != nil && o.FirstExposure != nil && o.FirstExposure.Before(out.Report.StartedAt.Add(-time.Hour)) {
		return o.FirstExposure
	}
	return nil
}

// labelOf returns the label for the verdict on a comparison with the control.
func labelOf(f content.Finding) display.Label {
	out := display.Label{Class: "none", Sign: "…", Text: f.Label()}
	switch f {
	case content.Better:
		out.Class, out.Sign = "better", "▲"
	case content.Worse:
		out.Class, out.Sign = "worse", "▼"
	case content.Holds: // a guardrail is within its margin
		out.Class, out.Sign = "holds", "✓"
	case content.Unclear, content.Unlikely, content.NoVerdict:
		out.Class, out.Sign = "same", "="
	case content.Untrusted:
		out.Sign = "⚠"
	case content.Untested, content.Young, content.Waiting, content.Exploratory:
	}
	return out
}

// countSteps adds a row for each step of m, if m is a funnel.
func (v *MetricView) countSteps(m content.Metric) {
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
			units := stepUnits{Treatment: o.Treatment, Text: fmt.Sprintf("%s (%s)", words.Count(o.Steps[i]), display.Percent(share)), Bar: charts.RoundPixel(StepWidth * share)}
			units.Count, units.Share = o.Steps[i], words.Percent(share)
			if i > 0 && o.Steps[i-1] > 0 {
				units.NextShare = words.Percent(float64(o.Steps[i]) / float64(o.Steps[i-1]))
				units.Next = display.Typeset(units.NextShare) + " continued"
			}
			row.Units = append(row.Units, units)
		}
		v.Steps = append(v.Steps, row)
	}
}

// KeyOfMetric returns the key of a report's metric, whose name may have been replaced with a display name.
func KeyOfMetric(m content.Metric) string {
	if m.DefinedAs == nil {
		return m.Metric
	}
	return m.DefinedAs.Key
}
