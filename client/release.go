package client

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// ReleaseNode ends the cluster, and starts to turn the primary id into a plain PostgreSQL server. A release cannot be undone.
func (c *Client) ReleaseNode(ctx context.Context, id pgcluster.NodeID, reason string) error {
	_, err := changeAbsence(ctx, c, "release", http.MethodPost, memberPath(id)+"/release", wire.ReasonRequest{Reason: reason})
	return err
}

// ReleaseStatus returns the progress of the release of node id or, before ReleaseNode, whether the release would be refused.
func (c *Client) ReleaseStatus(ctx context.Context, id pgcluster.NodeID) (failover.ReleaseStatus, error) {
	return fetch[failover.ReleaseStatus](ctx, c, call{method: http.MethodGet, path: memberPath(id) + "/release"})
}
