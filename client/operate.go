package client

import (
	"context"
	"net/http"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// ForceFailover promotes the node to, or the node with the most WAL if to is empty. It accepts data loss: acknowledged
// writes that only the unreachable nodes have are lost.
func (c *Client) ForceFailover(ctx context.Context, to pgcluster.NodeID, reason string) (failover.Operation, error) {
	return c.StartForcedFailover(ctx, wire.FailoverRequest{To: to, AcceptDataLoss: true, Reason: reason})
}

// StartForcedFailover is like ForceFailover, but accepts all options of the request.
func (c *Client) StartForcedFailover(ctx context.Context, in wire.FailoverRequest) (failover.Operation, error) {
	var out wire.OperationAnswer
	err := c.sendChange(ctx, "failover", http.MethodPost, "/v1/cluster/failover", in, &out)
	return valueOrZero(out.Operation), err
}

// RestartCluster starts a restart of PostgreSQL on one node, or a rolling restart of all nodes if id is empty.
func (c *Client) RestartCluster(ctx context.Context, id pgcluster.NodeID, reason string) (failover.Operation, error) {
	var out wire.OperationAnswer
	err := c.sendChange(ctx, "restart", http.MethodPost, "/v1/cluster/restart", wire.RestartRequest{Node: id, Reason: reason}, &out)
	return valueOrZero(out.Operation), err
}

// PauseCluster suspends automatic operations, such as failovers, for d, rounded down to whole seconds.
func (c *Client) PauseCluster(ctx context.Context, d time.Duration, reason string) (failover.Pause, error) {
	var out wire.PauseAnswer
	err := c.sendChange(ctx, "pause", http.MethodPost, "/v1/cluster/pause", wire.PauseRequest{Seconds: int64(d / time.Second), Reason: reason}, &out)
	return valueOrZero(out.Paused), err
}

// ResumeCluster ends a pause.
func (c *Client) ResumeCluster(ctx context.Context, reason string) error {
	var out wire.PauseAnswer
	return c.sendChange(ctx, "resume", http.MethodPost, "/v1/cluster/resume", wire.ReasonRequest{Reason: reason}, &out)
}

// ClusterSettings holds the cluster-wide settings that operators have chosen, and how far they are applied.
type ClusterSettings struct {
	Mode     failover.Mode     `json:"mode"`     // the replication mode
	K        int               `json:"k"`        // the number of standbys that a commit waits for; 0 means half of the nodes
	Postgres map[string]string `json:"postgres"` // PostgreSQL settings for all nodes
	Version  uint64            `json:"version"`  // increases whenever the PostgreSQL settings or the members change

	KInForce int           `json:"k_in_force"` // the number of standbys that commits currently wait for
	KWanted  int           `json:"k_wanted"`   // K, with 0 resolved to a number
	Nodes    []NodeApplied `json:"nodes"`      // the nodes that run PostgreSQL, as the responding node sees them
}

// NodeApplied shows how far a node has applied the cluster's settings.
type NodeApplied struct {
	Node    pgcluster.NodeID `json:"node"`
	Silent  bool             `json:"silent"`          // the node is unreachable, so the other fields may be stale
	Version uint64           `json:"version"`         // the settings version that the node's PostgreSQL has loaded
	Pending []string         `json:"pending_restart"` // settings that need a restart of PostgreSQL
	Refused []string         `json:"refused"`         // rejected settings, each as "NAME=VALUE: reason"
}

// SettingsChange is a request to change cluster-wide settings. A setting whose field is nil keeps its value.
type SettingsChange = wire.SettingsChange

// ClusterSettings returns the settings of the whole cluster.
func (c *Client) ClusterSettings(ctx context.Context) (ClusterSettings, error) {
	return fetch[ClusterSettings](ctx, c, call{method: http.MethodGet, path: "/v1/cluster/settings"})
}

// ChangeClusterSettings changes cluster-wide settings and returns all settings. The nodes apply them asynchronously,
// and the status shows which settings need a restart.
func (c *Client) ChangeClusterSettings(ctx context.Context, change SettingsChange) (ClusterSettings, error) {
	var out ClusterSettings
	err := c.sendChange(ctx, "change settings", http.MethodPatch, "/v1/cluster/settings", change, &out)
	return out, err
}
