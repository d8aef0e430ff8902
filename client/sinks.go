package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/pipeline"
)

// Sinks are the systems that get all changes. Each call may be repeated, and returns how all of them stand.
type Sinks struct{ Client *Client }

// List changes nothing.
func (s Sinks) List(ctx context.Context) (pipeline.Sinks, error) {
	return fetch[pipeline.Sinks](ctx, s.Client, call{method: http.MethodGet, path: "/v1/sinks", slow: true})
}

// Add has a sink get what is there, and all that follows.
func (s Sinks) Add(ctx context.Context, a pipeline.Addition) (pipeline.Sinks, error) {
	return s.change(ctx, http.MethodPut, a.Name, "", a)
}

// Remove forgets a sink. What it has got stays there.
func (s Sinks) Remove(ctx context.Context, name string) (pipeline.Sinks, error) {
	return s.change(ctx, http.MethodDelete, name, "", nil)
}

// Pause has a sink get nothing for now.
func (s Sinks) Pause(ctx context.Context, name string) (pipeline.Sinks, error) {
	return s.change(ctx, http.MethodPost, name, "/pause", nil)
}

// Resume lets a sink go on from its place.
func (s Sinks) Resume(ctx context.Context, name string) (pipeline.Sinks, error) {
	return s.change(ctx, http.MethodPost, name, "/resume", nil)
}

// Replay has a sink get rows once more.
func (s Sinks) Replay(ctx context.Context, name string, r pipeline.Replay) (pipeline.Sinks, error) {
	return s.change(ctx, http.MethodPost, name, "/replay", r)
}

func (s Sinks) change(ctx context.Context, method, name, verb string, in any) (pipeline.Sinks, error) {
	if err := pipeline.CheckName(name); err != nil {
		return pipeline.Sinks{}, err
	}
	return fetch[pipeline.Sinks](ctx, s.Client, call{method: method, path: "/v1/sinks/" + url.PathEscape(name) + verb, in: in, slow: true})
}
