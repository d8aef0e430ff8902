// Package charts computes the geometry of the console's SVG graphics: line charts, daily trends and plots of confidence
// intervals. The templates draw the graphics.
package charts

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/report/content"
)

// The size of a chart's SVG coordinate system. A chart is stretched to the available width, so its labels are outside
// the SVG.
const (
	Width       = 1000.0
	chartHeight = 180.0
)

// Chart is a line chart of a time series, with one line per treatment.
type Chart struct { //nolint:recvcheck // templates receive it by value
	Name   string
	Scale  []string // y-axis labels, from top to bottom
	Grid   string   // SVG path of the grid lines
	Dates  []string // x-axis labels
	Lines  []chartLine
	Points []chartPoint
	Sum    string // text alternative for screen readers

	Note  string  // shown next to the name
	Zero  string  // SVG path of the zero line, if values can be negative
	Band  string  // SVG path of the confidence band
	Broke float64 // x position of the day on which a sample ratio mismatch began, or 0

	Unfinished []chartLine // dots for an incomplete period, where a line would look like a drop
	Marks      []chartMark // the date ranges of the experiment's notes

	days    []string // the date of each period
	lastDay string   // the last day of the last period, if known
}

// chartLine is one line of a chart. Its CSS class gives it a distinct color and dash pattern.
type chartLine struct{ Class, Name, Path string }

// chartPoint is the hover area of one period, with the tooltip text.
type chartPoint struct {
	X, Width float64
	Text     string
}

// NewChart draws one quantity of s. The function valueOf reads the quantity from a point, and format formats it. The
// chart has no lines if the quantity is always 0.
func NewChart(name string, format func(float64) string, s content.Series, valueOf func(content.SeriesPoint) float64) Chart {
	c := Chart{Name: name}
	names := treatmentsOf(s)
	if len(names) == 0 {
		return c
	}
	periods := len(s.Points) / len(names)
	lowest, highest, sum := math.Inf(1), math.Inf(-1), 0.0
	for _, p := range s.Points {
		lowest, highest, sum = min(lowest, valueOf(p)), max(highest, valueOf(p)), sum+valueOf(p)
	}
	if lowest == 0 && highest == 0 {
		return c
	}
	step := niceStep((max(highest, 0) - min(lowest, 0)) / 2)
	low, high := step*math.Floor(min(lowest, 0)/step), step*math.Ceil(max(highest, 0)/step)
	y := func(v float64) float64 { return RoundPixel(chartHeight * (high - v) / (high - low)) }
	for n := math.Round(high / step); n*step > low-step/2; n-- {
		c.Scale = append(c.Scale, format(n*step))
		c.Grid += fmt.Sprintf("M0 %vH%v", y(n*step), Width)
	}
	if low < 0 {
		c.Zero = fmt.Sprintf("M0 %vH%v", y(0), Width)
	}
	width := Width / float64(periods)
	position := func(i int, v float64) string { return fmt.Sprintf("%v %v", RoundPixel((float64(i)+.5)*width), y(v)) }
	complete := periods
	if c.lastDay = lastDayOf(s); periods > 1 && !isOver(c.lastDay, s) {
		period := map[content.Period]string{content.ByDay: "today", content.ByWeek: "this week", content.ByMonth: "this month"}[s.By]
		complete, c.Note = periods-1, "dot: "+cmp.Or(period, "today")+" so far"
	}
	for j, treatment := range names {
		var path []string
		for i := range periods {
			path = append(path, position(i, valueOf(s.Points[i*len(names)+j])))
		}
		class := fmt.Sprintf("line%d", j%6+1) // the style sheet defines six line styles
		if complete < periods {
			c.Unfinished, path = append(c.Unfinished, chartLine{class, treatment, "M" + path[complete] + "h0"}), path[:complete]
		}
		if complete == 1 {
			path = append(path, path[0])
		}
		c.Lines = append(c.Lines, chartLine{class, treatment, "M" + strings.Join(path, "L")})
	}
	for i := range periods {
		c.days = append(c.days, s.Points[i*len(names)].Date)
		var texts []string
		for j, treatment := range names {
			texts = append(texts, strings.TrimSpace(treatment+" "+format(valueOf(s.Points[i*len(names)+j]))))
		}
		c.Points = append(c.Points, chartPoint{RoundPixel(float64(i) * width), RoundPixel(width), display.DateText(s.Points[i*len(names)].Date) + ": " + strings.Join(texts, ", ")})
	}
	c.Dates = []string{display.DateText(s.Points[0].Date)}
	if periods > 2 {
		c.Dates = append(c.Dates, display.DateText(s.Points[periods/2*len(names)].Date))
	}
	if periods > 1 {
		c.Dates = append(c.Dates, display.DateText(s.Points[len(s.Points)-1].Date))
	}
	c.Sum = fmt.Sprintf("%s from %s to %s: %s in total, with a maximum of %s. The table below lists every value.",
		name, c.Dates[0], c.Dates[len(c.Dates)-1], format(sum), format(highest))
	return c
}

// lastDayOf returns the last day of the last period in s.
func lastDayOf(s content.Series) string {
	day, _ := time.Parse(time.DateOnly, s.Points[len(s.Points)-1].Date) // the API returns valid dates
	switch s.By {
	case content.ByWeek:
		day = day.AddDate(0, 0, (7-int(day.Weekday()))%7)
	case content.ByMonth:
		day = time.Date(day.Year(), day.Month()+1, 0, 0, 0, 0, 0, time.UTC)
	case content.ByDay:
	}
	return day.Format(time.DateOnly)
}

// isOver reports whether day had ended when s was computed. It returns true if the time or the time zone of s is unknown.
func isOver(day string, s content.Series) bool {
	zone, err := time.LoadLocation(s.TimeZone)
	return err != nil || s.GeneratedAt.IsZero() || day < s.GeneratedAt.In(zone).Format(time.DateOnly)
}

// Many reports whether the chart has named lines and needs a legend.
func (c Chart) Many() bool {
	return slices.ContainsFunc(c.Lines, func(l chartLine) bool { return l.Name != "" })
}

// treatmentsOf returns the treatments of a series. An empty name stands for all units.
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
