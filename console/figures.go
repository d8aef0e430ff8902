package console

import (
	"bytes"
	"cmp"
	"html/template"
	"net/http"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

type figuresPage struct {
	content.SeriesQuery

	Keys     []string // of experiments that have run
	Problems problems
	Series   *content.Series
	Charts   []chart
	Head     []string
	Lines    [][]string
	File     template.URL // the same as CSV
}

// Invalid is what is wrong with a field of the form.
func (p figuresPage) Invalid(name string) input { return input{Name: name, Problem: p.Problems[name]} }

func (c *console) figures(v *visit) error {
	q := v.seriesQuery()
	page := figuresPage{SeriesQuery: q, Problems: problems{}}
	all, err := v.api.Experiments(v.ctx, "")
	if err != nil {
		return err
	}
	for _, e := range all {
		if e.Run != nil {
			page.Keys = append(page.Keys, e.Key)
		}
	}
	slices.Sort(page.Keys)
	s, err := client.Series(v.ctx, v.api, q)
	if p, ok := refused(err); ok && p.Field != "" {
		page.Problems[p.Field] = sentence(p.Detail)
		return v.show(http.StatusUnprocessableEntity, "figures", "Figures", page)
	}
	if err != nil {
		return err
	}
	s = s.Shown()
	page.Series, page.Charts = &s, charts(s)
	table := s.Table(words.PlainAmount)
	page.Head, page.Lines = table[0], table[1:]
	for i, name := range page.Head {
		page.Head[i] = sentenceCase(strings.ReplaceAll(name, "_", " "))
	}
	page.From, page.To = s.From, s.To
	page.File = template.URL(Root + "figures/series.csv?" + page.Query().Encode()) //nolint:gosec // each part is escaped
	return v.show(http.StatusOK, "figures", "Figures", page)
}

// seriesQuery is what the form asks for, in the viewer's zone unless it names another.
func (v *visit) seriesQuery() content.SeriesQuery {
	get := func(name string) string { return strings.TrimSpace(v.r.FormValue(name)) }
	return content.SeriesQuery{
		By: cmp.Or(content.Period(get("by")), content.ByDay), TimeZone: cmp.Or(get("tz"), v.zone.String()),
		From: get("from"), To: get("to"), Experiment: get("experiment"), Event: get("event"), Settings: content.Settings{Run: v.run()},
	}
}

// figuresFile is the table for spreadsheets, with the figures that the page has.
func (c *console) figuresFile(v *visit) error {
	s, err := client.Series(v.ctx, v.api, v.seriesQuery())
	if err != nil {
		return err
	}
	var b bytes.Buffer
	if err := s.WriteSheet(&b); err != nil {
		return err
	}
	v.w.Header().Set("Content-Type", "text/csv; charset=utf-8; header=present")
	v.w.Header().Set("Content-Disposition", `attachment; filename="series.csv"`)
	_, _ = v.w.Write(b.Bytes()) // the viewer has gone: nobody is left to tell
	return nil
}

// charts returns a drawing of each figure that is not always 0.
func charts(s content.Series) []chart {
	type figure struct {
		name string
		show func(float64) string
		of   func(content.SeriesPoint) float64
	}
	whole := func(v float64) string { return significant(v, 4) }
	all := []figure{
		{"Sessions", whole, func(p content.SeriesPoint) float64 { return float64(p.Sessions) }},
		{"People who did anything", whole, func(p content.SeriesPoint) float64 { return float64(p.Units) }},
		{"Orders", whole, func(p content.SeriesPoint) float64 { return float64(p.Orders) }},
	}
	if s.Event != "" {
		all = append(all, figure{"Events “" + s.Event + "”", whole, func(p content.SeriesPoint) float64 {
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
			show := func(v float64) string { return amount(v, m.Currency) }
			all = append(all,
				figure{"Sales in " + m.Currency, show, func(p content.SeriesPoint) float64 { return float64(p.Money[i].Sales) }},
				figure{"Discounts in " + m.Currency, show, func(p content.SeriesPoint) float64 { return float64(p.Money[i].Discounts) }})
		}
	}
	var out []chart
	for _, f := range all {
		if c := newChart(f.name, f.show, s, f.of); c.Lines != nil {
			out = append(out, c)
		}
	}
	return out
}

// treatmentsOf lists those of a series; one without a name stands for all units.
func treatmentsOf(s content.Series) []string {
	var names []string
	for _, p := range s.Points {
		if slices.Contains(names, p.Treatment) {
			break
		}
		names = append(names, p.Treatment)
	}
	return names
}
