package experimentpage

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/charts"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/report/content"
)

// notesPart holds an experiment's notes and the form to add a note.
type notesPart struct {
	All      []charts.Note // the notes that are shown, newest first
	More     int           // the number of notes that are not shown
	Draft    content.Note  // the form's input
	Problems forms.Problems
}

// Field returns the template data for one form input. The argument kind is the input's HTML type, such as "date".
func (p notesPart) Field(name, label, value, kind string) forms.Field {
	return forms.Field{Name: name, Label: label, Value: value, Type: kind, Problem: p.Problems[name]}
}

// loadNotes returns an experiment's notes, newest first. Dated notes are numbered in date order.
func loadNotes(ctx context.Context, v *web.Visit, key string) ([]charts.Note, error) {
	stored, err := v.API.Notes().List(ctx, key)
	out := make([]charts.Note, len(stored))
	var dated []*charts.Note
	for i, n := range stored {
		if out[i].Note = n; n.FirstDay != "" {
			dated = append(dated, &out[i])
		}
	}
	slices.SortFunc(dated, func(a, b *charts.Note) int {
		return cmp.Or(strings.Compare(a.FirstDay, b.FirstDay), a.At.Compare(b.At))
	})
	for i, n := range dated {
		n.No = i + 1
	}
	return out, err
}

func loadNotesPart(ctx context.Context, v *web.Visit, key string) (notesPart, error) {
	const shown = 20
	stored, err := loadNotes(ctx, v, key)
	p := notesPart{All: stored, Draft: content.Note{ID: rand.Text()}}
	if len(stored) > shown && !v.Request.URL.Query().Has("notes") {
		p.All, p.More = stored[:shown], len(stored)-shown
	}
	return p, err
}

// changeNotes adds or removes a note. The form carries the note's ID, so submitting it twice adds only one note.
func changeNotes(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	key, get := v.Request.PathValue("key"), v.Request.PostFormValue
	n := content.Note{
		ID: cmp.Or(get("id"), rand.Text()), Text: strings.TrimSpace(strings.ReplaceAll(get("text"), "\r\n", "\n")),
		FirstDay: get("first_day"), LastDay: get("last_day"),
	}
	var err error
	if id := get("remove"); id != "" {
		err = v.API.Notes().Delete(ctx, key, id)
	} else {
		_, err = v.API.Notes().Put(ctx, key, n)
	}
	if p, ok := web.AsProblem(err); ok && p.Status == http.StatusUnprocessableEntity && p.Field != "id" {
		page, err := loadExperimentPage(v)
		if err != nil {
			return err
		}
		page.Notes.Draft, page.Notes.Problems = n, forms.Problems{p.Field: display.Sentence(p.Detail)}
		return v.Show(p.Status, "experiment", page.Title(), page)
	}
	if err != nil {
		return err
	}
	return v.Redirect(web.Root + "experiments/" + key + "#notes")
}
