package client

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/report/content"
)

// PreviewReport says at once how long the report of a run with a breakdown would take, and by which
// properties there can be one.
func PreviewReport(ctx context.Context, c *Client, experimentKey string, s content.Settings) (content.Preview, error) {
	q := content.Settings{Run: s.Run, By: s.By, Days: s.Days}.Query()
	return fetch[content.Preview](ctx, c, call{method: http.MethodGet, path: experimentPath(experimentKey) + "/report/preview?" + q.Encode()})
}

// Gist makes the report of an experiment, and returns it in short. It is kept for Gists.
func Gist(ctx context.Context, c *Client, experimentKey string) (content.Gist, error) {
	return fetch[content.Gist](ctx, c, call{method: http.MethodGet, path: experimentPath(experimentKey) + "/report/gist", slow: true})
}

// Gists returns at once the last one that was made of each experiment.
func Gists(ctx context.Context, c *Client) ([]content.Gist, error) {
	out, err := fetch[content.Gists](ctx, c, call{method: http.MethodGet, path: "/v1/gists"})
	return out.Gists, err
}
