package client

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/failover/wire"
)

// NodeSettings holds the settings that one node's PostgreSQL runs with.
type NodeSettings = wire.NodeSettings

// NodeSettings returns the PostgreSQL settings in effect on the first node that responds.
func (c *Client) NodeSettings(ctx context.Context) (NodeSettings, error) {
	return fetch[NodeSettings](ctx, c, call{method: http.MethodGet, path: "/v1/node-settings"})
}
