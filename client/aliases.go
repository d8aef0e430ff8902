package client

import (
	"context"
	"net/http"
	"time"

	"github.com/xpd-platform/xpd/experiment/wire"
)

// Alias merges two IDs of the same unit type, typically an anonymous ID (from) and the ID of the user who has just
// signed in (to). Both IDs then share the treatments that were assigned first. It is safe to call Alias at every
// sign-in. A successful merge removes both IDs from the treatment cache.
//
// A *Problem of type ProblemNotJoined means that from is already merged with another user, as happens on a shared
// device. The two IDs then stay separate, and both keep working. After any other error, [Recorder.QueueAlias] can deliver the merge later.
func (c *Client) Alias(ctx context.Context, from, to Unit) error {
	return c.AliasAt(ctx, from, to, time.Time{})
}

// AliasAt is like Alias for a sign-in at the given time, or now if at is zero. Use AliasAt if your application queues merges.
// The service ignores a merge from before the erasure of either ID.
func (c *Client) AliasAt(ctx context.Context, from, to Unit, at time.Time) error {
	in := wire.Alias{From: from, To: to, At: at}
	if err := c.do(ctx, call{method: http.MethodPost, path: "/v1/aliases", in: in, hedgeable: true}, nil); err != nil {
		return err
	}
	c.forgetTreatments(from, to)
	return nil
}

// forgetTreatments removes two merged IDs from the treatment cache.
func (c *Client) forgetTreatments(from, to Unit) {
	c.treatments.deleteFunc(func(k treatmentsKey) bool { return k.unit == from || k.unit == to })
}
