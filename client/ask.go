package client

import (
	"context"
	"net/http"
)

// Ask is Treatments for a request with attributes, previews or several IDs of one user. It never uses the cache.
// Answer.Treatment selects one experiment from the result.
func (c *Client) Ask(ctx context.Context, q Question) (Answer, error) {
	a, err := fetch[Answer](ctx, c, call{method: http.MethodPost, path: "/v1/treatments", in: q, hedgeable: true})
	for _, u := range append([]Unit{q.Unit}, q.Units...) {
		cacheRuns(c.exposures, u, a.Treatments)
	}
	return a, err
}
