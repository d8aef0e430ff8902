package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/report/content"
)

// Notes returns what people have written about an experiment, the latest first.
func Notes(ctx context.Context, c *Client, experimentKey string) ([]content.Note, error) {
	out, err := fetch[content.Notes](ctx, c, call{method: http.MethodGet, path: experimentPath(experimentKey) + "/notes"})
	return out.Notes, err
}

// PutNote keeps a note on an experiment, in the place of one with the same id.
func PutNote(ctx context.Context, c *Client, experimentKey string, n content.Note) (content.Note, error) {
	if n.ID == "" { // there would be no such route
		return content.Note{}, n.Validate()
	}
	return fetch[content.Note](ctx, c, call{method: http.MethodPut, path: notePath(experimentKey, n.ID), in: n})
}

// DeleteNote removes one, if it is there.
func DeleteNote(ctx context.Context, c *Client, experimentKey, id string) error {
	return c.do(ctx, call{method: http.MethodDelete, path: notePath(experimentKey, id)}, nil)
}

func notePath(key, id string) string { return experimentPath(key) + "/notes/" + url.PathEscape(id) }
