package client

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/failover"
)

// NodeView returns the state of the other nodes, as observed by the first node that responds.
func (c *Client) NodeView(ctx context.Context) (failover.NodeView, error) {
	return fetch[failover.NodeView](ctx, c, call{method: http.MethodGet, path: "/v1/node-view"})
}
