package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/xpd-platform/xpd/pipeline"
)

// Sinks manages sinks, the destinations to which xpd continuously exports its data. Every method is safe to retry.
type Sinks struct{ Client *Client }

// Sinks returns the methods for sinks.
func (c *Client) Sinks() Sinks { return Sinks{c} }

// List returns the status of all sinks, as do the methods that change a sink.
func (s Sinks) List(ctx context.Context) (pipeline.Sinks, error) {
	return fetch[pipeline.Sinks](ctx, s.Client, call{method: http.MethodGet, path: "/v1/sinks", slow: true})
}

// Add adds a sink. xpd backfills the existing rows and then streams new changes.
func (s Sinks) Add(ctx context.Context, a pipeline.Addition) (pipeline.Sinks, error) {
	return s.sendChange(ctx, http.MethodPut, a.Name, "", a)
}

// Remove deletes a sink. Data that was already delivered stays at the destination.
func (s Sinks) Remove(ctx context.Context, name string) (pipeline.Sinks, error) {
	return s.sendChange(ctx, http.MethodDelete, name, "", nil)
}

// Pause suspends delivery to a sink.
func (s Sinks) Pause(ctx context.Context, name string) (pipeline.Sinks, error) {
	return s.sendChange(ctx, http.MethodPost, name, "/pause", nil)
}

// Resume continues delivery from the sink's offset.
func (s Sinks) Resume(ctx context.Context, name string) (pipeline.Sinks, error) {
	return s.sendChange(ctx, http.MethodPost, name, "/resume", nil)
}

// Replay delivers the rows that r selects to a sink again.
func (s Sinks) Replay(ctx context.Context, name string, r pipeline.Replay) (pipeline.Sinks, error) {
	return s.sendChange(ctx, http.MethodPost, name, "/replay", r)
}

// ListEvents reads a page of events back from a sink. It ignores q.Generation and always reads the current generation of the
// export stream. A new generation begins when exported changes are reverted, as by a restore.
func (s Sinks) ListEvents(ctx context.Context, name string, q pipeline.EventQuery) (pipeline.EventPage, error) {
	if err := pipeline.CheckName(name); err != nil {
		return pipeline.EventPage{}, err
	}
	query := url.Values{"from": {q.From.Format(time.RFC3339Nano)}, "to": {q.To.Format(time.RFC3339Nano)}, "cursor": {q.Cursor}}
	return fetch[pipeline.EventPage](ctx, s.Client, call{method: http.MethodGet, path: "/v1/sinks/" + name + "/events?" + query.Encode(), slow: true})
}

// sendChange sends a request for the named sink. verb is the suffix of the path, such as "/pause", or empty.
func (s Sinks) sendChange(ctx context.Context, method, name, verb string, in any) (pipeline.Sinks, error) {
	if err := pipeline.CheckName(name); err != nil {
		return pipeline.Sinks{}, err
	}
	return fetch[pipeline.Sinks](ctx, s.Client, call{method: method, path: "/v1/sinks/" + url.PathEscape(name) + verb, in: in, slow: true})
}
