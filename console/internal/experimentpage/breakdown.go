package experimentpage

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/results"
	"github.com/xpd-platform/xpd/console/internal/tables"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// breakdownPage shows one metric of a report, broken down by a property or by days since exposure.
type breakdownPage struct {
	web.Pending // why the results are not shown yet

	Experiment experimentPage // the title, the actions and the tabs
	Asked      int            // the requested run, or 0 for the latest
	By         string         // the dimensions to group by, or "" for a breakdown by days
	Days       int            // the number of days since exposure to group by, or 0
	Absolute   bool           // show absolute differences instead of lifts
	Units      string         // the plural of the unit type
	Metrics    []metricTab
	Metric     results.MetricView // has the rows of all groups
	Findings   []display.Label

	Tabs, Suggestions []forms.Option // the dimensions that have a tab, and those that the form suggests
	keptAttributes    []string
	isDownload        bool // the rows are for the download of all metrics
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

func serveBreakdown(v *web.Visit) error {
	e, unit, err := experimentWithUnit(v)
	if err != nil {
		return err
	}
	page := breakdownPage{Asked: v.RequestedRun(), By: readDimensions(v), Units: words.Plural(unit), keptAttributes: e.KeepAttributes}
	if q := v.Request.URL.Query(); len(q["by"]) > 1 { // The page's links keep only one value of a parameter.
		q.Set("by", page.By)
		return v.Redirect(v.Request.URL.EscapedPath() + "?" + q.Encode())
	}
	if page.Experiment, err = loadExperimentHead(v, e, breakdownTab); err != nil {
		return err
	}
	if page.Absolute = v.WantsDifferences(); page.By == "" {
		page.Days, _ = strconv.Atoi(v.Request.FormValue("days")) // an invalid number means no breakdown by days
	}
	page.Experiment.DateRange = readDateRange(v)
	s := content.Settings{Run: page.Asked, By: page.By, Days: page.Days, DateRange: page.Experiment.DateRange.Range}
	var r *content.Report
	if (s.By != "" || s.Days != 0) && page.Experiment.DateRange.isValid() { // otherwise the page shows only the forms
		if r, page.Pending, err = v.FetchReport(e.Key, s); err != nil {
			return err
		}
	}
	if !v.Request.URL.Query().Has(web.PartParam) {
		preview, err := v.API.Reports().Preview(v.Ctx, e.Key, content.Settings{Run: page.Asked})
		if err = cmp.Or(err, page.offerDimensions(v, e, preview.Properties)); err != nil && page.Problem == "" {
			return err
		}
	}
	if page.Field == "by" && strings.Contains(page.Problem, "property") {
		page.Problem = strings.ReplaceAll(page.Problem, "exposed units", "exposed "+page.Units) + " Your application sends properties with its events."
	}
	if r != nil && len(r.Metrics) > 0 {
		content.NamesOf(e.Definition).Put(r) // replace keys with display names
		if file := v.Request.FormValue(tables.DownloadParam); web.IsResultFile(file) {
			return v.SendSheet(file, page.cells(*r, unit))
		}
		page.fill(*r, unit, v.Request.FormValue("metric"))
	}
	return v.ShowOrPart("breakdown", "Breakdown of "+e.Title(), &page)
}

// experimentWithUnit returns the experiment that the URL names, and its unit type.
func experimentWithUnit(v *web.Visit) (client.Experiment, string, error) {
	ctx, cancel := v.PageContext()
	defer cancel()
	e, err := v.API.Experiment(ctx, v.Request.PathValue("key"))
	if err != nil {
		return e, "", err
	}
	layer, err := v.API.Layer(ctx, e.Layer)
	v.UnitType = layer.UnitType
	return e, layer.UnitType, err
}

// fill sets the tabs, the table and the findings for the metric with the key metricKey. If r has no such metric, fill uses
// the first goal. The argument unit is the unit type.
func (p *breakdownPage) fill(r content.Report, unit, metricKey string) {
	selected := slices.IndexFunc(r.Metrics, func(m content.Metric) bool { return results.KeyOfMetric(m) == metricKey })
	if selected < 0 {
		selected = max(0, slices.IndexFunc(r.Metrics, func(m content.Metric) bool { return m.DefinedAs == nil || m.DefinedAs.IsGoal() }))
	}
	for i, m := range r.Metrics {
		p.Metrics = append(p.Metrics, metricTab{results.KeyOfMetric(m), m.Metric, i == selected})
	}
	overall := r.Metrics[selected]
	p.Metric = results.MetricView{
		Key: results.KeyOfMetric(overall), Name: overall.Metric, What: overall.Caption(unit), Problem: display.Sentence(overall.Problem),
		Parts: cmp.Or(p.ByText(), "Since the exposure"), // also a released header of downloads
	}
	parts := selectParts(r, overall, p.isDownload)
	if parts == nil && overall.Problem == "" {
		p.Metric.Problem = "This metric cannot be broken down by day, because it has its own window or is not a sum. Select another metric."
	}
	if len(overall.Others) > 0 {
		p.Metric.What = strings.TrimSuffix(p.Metric.What, ", in "+overall.Currency)
		p.Metric.Notes = []string{"Each group shows only the sales in its main currency. The download of all metrics has all currencies."}
	}
	scale := commonScale(r, overall, parts)
	scale.Relative = scale.Relative && !p.Absolute
	p.Metric.Absolute = !scale.Relative
	var effects []figure.Effect
	for _, part := range parts {
		partScale := scale
		partScale.Currency = part.metrics[0].Currency
		rows, partEffects := results.Rows(r, part.metrics[0], partScale, unit)
		if partScale.Currency != scale.Currency && !scale.Relative { // Amounts in different currencies cannot share an axis.
			clear(partEffects)
		}
		control := slices.IndexFunc(rows, func(r results.Row) bool { return r.Control })
		for i := range rows {
			rows[i].Part, rows[i].Order, rows[i].First = part.name, part.order, i == 0
			if isOtherPeriod := rows[i].ControlValue != "" && control >= 0 && rows[i].ControlValue != rows[control].Value; isOtherPeriod {
				rows[i].Of += "; control in the same periods: " + rows[i].ControlValue
			}
		}
		p.Metric.Rows, effects = append(p.Metric.Rows, rows...), append(effects, partEffects...)
	}
	if slices.ContainsFunc(p.Metric.Rows, func(r results.Row) bool { return r.File.Adjusted != "" }) {
		p.Metric.Notes = append(p.Metric.Notes, "The values are unadjusted. In groups with enough data and history, the differences and lifts are "+
			"adjusted for behavior before exposure (CUPED).")
	}
	p.Metric.PlotEffects(effects, scale)
	p.addFindings(r, overall)
}

// selectParts returns the groups that have the metric overall, each with only that metric. With allCurrencies, a group is repeated for each of its currencies.
func selectParts(r content.Report, overall content.Metric, allCurrencies bool) (parts []breakdownPart) {
	for _, part := range partsOf(r) {
		i := slices.IndexFunc(part.metrics, func(m content.Metric) bool { return m.Metric == overall.Metric })
		if i < 0 {
			continue
		}
		for j, m := range part.metrics[i].Currencies() {
			if j == 0 || allCurrencies {
				parts = append(parts, breakdownPart{part.name, part.order, []content.Metric{withDefaultCurrency(m, overall.Currency)}})
			}
		}
	}
	return parts
}

// withDefaultCurrency gives the results of a group without any sales a currency.
func withDefaultCurrency(m content.Metric, currency string) content.Metric {
	if m.Currency != "" || currency == "" {
		return m
	}
	converted := m.In(currency)
	for _, r := range m.Results {
		empty := content.Result{Treatment: r.Treatment}
		if m.DefinedAs == nil || m.DefinedAs.Per == "" { // a mean per order is undefined without orders
			empty.Units, empty.Value = r.Units, figure.Number{Defined: r.Units > 0}
		}
		if r.Comparison != nil {
			empty.Comparison = &content.Comparison{}
		}
		converted.Results = append(converted.Results, empty)
	}
	return converted
}

// cells returns the breakdowns of all metrics as one table, for a download. The argument unit is the unit type.
func (p *breakdownPage) cells(r content.Report, unit string) [][]tables.Cell {
	var combined results.Result
	p.isDownload = true
	for _, m := range r.Metrics {
		p.fill(r, unit, results.KeyOfMetric(m))
		combined.Metrics = append(combined.Metrics, p.Metric)
	}
	return combined.Cells(p.Metric.Parts)
}

// partsOf returns the groups of a report's breakdown.
func partsOf(r content.Report) (out []breakdownPart) {
	for _, s := range r.Segments {
		name := cmp.Or(s.Segment, "(unknown)")
		if s.Others > 0 {
			name = "(" + words.CountNoun(s.Others, "other value") + ")"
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
func commonScale(r content.Report, overall content.Metric, parts []breakdownPart) content.Scale {
	lead := 0 // the number of groups that have a lift, minus the number that have only an absolute difference
	for _, part := range parts {
		switch m := part.metrics[0]; {
		case m.Scale(r.Method).Relative:
			lead++
		case slices.ContainsFunc(m.Comparisons(), func(c *content.Comparison) bool { return c.Decided() }):
			lead--
		}
	}
	return content.Scale{Kind: overall.Kind, Currency: overall.Currency, Relative: lead > 0}
}

// addFindings adds the findings on whether the effect differs significantly between the groups.
func (p *breakdownPage) addFindings(r content.Report, overall content.Metric) {
	if r.Standing() == content.Invalid { // a sample ratio mismatch invalidates all results
		p.Findings = []display.Label{{Class: "bad", Sign: "⚠", Text: r.Answer}}
		return
	}
	for _, warning := range web.FindMissingInReport(r) {
		p.Findings = append(p.Findings, display.Label{Class: "warn", Sign: "⚠", Text: display.WithNoBreakSpaces(warning)})
	}
	if len(r.Days) > 0 {
		for _, note := range overall.DayNotes() {
			p.Findings = append(p.Findings, display.Label{Class: "warn", Sign: "⚠", Text: display.Sentence(note)})
		}
	}
	for _, d := range r.Differing {
		switch subject := fmt.Sprintf("effect of “%s” on %s", d.Treatment, d.Metric); {
		case d.Metric != overall.Metric:
		case !d.P.Defined:
			p.Findings = append(p.Findings, display.Label{Class: "", Sign: "…", Text: fmt.Sprintf("There is not enough data yet to test whether the %s depends on %s.", subject, p.ByText())})
		case d.P.Value < r.Alpha:
			p.Findings = append(p.Findings, display.Label{Class: "warn", Sign: "≠", Text: fmt.Sprintf("The %s depends on %s (p %s).", subject, p.ByText(), display.PValue(d.P))})
		default:
			p.Findings = append(p.Findings, display.Label{Class: "", Sign: "=", Text: fmt.Sprintf("There is no evidence that the %s depends on %s (p %s).", subject, p.ByText(), display.PValue(d.P))})
		}
	}
}
