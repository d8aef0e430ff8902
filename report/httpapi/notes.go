package httpapi

import (
	"context"
	"net/http"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/report/content"
)

// annotator stores the notes that users attach to experiments.
type annotator interface {
	Notes(ctx context.Context, experimentKey string) (content.Notes, error)
	PutNote(ctx context.Context, experimentKey string, n content.Note) (content.Note, error)
	DeleteNote(ctx context.Context, experimentKey, id string) error
}

func noteRoutes(a annotator) []route.Route {
	id := []route.Param{route.Path("note", "An ID that the author chooses.").Constrain(`pattern=^[A-Za-z0-9_-]{1\,64}$`)}
	return []route.Route{{
		Pattern: "GET /v1/experiments/{key}/notes", ID: "listNotes", Summary: "List the notes of an experiment",
		Access: route.Experiments(), Handler: handleKey(func(r *route.Request, key string) (content.Notes, error) { return a.Notes(r.Context(), key) }),
	}, {
		Pattern: "PUT /v1/experiments/{key}/notes/{note}", ID: "putNote", Summary: "Create or replace a note", Params: id,
		Access: route.Experiments(), Handler: route.Raw[content.Note, content.Note](func(w http.ResponseWriter, r *http.Request) error { return putNote(a, w, r) }),
	}, {
		Pattern: "DELETE /v1/experiments/{key}/notes/{note}", ID: "deleteNote", Summary: "Delete a note", Params: id,
		Access: route.Experiments(), Handler: handleKey(func(r *route.Request, key string) (route.None, error) {
			return route.None{}, a.DeleteNote(r.Context(), key, r.Param("note"))
		}),
	}}
}

// putNote stores a note with the caller as its author. It decodes the body itself, so that an invalid key is reported before
// an invalid body.
func putNote(a annotator, w http.ResponseWriter, r *http.Request) error {
	key, err := httpapi.KeyParam(r)
	if err != nil {
		return err
	}
	var note content.Note
	if err := problem.Decode(w, r, maxBody, &note); err != nil {
		return err
	}
	caller, _ := access.PrincipalOf(r.Context()) // The name is empty if the node requires no tokens.
	note.ID, note.Author = chi.URLParam(r, "note"), caller.Name
	if note, err = a.PutNote(r.Context(), key, note); err != nil {
		return err
	}
	return problem.WriteJSON(w, http.StatusOK, note)
}
