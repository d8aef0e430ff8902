package client

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/pgcluster"
)

// SwitchoverImpact returns the unlogged tables and long transactions that a change of primary would lose now. Only the primary's
// node accepts the request.
func (c *Client) SwitchoverImpact(ctx context.Context) (pgcluster.SwitchoverImpact, error) {
	return fetch[pgcluster.SwitchoverImpact](ctx, c, call{method: http.MethodGet, path: "/v1/cluster/switchover-impact"})
}
