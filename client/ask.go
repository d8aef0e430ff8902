package client

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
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
	withholdUnknownFlags(&a)
	return a, err
}

// withholdUnknownFlags removes the default values that older nodes and edges return for unknown flags.
func withholdUnknownFlags(a *Answer) {
	for i, f := range a.Flags {
		if f.Source == experiment.SourceUnavailable && !slices.Contains(a.Unavailable, f.Flag) {
			a.Flags[i].Value, a.Unavailable = experiment.Value{}, append(a.Unavailable, f.Flag)
			delete(a.Values, f.Flag)
		}
	}
}
