package client

import (
	"context"
	"net/http"
	"strings"
)

// Ask is like [Client.Treatments], but takes a full request, which can have attributes, previews or several IDs of one
// user. It never uses the treatment cache. Use [Answer.Treatment] to select one experiment from the result.
// Like Treatments, Ask records each assigned run in the cache that [Client.Expose] uses.
func (c *Client) Ask(ctx context.Context, q Question) (Answer, error) {
	request := call{method: http.MethodPost, path: "/v1/treatments", in: q, hedgeable: true}
	if len(q.Experiments) == 0 {
		request.flags = strings.Join(q.Flags, ",")
	}
	a, err := fetch[Answer](ctx, c, request)
	for _, u := range append([]Unit{q.Unit}, q.Units...) {
		cacheRuns(c.exposures, u, a.Treatments)
	}
	return a, err
}
