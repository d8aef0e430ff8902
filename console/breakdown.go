package console

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// breakdownPage shows one metric of a report, broken down by a property or by days since exposure.
type breakdownPage struct {
	pending

	Experiment client.Experiment
	Asked      int // the requested run, or 0 for the latest
	By         string
	Days       int
	Properties []string
	Units      string

	Metrics  []metricTab
	Metric   metricView // has the rows of all groups
	Findings []label
}

// metricTab links to the same breakdown for another metric.
type metricTab struct {
	Key, Name string
	Current   bool
}

// breakdownPart is one group of a breakdown: a property value or a day.
type breakdownPart struct {
	name    string
	order   int // the day's number, for sorting
	metrics []content.Metric
}

func serveBreakdown(v *visit) error {
	e, unit, err := v.experimentWithUnit()
	if err != nil {
		return err
	}
	page := breakdownPage{Experiment: e, Asked: v.requestedRun(), By: strings.TrimSpace(v.r.FormValue("by")), Units: words.Plural(unit)}
	if page.By == "" {
		page.Days, _ = strconv.Atoi(v.r.FormValue("days")) // an invalid number means no breakdown by days
	}
	s := content.Settings{Run: page.Asked, By: page.By, Days: page.Days}
	var found fetchedReport
	if s.By == "" && s.Days == 0 { // nothing is selected yet, so show only the form
		found.preview, err = v.api.Reports().Preview(v.ctx, e.Key, s)
	} else {
		found, err = v.fetchReport(e.Key, s)
	}
	if err != nil {
		return err
	}
	page.pending, page.Properties = found.pending, found.preview.Properties
	if page.Field == "by" {
		page.Problem = strings.ReplaceAll(page.Problem, "exposed units", page.Units+" who saw it") + " Your shop sends properties with its events."
	}
	if r := found.report; r != nil && len(r.Metrics) > 0 {
		content.NamesOf(e.Definition).Put(r)
		if file := v.r.FormValue(downloadParam); isResultFile(file) {
			return v.sendSheet(file, page.cells(*r, unit))
		}
		page.fill(*r, unit, v.r.FormValue("metric"))
	}
	return v.showOrPart("breakdown", e.Title()+" broken down", page)
}

// experimentWithUnit returns the experiment that the URL names, and its unit type.
func (v *visit) experimentWithUnit() (client.Experiment, string, error) {
	ctx, cancel := v.pageContext()
	defer cancel()
	e, err := v.api.Experiment(ctx, v.r.PathValue("key"))
	if err != nil {
		return e, "", err
	}
	layer, err := v.api.Layer(ctx, e.Layer)
	return e, layer.UnitType, err
}

func keyOfMetric(m content.Metric) string {
	if m.DefinedAs == nil {
		return m.Metric
	}
	return m.DefinedAs.Key
}

func (p *breakdownPage) fill(r content.Report, unit, asked string) {
	at := slices.IndexFunc(r.Metrics, func(m content.Metric) bool { return keyOfMetric(m) == asked })
	if at < 0 {
		at = max(0, slices.IndexFunc(r.Metrics, func(m content.Metric) bool { return m.DefinedAs == nil || m.DefinedAs.IsGoal() }))
	}
	for i, m := range r.Metrics {
		p.Metrics = append(p.Metrics, metricTab{keyOfMetric(m), m.Metric, i == at})
	}
	whole := r.Metrics[at]
	p.Metric = metricView{Key: keyOfMetric(whole), Name: whole.Metric, What: whole.Caption(unit), Problem: sentence(whole.Problem), Parts: cmp.Or(p.By, "Since the exposure")}
	var parts []breakdownPart
	for _, part := range partsOf(r) {
		if i := slices.IndexFunc(part.metrics, func(m content.Metric) bool { return m.Metric == whole.Metric }); i >= 0 {
			part.metrics = []content.Metric{inCurrency(part.metrics[i], whole.Currency)}
			parts = append(parts, part)
		}
	}
	if parts == nil && whole.Problem == "" {
		p.Metric.Problem = "This metric has no figures by day: it has a window of its own, or is no sum. Choose another one."
	}
	if len(whole.Others) > 0 {
		p.Metric.Notes = []string{"What was sold in other currencies is not broken down here."}
	}
	scale := commonScale(r, whole, parts)
	var effects []figure.Effect
	for _, part := range parts {
		rows, of := resultRows(r, part.metrics[0], scale, unit)
		for i := range rows {
			rows[i].Part, rows[i].Order, rows[i].First = part.name, part.order, i == 0
		}
		p.Metric.Rows, effects = append(p.Metric.Rows, rows...), append(effects, of...)
	}
	p.Metric.plotEffects(effects, scale)
	p.addFindings(r, whole)
}

// inCurrency is like m.In, but keeps the rows of a group that has no sales in the currency.
func inCurrency(m content.Metric, currency string) content.Metric {
	in := m.In(currency)
	if len(in.Results) > 0 {
		return in
	}
	for _, r := range m.Results {
		none := content.Result{Treatment: r.Treatment}
		if m.DefinedAs == nil || m.DefinedAs.Per == "" { // a mean per order is undefined without orders
			none.Units, none.Value = r.Units, figure.Number{Defined: r.Units > 0}
		}
		if r.Comparison != nil {
			none.Comparison = &content.Comparison{}
		}
		in.Results = append(in.Results, none)
	}
	return in
}

// cells returns the breakdowns of all metrics as one table, for a download.
func (p *breakdownPage) cells(r content.Report, unit string) [][]sheetCell {
	var all result
	for _, m := range r.Metrics {
		p.fill(r, unit, keyOfMetric(m))
		all.Metrics = append(all.Metrics, p.Metric)
	}
	return all.cells(p.Metric.Parts)
}

func partsOf(r content.Report) (out []breakdownPart) {
	for _, s := range r.Segments {
		name := cmp.Or(s.Segment, "(not known)")
		if s.Others > 0 {
			name = "(" + words.Counted(s.Others, "other value") + ")"
		}
		out = append(out, breakdownPart{name: name, metrics: s.Metrics})
	}
	for _, d := range r.Days {
		out = append(out, breakdownPart{fmt.Sprint("Day ", d.Day+1), d.Day + 1, d.Metrics})
	}
	return out
}

// commonScale returns one scale for all groups, so that they can be compared. The scale is relative if most groups have
// a lift.
func commonScale(r content.Report, whole content.Metric, parts []breakdownPart) content.Scale {
	lead := 0
	for _, part := range parts {
		switch m := part.metrics[0]; {
		case m.Scale(r.Method).Relative:
			lead++
		case slices.ContainsFunc(m.Comparisons(), func(c *content.Comparison) bool { return c.Decided() }):
			lead--
		}
	}
	return content.Scale{Kind: whole.Kind, Currency: whole.Currency, Relative: lead > 0}
}

// addFindings adds the findings on whether the effect differs significantly between the groups.
func (p *breakdownPage) addFindings(r content.Report, whole content.Metric) {
	if r.Standing() == content.Invalid {
		p.Findings = []label{{"bad", "⚠", r.Answer}}
		return
	}
	if warning := r.Breakdown.Warning(); warning != "" {
		p.Findings = append(p.Findings, label{"warn", "⚠", withNoBreakSpaces(warning)})
	}
	for _, d := range r.Differing {
		switch what := fmt.Sprintf("“%s” does to %s", d.Treatment, d.Metric); {
		case d.Metric != whole.Metric:
		case !d.P.Defined:
			p.Findings = append(p.Findings, label{"", "…", fmt.Sprintf("It cannot be told yet whether what %s depends on %s.", what, p.By)})
		case d.P.Value < r.Alpha:
			p.Findings = append(p.Findings, label{"warn", "≠", fmt.Sprintf("What %s depends on %s (p %s).", what, p.By, pValue(d.P))})
		default:
			p.Findings = append(p.Findings, label{"", "=", fmt.Sprintf("There is no sign that what %s depends on %s (p %s).", what, p.By, pValue(d.P))})
		}
	}
}
