package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// Leases manages SDK leases. A lease is a time-limited permission for a process to assign units by local evaluation.
// See package local.
type Leases struct{ c *Client }

// Leases returns the accessor for the leases of SDK processes that use local evaluation.
func (c *Client) Leases() Leases { return Leases{c} }

// List returns the active leases, sorted by name.
func (l Leases) List(ctx context.Context) ([]experiment.Lease, error) {
	out, err := fetch[wire.Leases](ctx, l.c, call{method: http.MethodGet, path: "/v1/leases"})
	return out.Leases, err
}

// End revokes the lease of a dead process, so that changes no longer wait for that process. Do not end the lease of a
// process that is only unreachable: the process would continue to assign treatments that conflict with other
// assignments.
func (l Leases) End(ctx context.Context, id string) error {
	return l.c.do(ctx, call{method: http.MethodDelete, path: "/v1/leases/" + url.PathEscape(id)}, nil)
}

// Renew acquires, renews or releases the lease id. r.No is the renewal's sequence number. If a node does not accept the
// client's API token, the first renewal (r.No is 1) fails immediately, but later renewals are retried until ctx ends.
func (l Leases) Renew(ctx context.Context, id string, r experiment.Renewal) (experiment.Grant, error) {
	q := call{method: http.MethodPut, path: "/v1/leases/" + url.PathEscape(id), in: r, hedgeable: true, background: r.No > 1}
	sent := time.Now()
	g, err := fetch[experiment.Grant](ctx, l.c, q)
	if err == nil && !g.Now.IsZero() {
		l.c.clock.byLease.Store(showsSkew(g.Now, 0, sent))
	}
	return g, err
}

// waitingKey is the context key for the callback of WithWaiting.
type waitingKey struct{}

// WithWaiting returns a context for changes that may have to wait for SDK leases. The client retries such a change
// until ctx ends. Every few seconds, the client calls onWait with a Problem that names the lease holders.
func WithWaiting(ctx context.Context, onWait func(*Problem)) context.Context {
	return context.WithValue(ctx, waitingKey{}, onWait)
}

// notifyWaiting calls the callback of WithWaiting if err says that the change is waiting for leases.
func notifyWaiting(ctx context.Context, err error) {
	if p, refused := errors.AsType[*Problem](err); refused && p.Type == ProblemLeased {
		if onWait, ok := ctx.Value(waitingKey{}).(func(*Problem)); ok {
			onWait(p)
		}
	}
}
