package results

import (
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/tables"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// exportValues holds a row's values for a download: one number per column, with currencies and other units in separate
// columns.
type exportValues struct {
	// Units and Converted are numbers of units. Weighted is "yes" if Value is a weighted value, and otherwise empty.
	Value, Currency, Units, Converted, Weighted string
	Change, Low, High, ChangeIn                 string // the lift or difference, its confidence interval, and its unit of measurement
	Baseline                                    string // the control's value in the periods in which the treatment enrolled units
	P, Likely                                   string // the p-value, and the chance to beat control
	Verdict                                     string // the value of the content.Finding, followed by any caveat
	Adjusted                                    string // "yes" if Change includes variance reduction, and otherwise empty
}

func (f *exportValues) setResult(r content.Result, scale content.Scale) {
	f.Value, f.Currency = withoutUnit(scale.Value(r.Shown())), scale.Currency
	f.Units, f.Converted = strconv.FormatInt(r.Units, 10), strconv.FormatInt(r.Converted, 10)
	if r.Weighted != nil {
		f.Weighted = "yes"
	}
	if c := r.Comparison; c != nil && c.Stratified != nil {
		f.Baseline = withoutUnit(scale.Value(c.Stratified.Control))
	}
	if c := r.Comparison; c != nil && c.Adjusted != nil {
		f.Adjusted = "yes"
	}
	if c := r.Comparison; c != nil && c.Likely.Defined {
		f.Likely = strconv.FormatFloat(100*c.Likely.Value, 'f', 1, 64) + " %"
	}
}

func (f *exportValues) setEffect(e figure.Effect, p figure.Number, scale content.Scale) {
	if e.Estimate.Defined {
		_, f.ChangeIn, _ = strings.Cut(scale.Change(e.Estimate.Value), " ")
		f.Change = withoutUnit(scale.Change(e.Estimate.Value))
	}
	if e.Interval.Defined {
		f.Low, f.High = withoutUnit(scale.Change(e.Interval.Low)), withoutUnit(scale.Change(e.Interval.High))
	}
	if p.Defined {
		f.P = strconv.FormatFloat(p.Value, 'g', 4, 64)
	}
}

// withoutUnit strips the unit from a formatted value. A percentage keeps its percent sign, which spreadsheets
// understand.
func withoutUnit(text string) string {
	number, unit, _ := strings.Cut(text, " ")
	switch {
	case text == "-":
		return ""
	case unit == "%":
		return text
	}
	return number
}

// StepColumns returns the names of a treatment's three columns in the download of a funnel's steps, separated by "|".
func (row *Row) StepColumns() string {
	name := strings.ReplaceAll(row.Treatment, "|", "/")
	return name + "|" + name + ", share|" + name + ", share of the step before"
}

// Cells returns all metrics as one table for a download. If parts is not empty, it is the heading of an extra first
// column with the breakdown's groups. The column names must not change between releases, so they differ from the page's headings.
// A result with variance reduction has the extra last column Adjusted.
func (out *Result) Cells(parts string) [][]tables.Cell {
	const columns = "Metric,Measures,Treatment,Control,Value,Currency,Units,Converted,Weighted,Verdict," +
		"Against the control,Interval from,Interval to,Change in,p,Likely better,Control in the same periods"
	text := func(s string) tables.Cell { return tables.Cell{Text: s} }
	number := func(s string) tables.Cell { return tables.Cell{Text: s, Numeric: true} }
	head := []tables.Cell{text(parts)}
	for name := range strings.SplitSeq(columns, ",") {
		head = append(head, text(name))
	}
	rows, isAdjusted := [][]tables.Cell{append(head, text("Adjusted"))}, false
	for _, m := range out.Metrics {
		for _, r := range m.Rows {
			f := r.File
			if m.Problem != "" {
				f = exportValues{Currency: f.Currency, Units: f.Units, Verdict: "no result"}
			}
			isAdjusted = isAdjusted || f.Adjusted != ""
			rows = append(rows, []tables.Cell{
				text(r.Part), text(m.Name), text(m.What), text(r.Treatment), text(map[bool]string{true: "yes"}[r.Control]),
				number(f.Value), text(f.Currency), number(f.Units), number(f.Converted), text(f.Weighted), text(f.Verdict),
				number(f.Change), number(f.Low), number(f.High), text(f.ChangeIn), number(f.P), number(f.Likely), number(f.Baseline), text(f.Adjusted),
			})
		}
	}
	for i := range rows {
		if !isAdjusted {
			rows[i] = rows[i][:len(head)]
		}
		if parts == "" {
			rows[i] = rows[i][1:]
		}
	}
	return rows
}
