package client

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

type (
	// EndpointPools lists the connection pools of the endpoints.
	EndpointPools = wire.EndpointPools
	// PoolRequest pauses, resumes, reconnects or refreshes connection pools.
	PoolRequest = wire.PoolRequest
	// PoolResult is the response to a PoolRequest.
	PoolResult = wire.PoolResult
)

// ClusterPools returns the connection pools of all nodes' endpoints. Check the result's failures.
func (c *Client) ClusterPools(ctx context.Context) (EndpointPools, error) {
	return fetch[EndpointPools](ctx, c, call{method: http.MethodGet, path: "/v1/cluster/pools", slow: true})
}

// ChangeClusterPools changes the connection pools of all nodes' endpoints. Check the result's failures.
func (c *Client) ChangeClusterPools(ctx context.Context, q PoolRequest) (out PoolResult, err error) {
	err = c.sendChange(ctx, string(q.Action)+" pools", http.MethodPost, "/v1/cluster/pools", q, &out)
	return out, err
}

// ListPools returns the connection pools of one node.
func (c *NodeClient) ListPools(ctx context.Context, id pgcluster.NodeID) (pools EndpointPools, err error) {
	body, err := c.send(ctx, id, http.MethodGet, "/v1/node/pools", nil)
	if err == nil {
		err = json.Unmarshal(body, &pools)
	}
	return pools, err
}

// ChangePools changes the connection pools of one node.
func (c *NodeClient) ChangePools(ctx context.Context, id pgcluster.NodeID, q PoolRequest) error {
	body, err := json.Marshal(q)
	if err == nil {
		_, err = c.send(ctx, id, http.MethodPost, "/v1/node/pools", body)
	}
	return err
}
