package client

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/experiment/wire"
)

// ApplyRequest is a set of definitions, with the options for applying the set.
type ApplyRequest = wire.ApplyRequest

// ApplyResult is the effect of a set of definitions.
type ApplyResult = wire.ApplyResult

// ApplyDefinitions applies a set of definitions as one change, so a refusal leaves everything unchanged. It honors the experiment.Note
// in its context. Set r.ID, so that a retry returns the first result. A cluster of release 0.5 or earlier returns ProblemNoRoute.
func (c *Client) ApplyDefinitions(ctx context.Context, r ApplyRequest) (ApplyResult, error) {
	return fetch[ApplyResult](ctx, c, call{method: http.MethodPost, path: pathWithNote(ctx, "/v1/apply"), in: r, slow: true})
}
