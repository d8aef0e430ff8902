package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/report/content"
)

// note is a note on an experiment. No is its number in charts, or 0 if the note has no date.
type note struct {
	content.Note

	No int
}

// Days formats the note's date or date range.
func (n note) Days() string {
	if n.LastDay == "" || n.LastDay == n.FirstDay {
		return dateText(n.FirstDay)
	}
	return dateText(n.FirstDay) + " to " + dateText(n.LastDay)
}

// notesPart holds an experiment's notes and the form to add a note.
type notesPart struct {
	All      []note       // the notes that are shown, newest first
	More     int          // the number of notes that are not shown
	Draft    content.Note // the form's input
	Problems problems
}

// Field returns the template data for one form input. The argument kind is the input's HTML type, such as "date".
func (p notesPart) Field(name, label, value, kind string) field {
	return field{Name: name, Label: label, Value: value, Type: kind, Problem: p.Problems[name]}
}

// field is an input of a simple form, with its error.
type field struct{ Name, Label, Value, Type, Hint, Problem string }

// loadNotes returns an experiment's notes, newest first. Dated notes are numbered in date order.
func loadNotes(ctx context.Context, v *visit, key string) ([]note, error) {
	stored, err := v.api.Notes().List(ctx, key)
	out := make([]note, len(stored))
	var dated []*note
	for i, n := range stored {
		if out[i].Note = n; n.FirstDay != "" {
			dated = append(dated, &out[i])
		}
	}
	slices.SortFunc(dated, func(a, b *note) int { return cmp.Or(strings.Compare(a.FirstDay, b.FirstDay), a.At.Compare(b.At)) })
	for i, n := range dated {
		n.No = i + 1
	}
	return out, err
}

func loadNotesPart(ctx context.Context, v *visit, key string) (notesPart, error) {
	const shown = 20
	stored, err := loadNotes(ctx, v, key)
	p := notesPart{All: stored, Draft: content.Note{ID: rand.Text()}}
	if len(stored) > shown && !v.r.URL.Query().Has("notes") {
		p.All, p.More = stored[:shown], len(stored)-shown
	}
	return p, err
}

// changeNotes adds or removes a note. The form carries the note's ID, so submitting it twice adds only one note.
func changeNotes(v *visit) error {
	ctx, cancel := v.pageContext()
	defer cancel()
	key, get := v.r.PathValue("key"), v.r.PostFormValue
	n := content.Note{
		ID: cmp.Or(get("id"), rand.Text()), Text: strings.TrimSpace(strings.ReplaceAll(get("text"), "\r\n", "\n")),
		FirstDay: get("first_day"), LastDay: get("last_day"),
	}
	var err error
	if id := get("remove"); id != "" {
		err = v.api.Notes().Delete(ctx, key, id)
	} else {
		_, err = v.api.Notes().Put(ctx, key, n)
	}
	if p, ok := asProblem(err); ok && p.Status == http.StatusUnprocessableEntity && p.Field != "id" {
		page, err := loadExperimentPage(v)
		if err != nil {
			return err
		}
		page.Notes.Draft, page.Notes.Problems = n, problems{p.Field: sentence(p.Detail)}
		return v.show(p.Status, "experiment", page.Title(), page)
	}
	if err != nil {
		return err
	}
	return v.redirect(Root + "experiments/" + key + "#notes")
}

// chartMark highlights a note's date range in a chart.
type chartMark struct {
	X, Width float64
	Middle   float64 // the label's position, as a percentage of the width
	Label    string
}

// markNotes adds a mark for each dated note. If periodsEnd is true, each date in c.days is the end of its period, and
// otherwise the start.
func (c *chart) markNotes(notes []note, periodsEnd bool) {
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
	width, dated := chartWidth/float64(len(c.days)), slices.Clone(notes)
	slices.SortFunc(dated, func(a, b note) int { return a.No - b.No })
	for _, n := range dated {
		last := cmp.Or(n.LastDay, n.FirstDay)
		if n.No == 0 || last < c.days[0] || n.FirstDay > cmp.Or(c.lastDay, c.days[len(c.days)-1]) {
			continue
		}
		from, to := float64(periodIndex(n.FirstDay)), float64(periodIndex(last)+1)
		m := chartMark{roundPixel(from * width), roundPixel((to - from) * width), roundPixel(100 * (from + to) / 2 * width / chartWidth), significant(float64(n.No), 3)}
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

// markCharts marks the notes in all charts, and returns the dated notes in date order. periodsEnd is true if the charts
// identify each period by its last day, and false if by its first day.
func markCharts(charts []chart, notes []note, periodsEnd bool) []note {
	for i := range charts {
		charts[i].markNotes(notes, periodsEnd)
	}
	notes = slices.DeleteFunc(slices.Clone(notes), func(n note) bool { return n.No == 0 })
	slices.SortFunc(notes, func(a, b note) int { return a.No - b.No })
	return notes
}
