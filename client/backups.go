package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Backups manages the cluster's backups and restores. Its methods need the role dba.
type Backups struct{ c *Client }

// Backups returns the API for backups and restores.
func (c *Client) Backups() Backups { return Backups{c} }

const backupsPath = "/v1/cluster/backups"

// Status returns the backup plan, the running job and the previous jobs.
func (b Backups) Status(ctx context.Context) (failover.BackupStatus, error) {
	return fetch[failover.BackupStatus](ctx, b.c, call{method: http.MethodGet, path: backupsPath})
}

// List returns the backups and the restorable periods of each backup repository.
func (b Backups) List(ctx context.Context) ([]pgcluster.Holdings, error) {
	out, err := fetch[wire.BackupList](ctx, b.c, call{method: http.MethodGet, path: backupsPath + "/list", slow: true})
	return out.Repositories, err
}

// sendChange sends a change to the route backupsPath+path, and returns the resulting status. See Client.sendChange.
func (b Backups) sendChange(ctx context.Context, method, path string, in any) (failover.BackupStatus, error) {
	var out failover.BackupStatus
	err := b.c.sendChange(ctx, "backups", method, backupsPath+path, in, &out)
	return out, err
}

// Propose asks the nodes to test a backup plan and then adopt it. Status shows the plan as proposed until the cluster
// adopts it, and shows a refusal if the test fails.
func (b Backups) Propose(ctx context.Context, plan pgcluster.BackupPlan, reason string) (failover.BackupStatus, error) {
	return b.sendChange(ctx, http.MethodPut, "", wire.BackupPlanRequest{Plan: plan, Reason: reason})
}

// End disables backups. The repositories keep their existing backups.
func (b Backups) End(ctx context.Context, reason string) (failover.BackupStatus, error) {
	return b.sendChange(ctx, http.MethodDelete, "", wire.ReasonRequest{Reason: reason})
}

// Begin starts a job of the given kind: a backup to a repository, or a restore test from it. Repositories are numbered from 1.
func (b Backups) Begin(ctx context.Context, kind pgcluster.JobKind, repository int, reason string) (failover.BackupStatus, error) {
	return b.sendChange(ctx, http.MethodPost, "/job", wire.BackupJobRequest{Kind: kind, Repository: repository, Reason: reason})
}

// Cancel cancels the running job.
func (b Backups) Cancel(ctx context.Context, reason string) (failover.BackupStatus, error) {
	return b.sendChange(ctx, http.MethodDelete, "/job", wire.ReasonRequest{Reason: reason})
}

// NoteKit records that an operator has saved the recovery bundle ("kit") with the given digest.
func (b Backups) NoteKit(ctx context.Context, digest string) (failover.BackupStatus, error) {
	return b.sendChange(ctx, http.MethodPost, "/kit", wire.KitRequest{Digest: digest})
}

// Preview returns the backup from which a restore would start and describes what the restore would discard. It archives
// the latest WAL first. The search for a restore point can need several calls: while the result's target has Searched
// set, call Preview again with that target.
func (b Backups) Preview(ctx context.Context, repository int, t pgcluster.RestoreTarget) (pgcluster.RestorePreview, error) {
	return fetch[pgcluster.RestorePreview](ctx, b.c, call{
		method: http.MethodPost, path: backupsPath + "/preview", in: wire.BackupJobRequest{Repository: repository, Target: t}, slow: true,
	})
}

// Restore starts a restore that replaces all of the cluster's data with the data as of target t. The primary argument
// must name the cluster's current primary.
func (b Backups) Restore(ctx context.Context, primary pgcluster.NodeID, repository int, t pgcluster.RestoreTarget, reason string) (failover.BackupStatus, error) {
	return b.sendChange(ctx, http.MethodPost, "/job", wire.BackupJobRequest{
		Kind: pgcluster.JobRestore, Repository: repository, Target: t, Primary: primary, Reason: reason,
	})
}

// BackupRemote connects in and out to a pgBackRest process that the node id runs. The arguments process and run are
// pgBackRest's --process and --exec-id options. BackupRemote returns when either side closes the stream.
func (c *NodeClient) BackupRemote(ctx context.Context, id pgcluster.NodeID, process, run string, in io.Reader, out io.Writer) error {
	return c.tunnel(ctx, id, "/v1/node/backup?"+url.Values{"process": {process}, "run": {run}}.Encode(), in, out)
}

// tunnel streams in to a route of a node and copies the response to out.
func (c *NodeClient) tunnel(ctx context.Context, id pgcluster.NodeID, route string, in io.Reader, out io.Writer) error {
	base, known := (*c.urls.Load())[id]
	if !known {
		return fmt.Errorf("unknown node %q", id)
	}
	req, err := http.NewRequestWithContext(certs.Expect(ctx, id), http.MethodPost, base+route, in)
	if err != nil {
		return fmt.Errorf("create request: %w", err)
	}
	req.ContentLength = -1
	req.Header.Set("Authorization", "Bearer "+c.token)
	req.Header.Set("Content-Type", "application/octet-stream")
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if certNode, _ := certs.NodeOf(resp.TLS); resp.TLS != nil && certNode != id {
		return fmt.Errorf("the server at the address of node %s presented the certificate of node %s", id, certNode)
	}
	if resp.StatusCode != http.StatusOK {
		respBody, _ := io.ReadAll(io.LimitReader(resp.Body, maxNodeResponse)) // the status code is enough if the body is unreadable
		return newProblem(resp, respBody)
	}
	_, err = io.Copy(out, resp.Body)
	return err
}
