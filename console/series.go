package console

import (
	"bytes"
	"cmp"
	"context"
	"encoding/csv"
	"net/http"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/internal/sheet"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// seriesPage shows sessions, orders and other quantities over time, as charts and as a table.
type seriesPage struct { //nolint:recvcheck // templates receive it by value
	pending // why the series is not shown yet
	content.SeriesQuery

	Keys     []string // the keys of the experiments that have a run
	Problems problems
	Series   *content.Series
	Charts   []chart
	Head     []string   // the headings of the table
	Lines    [][]string // the rows of the table
	Dated    []note     // the notes that are marked in the charts
}

// File returns the URL of the full series as CSV, including the currencies that the page omits.
func (p seriesPage) File() string { return Root + "figures/series.csv?" + p.Query().Encode() }

// Input returns the template data for one form input. The argument kind is the input's HTML type, such as "date".
func (p seriesPage) Input(name, label, value, kind string) field {
	return field{Name: name, Label: label, Value: value, Type: kind, Problem: p.Problems[name]}
}

func serveSeries(v *visit) error {
	q := seriesQuery(v)
	page := seriesPage{SeriesQuery: q, Problems: problems{}}
	experiments, err := v.api.Experiments(v.ctx, "")
	if err != nil {
		return err
	}
	var names content.Names
	for _, e := range experiments {
		if e.Key == q.Experiment {
			names = content.NamesOf(e.Definition)
		}
		if e.Run != nil {
			page.Keys = append(page.Keys, e.Key)
		}
	}
	slices.Sort(page.Keys)
	page.pending, err = v.fetchResult(func(ctx context.Context, recompute bool) (resultAge, error) {
		q.Settings.Afresh = recompute
		s, err := v.api.Reports().Series(ctx, q)
		if err == nil {
			v.missing = findMissingInSeries(s)
			page.fill(s.Shown(), names)
		}
		return resultAge{watermark: s.GeneratedAt, newerDataAt: s.NewerDataAt}, err
	})
	if err != nil {
		return err
	}
	if page.Field != "" && !v.r.URL.Query().Has(partParam) {
		page.Problems[page.Field], page.Problem = page.Problem, ""
		return v.show(http.StatusUnprocessableEntity, "figures", "Time series", page)
	}
	if q.Experiment != "" && page.Charts != nil {
		notes, err := loadNotes(v.ctx, v, q.Experiment)
		if err != nil {
			return err
		}
		page.Dated = markCharts(page.Charts, notes, false)
	}
	return v.showOrPart("figures", "Time series", page)
}

// fill builds the charts and the table from s. It replaces the treatment keys in the points of s with display names.
func (p *seriesPage) fill(s content.Series, names content.Names) {
	for i, point := range s.Points {
		s.Points[i].Treatment = names.Treatment(point.Treatment)
	}
	p.Series, p.Charts = &s, seriesCharts(s)
	table := s.Table(words.PlainAmount)
	p.Head, p.Lines = table[0], table[1:]
	for i, name := range p.Head {
		p.Head[i] = sentenceCase(strings.ReplaceAll(name, "_", " "))
	}
	p.From, p.To = s.From, s.To
}

// seriesQuery reads the query from the form. The time zone defaults to the viewer's.
func seriesQuery(v *visit) content.SeriesQuery {
	get := func(name string) string { return strings.TrimSpace(v.r.FormValue(name)) }
	return content.SeriesQuery{
		By: cmp.Or(content.Period(get("by")), content.ByDay), TimeZone: cmp.Or(get("tz"), v.zone.String()),
		From: get("from"), To: get("to"), Experiment: get("experiment"), Event: get("event"), Settings: content.Settings{Run: v.requestedRun()},
	}
}

// serveSeriesCSV serves the page's time series as a CSV file.
func serveSeriesCSV(v *visit) error {
	began := v.c.Now()
	s, err := v.api.Reports().Series(v.ctx, seriesQuery(v))
	if err != nil && v.ctx.Err() != nil {
		return errStillComputing
	}
	if err != nil {
		return err
	}
	v.missing = findMissingInSeries(s)
	v.noteAge(resultAge{watermark: s.GeneratedAt, newerDataAt: s.NewerDataAt}, began)
	rows := addFileNotes(v, "series.csv", s.Table(words.PlainAmount), func(text string) string { return text })
	for i, row := range rows {
		rows[i] = sheet.EscapeFormulas(row)
	}
	var b bytes.Buffer
	if err := csv.NewWriter(&b).WriteAll(rows); err != nil {
		return err
	}
	v.w.Header().Set("Content-Type", "text/csv; charset=utf-8; header=present")
	v.w.Header().Set("Content-Disposition", `attachment; filename="series.csv"`)
	_, _ = v.w.Write(b.Bytes()) // a write fails only if the client has disconnected
	return nil
}

// seriesCharts returns a chart for each quantity of s that is not always 0.
func seriesCharts(s content.Series) []chart {
	type figure struct {
		name string
		show func(float64) string              // formats a value
		of   func(content.SeriesPoint) float64 // reads the quantity from a point
	}
	formatCount := func(v float64) string { return significant(v, 4) }
	quantities := []figure{
		{"Sessions", formatCount, func(p content.SeriesPoint) float64 { return float64(p.Sessions) }},
		{"Active users", formatCount, func(p content.SeriesPoint) float64 { return float64(p.Units) }},
		{"Orders", formatCount, func(p content.SeriesPoint) float64 { return float64(p.Orders) }},
	}
	if s.Event != "" {
		quantities = append(quantities, figure{"Events “" + s.Event + "”", formatCount, func(p content.SeriesPoint) float64 {
			if p.Events == nil {
				return 0
			}
			return float64(*p.Events)
		}})
	}
	if len(s.Points) > 0 {
		for i, m := range s.Points[0].Money {
			if m.Currency == "" {
				continue
			}
			show := func(v float64) string { return formatMoney(v, m.Currency) }
			quantities = append(quantities,
				figure{"Sales in " + m.Currency, show, func(p content.SeriesPoint) float64 { return float64(p.Money[i].Sales) }},
				figure{"Discounts in " + m.Currency, show, func(p content.SeriesPoint) float64 { return float64(p.Money[i].Discounts) }})
		}
	}
	var out []chart
	for _, f := range quantities {
		if c := newChart(f.name, f.show, s, f.of); c.Lines != nil {
			out = append(out, c)
		}
	}
	return out
}
