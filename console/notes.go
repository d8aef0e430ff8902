package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/report/content"
)

// note is one with the number that charts show for it, if it speaks of days.
type note struct {
	content.Note

	No int
}

// Days says which ones it speaks of.
func (n note) Days() string {
	if n.LastDay == "" || n.LastDay == n.FirstDay {
		return dateText(n.FirstDay)
	}
	return dateText(n.FirstDay) + " to " + dateText(n.LastDay)
}

// notesPart is the notes on an experiment, with the form for one more.
type notesPart struct {
	All      []note
	More     int // that are not shown
	Draft    content.Note
	Problems problems
}

// Field is one of the form.
func (p notesPart) Field(name, label, value, kind string) field {
	return field{Name: name, Label: label, Value: value, Type: kind, Problem: p.Problems[name]}
}

// field is one of a form that only asks, with what is wrong with it.
type field struct{ Name, Label, Value, Type, Hint, Problem string }

// notes returns those on an experiment, the latest first. They are numbered by their days.
func (v *visit) notes(ctx context.Context, key string) ([]note, error) {
	all, err := client.Notes(ctx, v.api, key)
	out := make([]note, len(all))
	var dated []*note
	for i, n := range all {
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

func (v *visit) notesPart(ctx context.Context, key string) (notesPart, error) {
	const shown = 20
	all, err := v.notes(ctx, key)
	p := notesPart{All: all, Draft: content.Note{ID: rand.Text()}}
	if len(all) > shown && !v.r.URL.Query().Has("notes") {
		p.All, p.More = all[:shown], len(all)-shown
	}
	return p, err
}

// changeNotes adds one or removes one. A form that is sent twice has the same id both times.
func changeNotes(v *visit) error {
	ctx, cancel := v.soon()
	defer cancel()
	key, get := v.r.PathValue("key"), v.r.PostFormValue
	n := content.Note{ID: cmp.Or(get("id"), rand.Text()), Text: strings.TrimSpace(strings.ReplaceAll(get("text"), "\r\n", "\n")), FirstDay: get("first_day"), LastDay: get("last_day")}
	var err error
	if id := get("remove"); id != "" {
		err = client.DeleteNote(ctx, v.api, key, id)
	} else {
		_, err = client.PutNote(ctx, v.api, key, n)
	}
	if p, ok := refused(err); ok && p.Status == http.StatusUnprocessableEntity && p.Field != "id" {
		page, err := v.experimentPage()
		if err != nil {
			return err
		}
		page.Notes.Draft, page.Notes.Problems = n, problems{p.Field: sentence(p.Detail)}
		return v.show(p.Status, "experiment", page.Title(), page)
	}
	if err != nil {
		return err
	}
	return v.goTo(Root + "experiments/" + key + "#notes")
}

// chartMark is the days of a note in a chart.
type chartMark struct {
	X, Width float64
	Middle   float64 // in percent
	Label    string
}

// mark shows the days of notes. Each of c's periods ends with its day, or begins with it.
func (c *chart) mark(notes []note, periodsEnd bool) {
	if len(c.days) == 0 {
		return
	}
	place := func(day string) int {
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
		from, to := float64(place(n.FirstDay)), float64(place(last)+1)
		m := chartMark{pixel(from * width), pixel((to - from) * width), pixel(100 * (from + to) / 2 * width / chartWidth), significant(float64(n.No), 3)}
		// Numbers that would stand on each other share a place.
		const room = 6
		if i := slices.IndexFunc(c.Marks, func(o chartMark) bool { return o.Label != "" && max(o.Middle-m.Middle, m.Middle-o.Middle) < room }); i >= 0 {
			c.Marks[i].Label, m.Label = strings.TrimSuffix(c.Marks[i].Label, "+")+"+", ""
		}
		c.Marks = append(c.Marks, m)
	}
}

// markAll marks charts, and returns the notes that speak of days, in their order.
func markAll(charts []chart, notes []note, periodsEnd bool) []note {
	for i := range charts {
		charts[i].mark(notes, periodsEnd)
	}
	notes = slices.DeleteFunc(slices.Clone(notes), func(n note) bool { return n.No == 0 })
	slices.SortFunc(notes, func(a, b note) int { return a.No - b.No })
	return notes
}
