package client

import (
	"context"
	"net/http"
	"strconv"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// Conclusions manages the written conclusions of experiments. Each run that has ended can have one conclusion.
type Conclusions struct{ c *Client }

// Conclusions returns the accessor for conclusions.
func (c *Client) Conclusions() Conclusions { return Conclusions{c} }

// List returns the conclusions of an experiment, sorted by run.
func (c Conclusions) List(ctx context.Context, key string) ([]experiment.Conclusion, error) {
	out, err := fetch[wire.Conclusions](ctx, c.c, call{method: http.MethodGet, path: experimentPath(key) + "/conclusions"})
	return out.Conclusions, err
}

// Put writes or replaces the conclusion of a run that has ended. The first run is 1.
func (c Conclusions) Put(ctx context.Context, key string, run int, text string) (experiment.Conclusion, error) {
	return fetch[experiment.Conclusion](ctx, c.c, call{method: http.MethodPut, path: conclusionPath(key, run), in: wire.ConclusionRequest{Text: text}})
}

// Delete deletes the conclusion of a run, if there is one.
func (c Conclusions) Delete(ctx context.Context, key string, run int) error {
	return c.c.do(ctx, call{method: http.MethodDelete, path: conclusionPath(key, run)}, nil)
}

func conclusionPath(key string, run int) string {
	return experimentPath(key) + "/conclusions/" + strconv.Itoa(run)
}
