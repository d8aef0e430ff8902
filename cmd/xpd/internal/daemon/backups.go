package daemon

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/xpd-platform/xpd/failover"
	clusterapi "github.com/xpd-platform/xpd/failover/httpapi"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
	"github.com/xpd-platform/xpd/pgcluster/backup"
)

// RestoredError stops a daemon that has served data which a restore has since replaced. The caller must start a new
// daemon with Options.Restored set, because only a restart clears the cached state of every component.
type RestoredError struct {
	Epoch uint64 // the epoch in which the restore replaced the data
}

func (e *RestoredError) Error() string {
	return fmt.Sprintf("the data was restored from a backup in epoch %d", e.Epoch)
}

// backups runs the backup jobs, which any node with data can be assigned. The agent and the runner depend on each
// other, so the agent receives this wrapper before the runner exists.
type backups struct{ runner *backup.Runner } // runner is nil on a witness

func newBackupRunner(d *daemon, a *agent.Agent) *backup.Runner {
	return backup.New(backup.Options{
		Site: backup.Site(a.Site()), Node: d.Node, Keys: d.Keys, Secret: d.Secret, Logger: d.Logger,
		Goal: func() backup.Goal {
			s, _ := d.raft.State()
			if s.Backups == nil {
				return backup.Goal{System: s.SystemID}
			}
			return buildBackupGoal(d.Node, s, d.controller.View())
		},
		Remote: func(ctx context.Context, node pgcluster.NodeID, process, run string, in io.Reader, out io.Writer) error {
			return d.nodes.BackupRemote(ctx, node, process, run, in, out)
		},
		Tables: []backup.Table{{Name: "assignment", Time: "assigned_at"}, {Name: "exposure", Time: "exposed_at"}, {Name: "event", Time: "received_at"}},

		ImportTimes: map[string]string{"assignment": "imported_at", "exposure": "imported_at"},
	})
}

// buildBackupGoal derives the desired state of this node's backup runner from the cluster state and the nodes' reports.
func buildBackupGoal(self pgcluster.NodeID, s failover.State, v failover.View) backup.Goal {
	// Heritage is the cluster configuration that is stored with each backup. Former lists the system identifiers from before
	// major upgrades. Wanted is the ID of the restore job whose directory is about to become the cluster's data.
	g := backup.Goal{Heritage: failover.HeritageOf(s), System: s.SystemID, Lineage: s.Lineage, Job: s.Backups.Job}
	g.Former = []string{s.Origin, s.Generation.Replaces}
	if s.Op != nil {
		g.Wanted = s.Op.Copy
	}
	disks := v.Reports[s.Primary.Node].Report.Disks
	if i := slices.IndexFunc(disks, func(d pgcluster.Disk) bool { return d.Use == "data" }); i >= 0 && s.Primary.Access == failover.AccessOpen {
		g.Primary, g.PrimaryData = s.Primary.Node, disks[i].Path
	}
	// The primary tests a proposed plan first. The other nodes follow once the primary has initialized the repositories (Made).
	if p := s.Backups.Proposed; p != nil && p.Refusal == "" && (p.Made || g.Primary == self) {
		g.Proposed, g.Proposal = &p.Plan, p.ID
	}
	return g
}

func (b *backups) run(ctx context.Context) error {
	if b.runner == nil {
		<-ctx.Done()
		return nil
	}
	return b.runner.Run(ctx)
}

func (b *backups) status() *pgcluster.BackupReport {
	if b.runner == nil {
		return &pgcluster.BackupReport{}
	}
	return new(b.runner.Status())
}

// repositories returns the API's access to the backup repositories, or nil on a witness.
func (b *backups) repositories() clusterapi.Repositories {
	if b.runner == nil {
		return nil
	}
	return b.runner
}

// ArchiveCommand implements agent.Backups.
func (*backups) ArchiveCommand(dir string) string { return backup.ArchiveCommand(dir) }

// Keep implements agent.Backups. It archives the WAL file at path.
func (b *backups) Keep(ctx context.Context, path string) error { return b.runner.Keep(ctx, path) }

// Clone implements agent.Backups. It restores a backup into the data directory data. l is the primary's timeline history.
func (b *backups) Clone(ctx context.Context, data string, l pgcluster.Lineage, progress func(string)) error {
	return b.runner.Clone(ctx, data, l, progress)
}

// FetchWAL lets a standby catch up from the backup repositories.
func (b *backups) FetchWAL(ctx context.Context, l pgcluster.Lineage, from pgcluster.LSN) (int, error) {
	return b.runner.FetchWAL(ctx, l, from)
}

// FetchNewerWAL lets a standby replay the archived WAL before a forced promotion.
func (b *backups) FetchNewerWAL(ctx context.Context, l pgcluster.Lineage, from pgcluster.LSN, copied func(upTo, end pgcluster.LSN) error) error {
	return b.runner.FetchNewerWAL(ctx, l, from, copied)
}
