package client

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// SetMaintenance puts a node into maintenance mode for d, rounded down to whole seconds. The cluster stops relying on
// the node and then stops managing its PostgreSQL. The cluster status reports Released once that point is reached.
// The result, a failover.Absence, is the cluster's record that the node is out of service.
func (c *Client) SetMaintenance(ctx context.Context, id pgcluster.NodeID, d time.Duration, reason string) (failover.Absence, error) {
	in := wire.PauseRequest{Seconds: int64(d / time.Second), Reason: reason}
	return changeAbsence(ctx, c, "maintenance", http.MethodPost, memberPath(id)+"/maintenance", in)
}

// EndMaintenance ends a node's maintenance mode and returns the node to service.
func (c *Client) EndMaintenance(ctx context.Context, id pgcluster.NodeID, reason string) error {
	_, err := changeAbsence(ctx, c, "end maintenance", http.MethodDelete, memberPath(id)+"/maintenance", wire.ReasonRequest{Reason: reason})
	return err
}

// Fence stops PostgreSQL on a node and keeps it stopped until Unfence is called.
func (c *Client) Fence(ctx context.Context, id pgcluster.NodeID, reason string) (failover.Absence, error) {
	return changeAbsence(ctx, c, "fence", http.MethodPost, memberPath(id)+"/fence", wire.ReasonRequest{Reason: reason})
}

// Unfence returns a fenced node to service.
func (c *Client) Unfence(ctx context.Context, id pgcluster.NodeID, reason string) error {
	_, err := changeAbsence(ctx, c, "unfence", http.MethodDelete, memberPath(id)+"/fence", wire.ReasonRequest{Reason: reason})
	return err
}

// Reclone replaces a standby's data with a new copy of the primary's data. If discard is true, the old data is deleted
// first to free disk space.
func (c *Client) Reclone(ctx context.Context, id pgcluster.NodeID, discard bool, reason string) (failover.Absence, error) {
	return changeAbsence(ctx, c, "reclone", http.MethodPost, memberPath(id)+"/reclone", wire.RecloneRequest{Discard: discard, Reason: reason})
}

// CancelReclone cancels a reclone. The standby keeps its data unless the data has already been removed.
func (c *Client) CancelReclone(ctx context.Context, id pgcluster.NodeID, reason string) error {
	_, err := changeAbsence(ctx, c, "cancel reclone", http.MethodDelete, memberPath(id)+"/reclone", wire.ReasonRequest{Reason: reason})
	return err
}

// changeAbsence sends a request that takes a node out of service or returns it to service. The action names the request
// in errors.
func changeAbsence(ctx context.Context, c *Client, action, method, path string, in any) (failover.Absence, error) {
	var out wire.AbsenceAnswer
	err := c.sendChange(ctx, action, method, path, in, &out)
	return valueOrZero(out.Absent), err
}

// ReclonePlan is the dry run of [Client.Reclone], as one node sees it.
type ReclonePlan = wire.ReclonePlan

// PlanReclone returns a dry run of Reclone from the first node that responds. It changes nothing.
func (c *Client) PlanReclone(ctx context.Context, id pgcluster.NodeID, discard bool) (ReclonePlan, error) {
	return fetch[ReclonePlan](ctx, c, call{
		method: http.MethodGet, path: memberPath(id) + "/reclone?discard=" + strconv.FormatBool(discard),
	})
}

// ClusterAudit returns up to limit entries of the audit log of operator requests, oldest first. The log contains the
// requests that were carried out, and the requests that the responding node has refused since it started.
func (c *Client) ClusterAudit(ctx context.Context, limit int) ([]failover.AuditEntry, error) {
	out, err := fetch[wire.ClusterAudit](ctx, c, call{method: http.MethodGet, path: "/v1/cluster/audit?limit=" + strconv.Itoa(limit)})
	return out.Entries, err
}
