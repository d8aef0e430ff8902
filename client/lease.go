package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Lease requests a node lease from the node id. A node lease is a time-limited permission to respond from the cache.
// The error wraps failover.ErrNotLeader if that node cannot grant a lease.
func (c *NodeClient) Lease(ctx context.Context, id pgcluster.NodeID) (pgcluster.Grant, error) {
	var g pgcluster.Grant
	respBody, err := c.postLeaseRequest(ctx, "/v1/node/lease", wire.LeaseRequest{Node: id})
	if p, ok := errors.AsType[*Problem](err); ok && p.Type == ProblemNoLeader {
		err = failover.ErrNotLeader
	}
	if err == nil {
		err = json.Unmarshal(respBody, &g)
	}
	if err != nil {
		return g, fmt.Errorf("cannot request a lease from node %s: %w", id, err)
	}
	return g, nil
}

// Confirm checks that the node id has not pledged to an epoch above the given epoch. A pledge is a promise to reject
// older epochs. If the node has made such a pledge, the error wraps pgcluster.ErrStaleOrder.
func (c *NodeClient) Confirm(ctx context.Context, id pgcluster.NodeID, epoch uint64) error {
	_, err := c.postLeaseRequest(ctx, "/v1/node/confirm", wire.LeaseRequest{Node: id, Epoch: epoch})
	if p, ok := errors.AsType[*Problem](err); ok && p.Type == "/problems/stale-order" {
		err = pgcluster.ErrStaleOrder
	}
	if err != nil {
		return fmt.Errorf("cannot confirm epoch %d with node %s: %w", epoch, id, err)
	}
	return nil
}

// postLeaseRequest posts q to the node q.Node and returns the response body.
func (c *NodeClient) postLeaseRequest(ctx context.Context, path string, q wire.LeaseRequest) ([]byte, error) {
	body, err := json.Marshal(q)
	if err != nil {
		return nil, fmt.Errorf("encode request: %w", err)
	}
	return c.send(ctx, q.Node, http.MethodPost, path, body)
}
