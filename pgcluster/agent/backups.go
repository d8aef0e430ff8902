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

// Backups is what the agent asks of the cluster's repositories.
type Backups interface {
	// ArchiveCommand is that of a PostgreSQL with this folder.
	ArchiveCommand(folder string) string
	// Keep returns once they have a file of WAL.
	Keep(ctx context.Context, path string) error
	// Clone makes data a standby's of that lineage. It returns errors.ErrUnsupported if there are none.
	Clone(ctx context.Context, data string, l pgcluster.Lineage, progress func(step string)) error
}

// Site is where the node's PostgreSQL is, for who backs it up.
type Site struct {
	Folder  string
	Data    string
	Sockets string
	Port    int
	BinDir  func() string // an upgrade changes both
	Version func() pgcluster.Version
	User    *syscall.Credential
	Beside  func(name string) string
	Connect func(ctx context.Context, node pgcluster.NodeID, database string) (*pgx.Conn, error)
	Report  func() pgcluster.Report
}

// Site returns it.
func (a *Agent) Site() Site {
	return Site{
		Folder: a.paths.pg, Data: a.paths.data, Sockets: a.paths.run, Port: a.dialer.port, BinDir: a.programs.dir, Version: a.dialer.version,
		User: a.owner.Credential, Beside: a.joiner.data.Beside, Report: a.Report,
		Connect: func(ctx context.Context, node pgcluster.NodeID, database string) (*pgx.Conn, error) {
			if node != a.self {
				return a.dialer.connectTo(ctx, node)
			}
			return a.dialer.in("")(ctx, database)
		},
	}
}

// archiveSettings returns those that people chose, with what the cluster's backups need. Only an open
// primary archives: two promotions that fail may give their timelines the same number.
func archiveSettings(chosen map[string]string, a pgcluster.Archiving, command string, open bool) map[string]string {
	all := map[string]string{}
	switch a {
	case pgcluster.ArchivingOn:
		all["archive_timeout"] = "1min"
	case pgcluster.ArchivingEnded:
		all["archive_command"] = "true" // until the next start WAL waits for one
	default:
		return chosen
	}
	maps.Copy(all, chosen)
	if a == pgcluster.ArchivingOn {
		all["archive_mode"], all["archive_library"], all["archive_command"] = "on", "", ""
		if open {
			all["archive_command"] = command
		}
	}
	return all
}

// fromBackup makes a new node's first copy without the primary, and reports whether it did. It is
// tried once: a copy that cannot catch up is replaced by one of the primary.
func (j *joiner) fromBackup(ctx context.Context, o pgcluster.Order, temp string) bool {
	if j.backups == nil || j.triedBackup || j.data.Exists() || o.Clone != 0 {
		return false
	}
	err := j.backups.Clone(ctx, temp, o.Lineage, j.publisher.step)
	j.triedBackup = ctx.Err() == nil && !errors.Is(err, errors.ErrUnsupported)
	if err == nil {
		j.log.InfoContext(ctx, "restored the data from a backup")
		return true
	}
	if j.triedBackup {
		j.log.WarnContext(ctx, "no copy from a backup, taking one of the primary", "error", err)
	}
	_ = j.owner.RemoveAll(temp) // or the next copy fails, and says why
	return false
}

// takeRestored puts the copy that a restore has made in the place of the data.
func (j *joiner) takeRestored(ctx context.Context, o pgcluster.Order) error {
	j.publisher.step("taking the restored data")
	if err := j.server.stop(ctx, fastStop); err != nil {
		return err
	}
	if err := errors.Join(j.postmaster.KillOrphans(ctx), j.slotKeeper.forgetCopies()); err != nil {
		return err
	}
	if restored := j.data.Beside(pgcluster.RestoredCopy(o.Clone)); exists(restored) && !j.data.Torn() {
		if err := j.data.Install(restored, j.data.Old()); err != nil {
			return err
		}
	}
	j.server.refreshStopped(ctx, false, "")
	d, err := j.storage.inspect(ctx)
	if err != nil {
		return err
	}
	if d.role != pgcluster.RolePrimary || d.lineage.Current() != o.Lineage.Current() {
		return fmt.Errorf("the restored data of timeline %d are gone: begin anew by xpd restore", o.Lineage.Current())
	}
	return j.data.RemoveOld(0)
}
