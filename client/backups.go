package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Backups asks for those of a cluster. It needs the role dba.
type Backups struct{ c *Client }

// BackupsOf returns those of c's cluster.
func BackupsOf(c *Client) Backups { return Backups{c} }

const backupsPath = "/v1/cluster/backups"

// Status returns the plan, the job that is under way and those before it.
func (b Backups) Status(ctx context.Context) (failover.BackupStatus, error) {
	return fetch[failover.BackupStatus](ctx, b.c, call{method: http.MethodGet, path: backupsPath})
}

// List returns what each repository holds.
func (b Backups) List(ctx context.Context) ([]pgcluster.Holdings, error) {
	out, err := fetch[struct {
		Repositories []pgcluster.Holdings `json:"repositories"`
	}](ctx, b.c, call{method: http.MethodGet, path: backupsPath + "/list", slow: true})
	return out.Repositories, err
}

func (b Backups) change(ctx context.Context, method, path string, in map[string]any) (failover.BackupStatus, error) {
	var out failover.BackupStatus
	err := b.c.change(ctx, "backups", method, backupsPath+path, in, &out)
	return out, err
}

// Propose has the nodes try a plan. Status shows it as proposed until it is the cluster's, and with a refusal if it does not work.
func (b Backups) Propose(ctx context.Context, plan pgcluster.BackupPlan, reason string) (failover.BackupStatus, error) {
	return b.change(ctx, http.MethodPut, "", map[string]any{"plan": plan, "reason": reason})
}

// End has no more taken. The repositories keep what they have.
func (b Backups) End(ctx context.Context, reason string) (failover.BackupStatus, error) {
	return b.change(ctx, http.MethodDelete, "", map[string]any{"reason": reason})
}

// Begin has a node back up to a repository, counted from 1, or test a restore from it.
func (b Backups) Begin(ctx context.Context, kind pgcluster.JobKind, repository int, reason string) (failover.BackupStatus, error) {
	return b.change(ctx, http.MethodPost, "/job", map[string]any{"kind": kind, "repository": repository, "reason": reason})
}

// Cancel ends the job that is under way.
func (b Backups) Cancel(ctx context.Context, reason string) (failover.BackupStatus, error) {
	return b.change(ctx, http.MethodDelete, "/job", map[string]any{"reason": reason})
}

// NoteKit tells the cluster that a kit with this digest was taken.
func (b Backups) NoteKit(ctx context.Context, digest string) (failover.BackupStatus, error) {
	return b.change(ctx, http.MethodPost, "/kit", map[string]any{"digest": digest})
}

// Preview says what a restore would begin with, and what it would leave out. It has the latest WAL archived.
func (b Backups) Preview(ctx context.Context, repository int, t pgcluster.RestoreTarget) (pgcluster.RestorePreview, error) {
	return fetch[pgcluster.RestorePreview](ctx, b.c, call{
		method: http.MethodPost, path: backupsPath + "/preview", in: map[string]any{"repository": repository, "target": t}, slow: true,
	})
}

// Restore begins to replace all data of the cluster whose primary is named by those of the target.
func (b Backups) Restore(ctx context.Context, primary pgcluster.NodeID, repository int, t pgcluster.RestoreTarget, reason string) (failover.BackupStatus, error) {
	return b.change(ctx, http.MethodPost, "/job", map[string]any{
		"kind": pgcluster.JobRestore, "repository": repository, "target": t, "primary": primary, "reason": reason,
	})
}

// BackupRemote joins in and out with a pgBackRest that the node runs, until either side ends.
func (c *NodeClient) BackupRemote(ctx context.Context, id pgcluster.NodeID, process, run string, in io.Reader, out io.Writer) error {
	return c.join(ctx, id, "/v1/node/backup?"+url.Values{"process": {process}, "run": {run}}.Encode(), in, out)
}

// join passes bytes both ways over a route of a node.
func (c *NodeClient) join(ctx context.Context, id pgcluster.NodeID, route string, in io.Reader, out io.Writer) error {
	base, known := (*c.urls.Load())[id]
	if !known {
		return fmt.Errorf("there is no node %q", id)
	}
	req, err := http.NewRequestWithContext(certs.Expect(ctx, id), http.MethodPost, base+route, in)
	if err != nil {
		return fmt.Errorf("make request: %w", err)
	}
	req.ContentLength = -1
	req.Header.Set("Authorization", "Bearer "+c.token)
	req.Header.Set("Content-Type", "application/octet-stream")
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if who, _ := certs.NodeOf(resp.TLS); resp.TLS != nil && who != id {
		return fmt.Errorf("at the address of %s somebody shows the certificate of %s", id, who)
	}
	if resp.StatusCode != http.StatusOK {
		answer, _ := io.ReadAll(io.LimitReader(resp.Body, nodeAnswer)) // the status says enough without it
		return newProblem(resp, answer)
	}
	_, err = io.Copy(out, resp.Body)
	return err
}
