package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/report/content"
)

// ExperimentNotes manages the comments that users write about experiments.
type ExperimentNotes struct{ client *Client }

// Notes returns the methods for notes.
func (c *Client) Notes() ExperimentNotes { return ExperimentNotes{c} }

// List returns the notes of an experiment, newest first.
func (n ExperimentNotes) List(ctx context.Context, experimentKey string) ([]content.Note, error) {
	out, err := fetch[content.Notes](ctx, n.client, call{method: http.MethodGet, path: experimentPath(experimentKey) + "/notes"})
	return out.Notes, err
}

// Put creates a note, or replaces the note with the same ID.
func (n ExperimentNotes) Put(ctx context.Context, experimentKey string, note content.Note) (content.Note, error) {
	if note.ID == "" { // The path would match no route.
		return content.Note{}, note.Validate()
	}
	return fetch[content.Note](ctx, n.client, call{method: http.MethodPut, path: notePath(experimentKey, note.ID), in: note})
}

// Delete removes a note if it exists.
func (n ExperimentNotes) Delete(ctx context.Context, experimentKey, id string) error {
	return n.client.do(ctx, call{method: http.MethodDelete, path: notePath(experimentKey, id)}, nil)
}

func notePath(key, id string) string { return experimentPath(key) + "/notes/" + url.PathEscape(id) }
