package charts

import (
	"cmp"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/report/content"
)

// Note is a note on an experiment. No is its number in charts, or 0 if the note has no date.
type Note struct {
	content.Note

	No int
}

// Days formats the note's date or date range.
func (n Note) Days() string {
	if n.LastDay == "" || n.LastDay == n.FirstDay {
		return display.DateText(n.FirstDay)
	}
	return display.DateText(n.FirstDay) + " to " + display.DateText(n.LastDay)
}

// chartMark highlights a note's date range in a chart.
type chartMark struct {
	X, Width float64
	Middle   float64 // the label's position, as a percentage of the width
	Label    string
}

// markNotes adds a mark for each dated note. If periodsEnd is true, each date in c.days is the end of its period, and
// otherwise the start.
func (c *Chart) markNotes(notes []Note, periodsEnd bool) {
	if len(c.days) == 0 {
		return
	}
	periodIndex := func(day string) int {
		i, found := slices.BinarySearch(c.days, day)
		if !found && !periodsEnd {
			i--
		}
		return min(max(i, 0), len(c.days)-1)
	}
	width, dated := Width/float64(len(c.days)), slices.Clone(notes)
	slices.SortFunc(dated, func(a, b Note) int { return a.No - b.No })
	for _, n := range dated {
		last := cmp.Or(n.LastDay, n.FirstDay)
		if n.No == 0 || last < c.days[0] || n.FirstDay > cmp.Or(c.lastDay, c.days[len(c.days)-1]) {
			continue
		}
		from, to := float64(periodIndex(n.FirstDay)), float64(periodIndex(last)+1)
		m := chartMark{RoundPixel(from * width), RoundPixel((to - from) * width), RoundPixel(100 * (from + to) / 2 * width / Width), display.Significant(float64(n.No), 3)}
		// Merge labels that would overlap.
		const minLabelGap = 6 // in percent of the chart's width
		if i := slices.IndexFunc(c.Marks, func(o chartMark) bool {
			return o.Label != "" && max(o.Middle-m.Middle, m.Middle-o.Middle) < minLabelGap
		}); i >= 0 {
			c.Marks[i].Label, m.Label = strings.TrimSuffix(c.Marks[i].Label, "+")+"+", ""
		}
		c.Marks = append(c.Marks, m)
	}
}

// MarkCharts marks the notes in all charts, and returns the dated notes in date order. periodsEnd is true if the charts
// identify each period by its last day, and false if by its first day.
func MarkCharts(charts []Chart, notes []Note, periodsEnd bool) []Note {
	for i := range charts {
		charts[i].markNotes(notes, periodsEnd)
	}
	notes = slices.DeleteFunc(slices.Clone(notes), func(n Note) bool { return n.No == 0 })
	slices.SortFunc(notes, func(a, b Note) int { return a.No - b.No })
	return notes
}
