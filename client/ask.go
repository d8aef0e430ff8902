package client

import (
	"context"
	"net/http"
)

// Ask is Client.Treatments for questions with attributes, or about several ids of a person.
// Nothing is answered from memory. See Answer.Treatment for what a page does with it.
func Ask(ctx context.Context, c *Client, q Question) (Answer, error) {
	a, err := fetch[Answer](ctx, c, call{method: http.MethodPost, path: "/v1/treatments", in: q, races: true})
	for _, u := range append([]Unit{q.Unit}, q.Units...) {
		noteRuns(c.exposures, u, a.Treatments)
	}
	return a, err
}
