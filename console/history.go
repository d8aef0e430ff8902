package console

import (
	"context"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// historyPage is how the result of an experiment came about.
type historyPage struct {
	pending
	content.History

	Key    string
	Name   string
	Dated  []note
	Called content.Names
	Asked  int      // the run; 0: the latest
	Metric string   // that is shown
	Names  []string // of all metrics
	Split  string   // when it broke
	Notes  []string
	Charts []chart
	Head   []string
	Lines  [][]string
}

func (c *console) history(v *visit) error {
	e, unit, err := v.experimentWithUnit()
	if err != nil {
		return err
	}
	page := historyPage{Key: e.Key, Name: e.Title(), Called: content.NamesOf(e.Definition), Metric: v.r.FormValue("metric"), Asked: v.run()}
	if e.Run != nil && page.Asked != 0 && page.Asked != e.Run.No {
		e.Metrics = nil // it may have had others: the history names them
	}
	if page.Metric == "" {
		page.Metric = mainMetric(e.Metrics)
	}
	q := content.HistoryQuery{TimeZone: v.zone.String(), Settings: content.Settings{Run: page.Asked}}
	if len(e.Metrics) > 0 { // else there are only the usual two
		q.Metrics = []string{page.Metric}
	}
	for _, m := range e.Metrics {
		page.Names = append(page.Names, m.Key)
	}
	notes, err := v.notes(v.ctx, e.Key)
	if err != nil {
		return err
	}
	page.pending, err = v.later(func(ctx context.Context) error {
		h, err := client.ReportHistory(ctx, v.api, e.Key, q)
		if err == nil {
			page.fill(h, words.Plural(unit))
			page.Dated = markAll(page.Charts, notes, true)
		}
		return err
	})
	if err != nil {
		return err
	}
	if v.r.FormValue(partParam) == "whole" { // for the experiment's page
		return v.fragment("history", page)
	}
	return v.showOrPart("history", "How "+page.Name+" came about", page)
}

// mainMetric returns the first goal.
func mainMetric(all []experiment.Metric) string {
	if i := slices.IndexFunc(all, experiment.Metric.IsGoal); i >= 0 {
		return all[i].Key
	}
	if len(all) > 0 {
		return all[0].Key
	}
	return ""
}

func (p *historyPage) fill(h content.History, units string) {
	p.History, p.Split = h, h.SplitText()
	if len(p.Names) == 0 {
		for _, m := range h.Metrics {
			if !slices.Contains(p.Names, m.Metric) {
				p.Names = append(p.Names, m.Metric)
			}
		}
		if p.Metric == "" && len(p.Names) > 0 {
			p.Metric = p.Names[0]
		}
	}
	if h.EveryDays > 1 {
		p.Notes = append(p.Notes, fmt.Sprintf("It is a long run: what you see is each %dth day.", h.EveryDays))
	}
	if text := h.MethodText(); text != "" {
		p.Notes = append(p.Notes, text)
	}
	p.Head = []string{"Day"}
	for _, day := range h.Days {
		p.Lines = append(p.Lines, []string{dateText(day.Date)})
	}
	p.countUnits(units)
	shown, rest := h.ShownMetrics()
	if rest != "" {
		p.Notes = append(p.Notes, rest)
	}
	for _, m := range shown {
		if m.Metric != p.Metric {
			continue
		}
		if m.Problem != "" {
			p.Notes = append(p.Notes, sentence(p.Called.Metric(m.Metric)+": "+m.Problem))
		}
		if len(m.Days) > 0 {
			p.compare(m)
		}
	}
}

// countUnits draws how many units were new, and where their split broke.
func (p *historyPage) countUnits(units string) {
	s := content.Series{TimeZone: p.TimeZone, GeneratedAt: p.GeneratedAt}
	broke := -1
	for i, day := range p.Days {
		for _, t := range day.Treatments {
			s.Points = append(s.Points, content.SeriesPoint{Date: day.Date, Treatment: p.Called.Treatment(t.Treatment), Units: t.New})
			p.Lines[i] = append(p.Lines[i], words.Count(t.New))
			if i == 0 {
				p.Head = append(p.Head, "New in "+p.Called.Treatment(t.Treatment))
			}
		}
		if broke < 0 && p.SplitBroke != "" && day.Date >= p.SplitBroke {
			broke = i
		}
	}
	c := newChart("New "+units, func(v float64) string { return significant(v, 4) }, s, func(p content.SeriesPoint) float64 { return float64(p.Units) })
	if c.Lines == nil || len(p.Days) < 2 {
		return
	}
	if broke >= 0 {
		c.Broke, c.Note = pixel((float64(broke)+.5)*chartWidth/float64(len(p.Days))), "⚠ split broken by "+dateText(p.SplitBroke)
	}
	p.Charts = append(p.Charts, c)
}

// compare draws a metric, with a chart for each treatment but the control.
func (p *historyPage) compare(m content.MetricHistory) {
	last := m.Days[len(m.Days)-1].Results
	scale := m.Scale()
	for j, r := range last {
		if r.Difference == nil {
			continue
		}
		name := p.Called.Metric(m.Metric) + ": " + p.Called.Treatment(r.Treatment) + " against the control"
		if m.Currency != "" {
			name += ", in " + m.Currency
		}
		p.Head = append(p.Head, name, "Interval")
		t := trend{name: name, scale: scale, decides: !p.FixedHorizon}
		for i, day := range m.Days {
			effect := scale.Effect(*day.Results[j].Difference, *day.Results[j].Lift)
			change, within := changeOf(effect, scale)
			p.Lines[i] = append(p.Lines[i], change, within)
			t.dates, t.effects = append(t.dates, day.Date), append(t.effects, effect)
		}
		if c, ok := t.draw(); ok {
			p.Charts = slices.Insert(p.Charts, max(0, len(p.Charts)-1), c)
		}
	}
	if len(m.Days) < 2 {
		p.Notes = append(p.Notes, "There is one day so far: from tomorrow on you see how the result develops.")
	}
}

// clearSince says from when on an interval has been on one side of no effect, or returns "".
func clearSince(dates []string, effects []figure.Effect) string {
	side := func(i figure.Interval) string {
		switch {
		case i.Defined && i.Low > 0:
			return "above"
		case i.Defined && i.High < 0:
			return "below"
		}
		return ""
	}
	last := len(effects) - 1
	now, since := side(effects[last].Interval), last
	if now == "" {
		return ""
	}
	for since > 0 && side(effects[since-1].Interval) == now {
		since--
	}
	return now + " 0 since " + dateText(dates[since])
}
