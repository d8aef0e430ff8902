package client

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/tuning"
	"github.com/xpd-platform/xpd/tuning/activity"
	"github.com/xpd-platform/xpd/tuning/checks"
	"github.com/xpd-platform/xpd/tuning/queries"
)

// Tuning reads the data that pgctl tune and pgctl top evaluate. Each method describes the first node that responds.
type Tuning struct{ client *Client }

// Tuning returns the methods for tuning a node.
func (c *Client) Tuning() Tuning { return Tuning{c} }

// Facts returns the node's hardware and PostgreSQL settings.
func (t Tuning) Facts(ctx context.Context) (tuning.Facts, error) {
	return fetch[tuning.Facts](ctx, t.client, call{method: http.MethodGet, path: "/v1/node-facts"})
}

// Statistics returns the statistics of the node's PostgreSQL.
func (t Tuning) Statistics(ctx context.Context) (checks.Facts, error) {
	return fetch[checks.Facts](ctx, t.client, call{method: http.MethodGet, path: "/v1/node-statistics"})
}

// Queries returns suggestions that make the node's statements faster. It can take many seconds.
func (t Tuning) Queries(ctx context.Context) (queries.Report, error) {
	return fetch[queries.Report](ctx, t.client, call{method: http.MethodGet, path: "/v1/node-queries", slow: true, background: true})
}

// Activity reports where the node's requests and database sessions wait. It samples them for the duration [activity.Window].
func (t Tuning) Activity(ctx context.Context) (activity.Node, error) {
	return fetch[activity.Node](ctx, t.client, call{method: http.MethodGet, path: "/v1/node-activity", slow: true})
}
