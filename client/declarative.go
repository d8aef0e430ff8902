package client

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

type (
	// ClusterHBA holds the pg_hba.conf rules for applications.
	ClusterHBA = wire.ClusterHBA
	// ConfigRequest changes PostgreSQL settings and pg_hba.conf rules together.
	ConfigRequest = wire.ConfigRequest
	// ConfigResult is the response to a ConfigRequest.
	ConfigResult = wire.ConfigResult
	// ObjectsRequest makes roles and databases match their desired state.
	ObjectsRequest = wire.ObjectsRequest
	// ObjectsResult is the response to an ObjectsRequest.
	ObjectsResult = wire.ObjectsResult
	// NodeSocket locates the Unix socket of a node's PostgreSQL.
	NodeSocket = wire.NodeSocket
)

// ClusterHBA returns the pg_hba.conf rules for applications.
func (c *Client) ClusterHBA(ctx context.Context) (ClusterHBA, error) {
	return fetch[ClusterHBA](ctx, c, call{method: http.MethodGet, path: "/v1/cluster/hba"})
}

// ChangeClusterConfig validates settings and rules on every node, and changes them. Check the errors of the result's plan.
func (c *Client) ChangeClusterConfig(ctx context.Context, q ConfigRequest) (out ConfigResult, err error) {
	err = c.sendChange(ctx, "change settings and rules", http.MethodPost, "/v1/cluster/config", q, &out)
	return out, err
}

// ExportObjects returns the roles and databases. The client must have the URL of only the primary's node.
func (c *Client) ExportObjects(ctx context.Context) (spec.Objects, error) {
	return fetch[spec.Objects](ctx, c, call{method: http.MethodGet, path: "/v1/cluster/objects", slow: true})
}

// ApplyObjects changes roles and databases. The client must have the URL of only the primary's node. Check the errors of
// the result's plan.
func (c *Client) ApplyObjects(ctx context.Context, q ObjectsRequest) (out ObjectsResult, err error) {
	err = c.sendChange(ctx, "change roles and databases", http.MethodPost, "/v1/cluster/objects", q, &out)
	return out, err
}

// NodeSocket returns the location of the Unix socket of the responding node's PostgreSQL.
func (c *Client) NodeSocket(ctx context.Context) (NodeSocket, error) {
	return fetch[NodeSocket](ctx, c, call{method: http.MethodGet, path: "/v1/cluster/socket"})
}

// CheckProposal returns the proposed settings and rules that a node rejects.
func (c *NodeClient) CheckProposal(ctx context.Context, id pgcluster.NodeID, p spec.Proposal) ([]spec.Problem, error) {
	body, err := json.Marshal(p)
	if err != nil {
		return nil, err
	}
	if body, err = c.send(ctx, id, http.MethodPost, "/v1/node/config-check", body); err != nil {
		return nil, err
	}
	var plan spec.Plan
	err = json.Unmarshal(body, &plan)
	return plan.Errors, err
}

// RecordAudit has the Raft leader add an entry to the audit log.
func (c *NodeClient) RecordAudit(ctx context.Context, leader pgcluster.NodeID, e failover.AuditEntry) error {
	body, err := json.Marshal(e)
	if err == nil {
		_, err = c.send(ctx, leader, http.MethodPost, "/v1/node/audit", body)
	}
	return err
}
