package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// ClusterPlan is the dry run of a failover or a switchover, as one node sees it.
type ClusterPlan = wire.ClusterPlan

// ClusterPlan returns a dry run of a failover or a switchover from the first node that responds. If to is not empty, it
// names the node to promote. ClusterPlan changes nothing.
func (c *Client) ClusterPlan(ctx context.Context, kind failover.Kind, to pgcluster.NodeID) (ClusterPlan, error) {
	return c.fetchClusterPlan(ctx, url.Values{"kind": {string(kind)}}, to)
}

// PlanForcedSwitchover is the dry run of StartSwitchover with the option Force.
func (c *Client) PlanForcedSwitchover(ctx context.Context, to pgcluster.NodeID) (ClusterPlan, error) {
	return c.fetchClusterPlan(ctx, url.Values{"kind": {string(failover.KindSwitchover)}, "force": {"true"}}, to)
}

func (c *Client) fetchClusterPlan(ctx context.Context, q url.Values, to pgcluster.NodeID) (ClusterPlan, error) {
	if to != "" {
		q.Set("to", string(to))
	}
	return fetch[ClusterPlan](ctx, c, call{method: http.MethodGet, path: "/v1/cluster/plan?" + q.Encode()})
}
