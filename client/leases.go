package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/experiment"
)

// Leases are those of shops that decide in their own process: see package local.
type Leases struct{ c *Client }

// NewLeases returns those of the service behind c.
func NewLeases(c *Client) Leases { return Leases{c} }

// List returns those that have not ended, by name.
func (l Leases) List(ctx context.Context) ([]experiment.Lease, error) {
	out, err := fetch[struct {
		Leases []experiment.Lease `json:"leases"`
	}](ctx, l.c, call{method: http.MethodGet, path: "/v1/leases"})
	return out.Leases, err
}

// End ends the lease of a process that is dead, so that no change waits for it. One that lives and is
// cut off would go on to give treatments that others contradict.
func (l Leases) End(ctx context.Context, id string) error {
	return l.c.do(ctx, call{method: http.MethodDelete, path: "/v1/leases/" + url.PathEscape(id)}, nil)
}

// Renew takes, renews or gives back a lease. Only the first renewal is refused for a token.
func (l Leases) Renew(ctx context.Context, id string, r experiment.Renewal) (experiment.Grant, error) {
	return fetch[experiment.Grant](ctx, l.c, call{method: http.MethodPut, path: "/v1/leases/" + url.PathEscape(id), in: r, races: true, patient: r.No > 1})
}

type waitingKey struct{}

// WithWaiting returns ctx for changes that may have to wait for leases. Every few seconds of that,
// tell hears for whom. The change is sent again and again until ctx ends.
func WithWaiting(ctx context.Context, tell func(*Problem)) context.Context {
	return context.WithValue(ctx, waitingKey{}, tell)
}

func tellWaiting(ctx context.Context, err error) {
	if p, refused := errors.AsType[*Problem](err); refused && p.Type == ProblemLeased {
		if tell, ok := ctx.Value(waitingKey{}).(func(*Problem)); ok {
			tell(p)
		}
	}
}
