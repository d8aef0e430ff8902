package client

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/experiment/wire"
)

// Alias merges two IDs of the same unit type, typically an anonymous ID (from) and the ID of the user who has just
// signed in (to). Both IDs then share the treatments that were assigned first. It is safe to call Alias at every
// sign-in. A successful merge removes both IDs from the treatment cache.
//
// A *Problem of type ProblemNotJoined means that from is already merged with another user, as happens on a shared
// device. The two IDs then stay separate, and both keep working.
func (c *Client) Alias(ctx context.Context, from, to Unit) error {
	in := wire.Alias{From: from, To: to}
	if err := c.do(ctx, call{method: http.MethodPost, path: "/v1/aliases", in: in, hedgeable: true}, nil); err != nil {
		return err
	}
	c.treatments.deleteFunc(func(k treatmentsKey) bool { return k.unit == from || k.unit == to })
	return nil
}
