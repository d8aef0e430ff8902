package client

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/experiment"
)

// EventTypes returns the types of the stored events, for checking the event names of metrics.
func (c *Client) EventTypes(ctx context.Context) (experiment.EventTypes, error) {
	return fetch[experiment.EventTypes](ctx, c, call{method: http.MethodGet, path: "/v1/event-types"})
}

// ReceivedNames returns the event types and attribute names that have arrived, with their last-seen times.
func (c *Client) ReceivedNames(ctx context.Context) (experiment.ReceivedNames, error) {
	return fetch[experiment.ReceivedNames](ctx, c, call{method: http.MethodGet, path: "/v1/received-names"})
}
