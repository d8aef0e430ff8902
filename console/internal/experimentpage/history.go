package experimentpage

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/charts"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/results"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// historyPage shows how an experiment's results developed over time.
type historyPage struct {
	web.Pending // why the results are not shown yet
	content.History

	Experiment experimentPage // the title, the actions and the tabs

	Dated  []charts.Note // the notes that are marked in the charts
	Called content.Names // the display names of treatments and metrics
	Asked  int           // the requested run, or 0 for the latest
	Metric string        // the key of the selected metric
	Names  []string      // the keys of all metrics
	Split  string        // describes when a sample ratio mismatch began
	Notes  []string
	Charts []charts.Chart
	Head   []historyCell   // the headings of the table of days
	Lines  [][]historyCell // the rows of that table

	AnalysisRows []results.AnalysisRow // the interim analyses of a group sequential test
}

// historyCell is a heading or a cell in the table of days.
type historyCell struct {
	Text   string
	File   string // the cell's columns in a download, separated by "|", if they differ from Text
	Header string // for a heading without File: the column's name in a download, if it differs from Text
}

func serveHistory(v *web.Visit) error {
	e, unit, err := experimentWithUnit(v)
	if err != nil {
		return err
	}
	page := historyPage{Called: content.NamesOf(e.Definition), Metric: v.Request.FormValue("metric"), Asked: v.RequestedRun()}
	if page.Experiment, err = loadExperimentHead(v, e, historyTab); err != nil {
		return err
	}
	if e.Run != nil && page.Asked != 0 && page.Asked != e.Run.No {
		e.Metrics = nil // an earlier run may have had other metrics, which the history lists
	}
	if page.Metric == "" {
		page.Metric = mainMetric(e.Metrics)
	}
	q := content.HistoryQuery{TimeZone: v.Zone.String(), Settings: content.Settings{Run: page.Asked}}
	if len(e.Metrics) > 0 { // otherwise request all metrics: the two default metrics, or those of an earlier run
		q.Metrics = []string{page.Metric}
	}
	for _, m := range e.Metrics {
		page.Names = append(page.Names, m.Key)
	}
	notes, err := loadNotes(v.Ctx, v, e.Key)
	if err != nil {
		return err
	}
	var history *content.History
	page.Pending, err = v.FetchResult(func(ctx context.Context, recompute bool) (web.ResultAge, error) {
		q.Settings.Afresh = recompute
		h, err := v.API.Reports().History(ctx, e.Key, q)
		if err == nil {
			history, v.Missing = &h, web.FindMissingInHistory(h)
		}
		return web.ResultAge{Watermark: h.GeneratedAt, NewerDataAt: h.NewerDataAt}, err
	})
	if err != nil {
		return err
	}
	if history != nil {
		page.fill(*history, words.Plural(unit))
		page.AnalysisRows = results.AnalysisRows(history.Analyses, page.Called, history.Alpha)
		page.Dated = charts.MarkCharts(page.Charts, notes, true)
	}
	return v.ShowOrPart("history", "Time series of "+e.Title(), page)
}

// mainMetric returns the key of the first goal, or else of the first metric.
func mainMetric(metrics []experiment.Metric) string {
	if i := slices.IndexFunc(metrics, experiment.Metric.IsGoal); i >= 0 {
		return metrics[i].Key
	}
	if len(metrics) > 0 {
		return metrics[0].Key
	}
	return ""
}

// fill builds the table of days, the charts and the notes from h. The argument units is the plural of the unit type.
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
		p.Notes = append(p.Notes, fmt.Sprintf("Because the run is long, the history shows one day in every %d.", h.EveryDays))
	}
	if text := h.MethodText(); text != "" {
		p.Notes = append(p.Notes, text)
	}
	p.Head = []historyCell{{Text: "Day"}}
	for _, day := range h.Days {
		p.Lines = append(p.Lines, []historyCell{{Text: display.DateText(day.Date)}})
	}
	p.addNewUnits(units)
	p.Notes = append(p.Notes, h.Warnings...)
	shown, rest := h.ShownMetrics()
	if rest != "" {
		p.Notes = append(p.Notes, rest)
	}
	for _, m := range shown {
		if m.Metric != p.Metric {
			continue
		}
		if m.Problem != "" {
			p.Notes = append(p.Notes, display.Sentence(p.Called.Metric(m.Metric)+": "+m.Problem))
		}
		if len(m.Days) > 0 {
			p.addComparisons(m)
		}
	}
}

// addNewUnits adds the columns and the chart of new units per day, and marks the start of a sample ratio mismatch.
func (p *historyPage) addNewUnits(units string) {
	s := content.Series{TimeZone: p.TimeZone, GeneratedAt: p.GeneratedAt}
	mismatchDay := -1
	for i, day := range p.Days {
		for _, t := range day.Treatments {
			s.Points = append(s.Points, content.SeriesPoint{Date: day.Date, Treatment: p.Called.Treatment(t.Treatment), Units: t.New})
			p.Lines[i] = append(p.Lines[i], historyCell{Text: words.Count(t.New)})
			if i == 0 {
				name := p.Called.Treatment(t.Treatment)
				p.Head = append(p.Head, historyCell{Text: "New " + units + ": " + name, Header: "New in " + name})
			}
		}
		if mismatchDay < 0 && p.SplitBroke != "" && day.Date >= p.SplitBroke { // SplitBroke is the first day with a mismatch
			mismatchDay = i
		}
	}
	c := charts.NewChart("New "+units, func(v float64) string { return display.Significant(v, 4) }, s, func(p content.SeriesPoint) float64 { return float64(p.Units) })
	if c.Lines == nil || len(p.Days) < 2 {
		return
	}
	if mismatchDay >= 0 {
		c.Broke, c.Note = charts.RoundPixel((float64(mismatchDay)+.5)*charts.Width/float64(len(p.Days))), "⚠ sample ratio mismatch detected on "+display.DateText(p.SplitBroke)
	}
	p.Charts = append(p.Charts, c)
}

// addComparisons adds columns and a chart for each treatment's effect on a metric.
func (p *historyPage) addComparisons(m content.MetricHistory) {
	last := m.Days[len(m.Days)-1].Results
	scale := m.Scale()
	for j, r := range last {
		if r.Difference == nil {
			continue
		}
		subject, currency := p.Called.Metric(m.Metric)+": "+p.Called.Treatment(r.Treatment), ""
		if m.Currency != "" {
			currency = ", in " + m.Currency
		}
		name := subject + " vs. control" + currency
		column := strings.ReplaceAll(subject+" against the control"+currency, "|", "/") // the headers of downloads are a released format
		p.Head = append(p.Head,
			historyCell{Text: name, File: column + "|Change in"}, historyCell{Text: words.ConfidenceInterval(p.Alpha), File: "Interval from|Interval to"})
		t := charts.Trend{Name: name, Scale: scale, Sequential: !p.FixedHorizon}
		for i, day := range m.Days {
			effect := scale.Effect(*day.Results[j].Difference, *day.Results[j].Lift)
			var row results.Row
			row.SetEffect(effect, day.Results[j].P, scale)
			f := row.File
			p.Lines[i] = append(p.Lines[i], historyCell{Text: row.Change, File: f.Change + "|" + f.ChangeIn}, historyCell{Text: row.Interval, File: f.Low + "|" + f.High})
			t.Dates, t.Effects = append(t.Dates, day.Date), append(t.Effects, effect)
		}
		if c, ok := t.ToChart(); ok {
			p.Charts = slices.Insert(p.Charts, max(0, len(p.Charts)-1), c)
		}
	}
	if len(m.Days) < 2 {
		p.Notes = append(p.Notes, "The run has only one day of data. The trend appears tomorrow.")
	}
}
