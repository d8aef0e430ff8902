package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"syscall"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Backups is the agent's interface to the cluster's backup repositories.
type Backups interface {
	// ArchiveCommand returns the archive_command for the server whose files are in dir (see [Site].Folder).
	ArchiveCommand(dir string) string
	// Keep archives the WAL file at path, and returns once the repositories have stored it.
	Keep(ctx context.Context, path string) error
	// Clone restores a backup into the directory data, for a standby whose primary has the timeline history l. It returns
	// errors.ErrUnsupported if the cluster has no backups.
	Clone(ctx context.Context, data string, l pgcluster.Lineage, progress func(step string)) error
}

// Site tells the backup code where the node's PostgreSQL server is and how to connect to it.
type Site struct {
	Folder  string // the node's pg directory, which holds PostgreSQL's configuration, log and socket
	Data    string // PGDATA
	Sockets string // the directory of the server's Unix socket
	Port    int
	BinDir  func() string // BinDir and Version change with a major upgrade
	Version func() pgcluster.Version
	User    *syscall.Credential      // the OS user that runs PostgreSQL; nil for the current user
	Beside  func(name string) string // returns a path for a temporary data directory on the filesystem of Data
	Connect func(ctx context.Context, node pgcluster.NodeID, database string) (*pgx.Conn, error)
	Report  func() pgcluster.Report
}

// Site returns the location of the node's PostgreSQL server.
func (a *Agent) Site() Site {
	return Site{
		Folder: a.paths.pg, Data: a.paths.data, Sockets: a.paths.run, Port: a.dialer.port, BinDir: a.binaries.dir, Version: a.dialer.version,
		User: a.owner.Credential, Beside: a.joiner.data.SiblingPath, Report: a.Report,
		Connect: func(ctx context.Context, node pgcluster.NodeID, database string) (*pgx.Conn, error) {
			if node != a.self {
				return a.dialer.connectTo(ctx, node)
			}
			return a.dialer.connector("")(ctx, database)
		},
	}
}

// archiveSettings returns the operator's chosen settings plus the settings that backups need. The parameter command is the
// archive_command, and open is true on a primary that accepts client writes. Only such a primary archives, because
// a failed promotion and a later promotion can get the same timeline number, and their WAL files would collide in the archive.
func archiveSettings(chosen map[string]string, a pgcluster.Archiving, command string, open bool) map[string]string {
	merged := map[string]string{}
	switch a {
	case pgcluster.ArchivingOn:
		merged["archive_timeout"] = "1min"
	case pgcluster.ArchivingEnded:
		merged["archive_command"] = "true" // until the next restart, PostgreSQL would retain WAL if there were no command
	default:
		return chosen
	}
	maps.Copy(merged, chosen)
	if a == pgcluster.ArchivingOn {
		merged["archive_mode"], merged["archive_library"], merged["archive_command"] = "on", "", ""
		if open {
			merged["archive_command"] = command
		}
	}
	return merged
}

// cloneFromBackup restores a new node's first data directory from a backup into temp, which spares the primary, and reports
// whether it succeeded. It tries only once: a restored copy that cannot catch up is replaced by a clone of the primary.
func (j *joiner) cloneFromBackup(ctx context.Context, o pgcluster.Order, temp string) bool {
	if j.backups == nil || j.triedBackup || j.data.Exists() || o.Clone != 0 || cascades(o) {
		return false
	}
	err := j.backups.Clone(ctx, temp, o.Lineage, j.publisher.setStep)
	j.triedBackup = ctx.Err() == nil && !errors.Is(err, errors.ErrUnsupported)
	if err == nil {
		j.log.InfoContext(ctx, "restored the data from a backup")
		return true
	}
	if j.triedBackup {
		j.log.WarnContext(ctx, "cannot restore the data from a backup, cloning the primary instead", "error", err)
	}
	_ = j.owner.RemoveAll(temp) // if removal fails, the next clone reports the error
	return false
}

// installRestored replaces the data directory with the copy that the restore job with the ID o.Clone created.
func (j *joiner) installRestored(ctx context.Context, o pgcluster.Order) error {
	j.publisher.setStep("installing the restored data directory")
	if err := j.server.stop(ctx, fastStopTimeout); err != nil {
		return err
	}
	if err := errors.Join(j.postmaster.KillOrphans(ctx), j.slotManager.forgetCopies()); err != nil {
		return err
	}
	if restored := j.data.SiblingPath(pgcluster.RestoredCopy(o.Clone)); exists(restored) && !j.data.IsInconsistent() {
		if err := j.data.Install(restored, j.data.NewReplacedPath()); err != nil {
			return err
		}
	}
	j.server.refreshStopped(ctx, false, "")
	d, err := j.storage.inspect(ctx)
	if err != nil {
		return err
	}
	if d.role != pgcluster.RolePrimary || d.lineage.Current() != o.Lineage.Current() {
		return fmt.Errorf("the restored data directory for timeline %d no longer exists: start the restore again", o.Lineage.Current())
	}
	return j.data.RemoveOld(0)
}
