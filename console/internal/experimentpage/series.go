package experimentpage

import (
	"bytes"
	"cmp"
	"context"
	"encoding/csv"
	"net/http"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/charts"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/internal/sheet"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// seriesPage shows sessions, orders and other quantities over time, as charts and as a table.
type seriesPage struct { //nolint:recvcheck // templates receive it by value
	web.Pending // why the series is not shown yet
	content.SeriesQuery

	Keys     []string // the keys of the experiments that have a run
	Problems forms.Problems
	Series   *content.Series
	Charts   []charts.Chart
	Head     []string      // the headings of the table
	Lines    [][]string    // the rows of the table
	Dated    []charts.Note // the notes that are marked in the charts
}

// File returns the URL of the full series as CSV, including the currencies that the page omits.
func (p seriesPage) File() string { return web.Root + "figures/series.csv?" + p.Query().Encode() }

// Input returns the template data for one form input. The argument kind is the input's HTML type, such as "date".
func (p seriesPage) Input(name, label, value, kind string) forms.Field {
	return forms.Field{Name: name, Label: label, Value: value, Type: kind, Problem: p.Problems[name]}
}

func serveSeries(v *web.Visit) error {
	q := seriesQuery(v)
	page := seriesPage{SeriesQuery: q, Problems: forms.Problems{}}
	experiments, err := v.API.Experiments(v.Ctx, "")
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
	page.Pending, err = v.FetchResult(func(ctx context.Context, recompute bool) (web.ResultAge, error) {
		q.Settings.Afresh = recompute
		s, err := v.API.Reports().Series(ctx, q)
		if err == nil {
			v.Missing = web.FindMissingInSeries(s)
			page.fill(s.Shown(), names)
		}
		return web.ResultAge{Watermark: s.GeneratedAt, NewerDataAt: s.NewerDataAt}, err
	})
	if err != nil {
		return err
	}
	if page.Field != "" && !v.Request.URL.Query().Has(web.PartParam) {
		page.Problems[page.Field], page.Problem = page.Problem, ""
		return v.Show(http.StatusUnprocessableEntity, "figures", "Time series", page)
	}
	if q.Experiment != "" && page.Charts != nil {
		notes, err := loadNotes(v.Ctx, v, q.Experiment)
		if err != nil {
			return err
		}
		page.Dated = charts.MarkCharts(page.Charts, notes, false)
	}
	return v.ShowOrPart("figures", "Time series", page)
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
		p.Head[i] = display.SentenceCase(strings.ReplaceAll(name, "_", " "))
	}
	p.From, p.To = s.From, s.To
}

// seriesQuery reads the query from the form. The time zone defaults to the viewer's.
func seriesQuery(v *web.Visit) content.SeriesQuery {
	get := func(name string) string { return strings.TrimSpace(v.Request.FormValue(name)) }
	return content.SeriesQuery{
		By: cmp.Or(content.Period(get("by")), content.ByDay), TimeZone: cmp.Or(get("tz"), v.Zone.String()),
		From: get("from"), To: get("to"), Experiment: get("experiment"), Event: get("event"), Settings: content.Settings{Run: v.RequestedRun()},
	}
}

// serveSeriesCSV serves the page's time series as a CSV file.
func serveSeriesCSV(v *web.Visit) error {
	began := v.Server.Now()
	s, err := v.API.Reports().Series(v.Ctx, seriesQuery(v))
	if err != nil && v.Ctx.Err() != nil {
		return web.ErrStillComputing
	}
	if err != nil {
		return err
	}
	v.Missing = web.FindMissingInSeries(s)
	v.NoteAge(web.ResultAge{Watermark: s.GeneratedAt, NewerDataAt: s.NewerDataAt}, began)
	rows := web.AddFileNotes(v, "series.csv", s.Table(words.PlainAmount), func(text string) string { return text })
	for i, row := range rows {
		rows[i] = sheet.EscapeFormulas(row)
	}
	var b bytes.Buffer
	if err := csv.NewWriter(&b).WriteAll(rows); err != nil {
		return err
	}
	v.Writer.Header().Set("Content-Type", "text/csv; charset=utf-8; header=present")
	v.Writer.Header().Set("Content-Disposition", `attachment; filename="series.csv"`)
	_, _ = v.Writer.Write(b.Bytes()) // a write fails only if the client has disconnected
	return nil
}

// seriesCharts returns a chart for each quantity of s that is not always 0.
func seriesCharts(s content.Series) []charts.Chart {
	type figure struct {
		name string
		show func(float64) string              // formats a value
		of   func(content.SeriesPoint) float64 // reads the quantity from a point
	}
	formatCount := func(v float64) string { return display.Significant(v, 4) }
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
			show := func(v float64) string { return display.FormatMoney(v, m.Currency) }
			quantities = append(quantities,
				figure{"Sales in " + m.Currency, show, func(p content.SeriesPoint) float64 { return float64(p.Money[i].Sales) }},
				figure{"Discounts in " + m.Currency, show, func(p content.SeriesPoint) float64 { return float64(p.Money[i].Discounts) }})
		}
	}
	var out []charts.Chart
	for _, f := range quantities {
		if c := charts.NewChart(f.name, f.show, s, f.of); c.Lines != nil {
			out = append(out, c)
		}
	}
	return out
}
