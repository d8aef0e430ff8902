package agent

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/datadir"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// clone copies the data directory of the upstream (the node to stream from, o.Upstream) and starts the copy as a standby. The previous
// data is kept until the copy streams. WAL written during the copy comes through the slot that the standby will use, so none is missed.
func (j *joiner) clone(ctx context.Context, o pgcluster.Order) error {
	j.publisher.setStep("cloning " + string(o.Upstream))
	if err := j.checkVersion(ctx, o.Upstream); err != nil {
		return err
	}
	if path, err := j.completePreclone(ctx, o); err != nil {
		return err
	} else if path != "" {
		return j.startClone(ctx, o, path)
	}
	if err := j.postmaster.KillOrphans(ctx); err != nil {
		return err
	}
	if err := j.checkDiskSpace(ctx, wal.Clone, o); err != nil {
		return err
	}
	temp := j.data.SiblingPath("clone")
	if err := errors.Join(j.data.Remove(temp), j.data.Remove(j.data.TrashPath())); err != nil {
		return err
	}
	if err := j.data.ChownMountPoint(); err != nil {
		return fmt.Errorf("cannot give PostgreSQL's OS user ownership of the data directory's mount point: %w", err)
	}
	spaces, err := j.tablespacesOf(ctx, o.Upstream)
	if err == nil {
		err = j.fetchEnvironment(ctx, o.Upstream)
	}
	if err == nil {
		err = j.data.CreateCopyDirs(spaces)
	}
	if err != nil {
		return j.copyFailed(ctx, o, err)
	}
	if len(spaces) > 0 || !j.cloneFromBackup(ctx, o, temp) {
		if err := j.baseBackup(ctx, o, temp, spaces); err != nil {
			return err
		}
	}
	return j.startClone(ctx, o, temp)
}

// startClone makes the finished clone in temp the node's data directory, and starts the clone as a standby.
func (j *joiner) startClone(ctx context.Context, o pgcluster.Order, temp string) error {
	if err := j.conf.saveInitialSettings(ctx, temp); err != nil {
		return err
	}
	if err := j.installClone(ctx, o, temp); err != nil {
		return err
	}
	// The epochs (terms of a primary) that the node led or followed do not apply to the new copy.
	if _, err := j.state.save(func(s *savedState) { s.Led, s.Followed, s.Cloned = 0, 0, max(s.Cloned, o.Clone) }); err != nil {
		return err
	}
	j.server.refreshStopped(ctx, false, "")
	if err := j.startAttached(ctx, o); err != nil {
		return j.copyFailed(ctx, o, err)
	}
	return nil
}

// baseBackup copies the upstream's data directory into temp with pg_basebackup.
func (j *joiner) baseBackup(ctx context.Context, o pgcluster.Order, temp string, spaces []datadir.Tablespace) error {
	m, _ := j.members.member(o.Upstream) // checkOrder has verified the member
	j.publisher.setStep("cloning " + string(o.Upstream))
	j.evictFormerRelay(ctx, o)
	source := pgconf.Conninfo(j.userSettings.Node().ToolSource(m, "xpd-clone", ReplicationRole))
	args := []string{
		"-D", temp, "-d", source,
		"-X", "stream", "--slot=" + o.UpstreamSlot(), "--checkpoint=fast", "--no-password",
	}
	for _, t := range spaces {
		args = append(args, t.Mapping())
	}
	if err := j.tools.runTool(ctx, j.secrets.Replication, "pg_basebackup", args...); err != nil {
		// A partial copy is useless, and its disk space may be needed.
		return j.copyFailed(ctx, o, errors.Join(err, j.owner.RemoveAll(temp), j.data.DropCopies(spaces)))
	}
	return nil
}

// installClone moves the finished clone in temp into place as the data directory. It first saves the diverged WAL of the old data.
func (j *joiner) installClone(ctx context.Context, o pgcluster.Order, temp string) error {
	c, err := wal.ReadControl(ctx, j.owner, j.binDir(), temp)
	if err != nil {
		return err
	}
	if o.SystemID != "" && c.SystemID != o.SystemID {
		return fmt.Errorf("%w: %s has system identifier %s, but the cluster has %s", pgcluster.ErrWrongSystem, o.Upstream, c.SystemID, o.SystemID)
	}
	// Create standby.signal before the rename, so that the copy can never start as a primary.
	if err := j.owner.Replace(filepath.Join(temp, "standby.signal"), nil); err != nil {
		return fmt.Errorf("cannot create standby.signal in the clone: %w", err)
	}
	if j.data.IsConsistent() { // the old data exists, and no rewind was interrupted
		if err := j.storage.saveDiverged(ctx, o); err != nil {
			return j.copyFailed(ctx, o, err)
		}
	}
	if err := j.data.Install(temp, j.data.NewReplacedPath()); err != nil {
		return err
	}
	// Keep only the oldest replaced directory. The later ones are clones that never streamed.
	return j.data.RemoveOld(1)
}

// discardData deletes a standby's data to free disk space for a clone. It first checks that the upstream is available,
// and saves any diverged WAL, that is, WAL that only this node has.
func (j *joiner) discardData(ctx context.Context, o pgcluster.Order) error {
	if !j.data.Exists() {
		return nil
	}
	if err := j.checkUpstream(ctx, o); err != nil {
		return err
	}
	if err := j.server.stop(ctx, fastStopTimeout); err != nil {
		return err
	}
	if err := j.saveLostWrites(ctx, o); ctx.Err() != nil {
		return ctx.Err()
	} else if err != nil {
		j.log.ErrorContext(ctx, "discarding the data directory as requested, although its lost writes are not saved", "error", err)
	}
	j.publisher.setStep("deleting the existing data directory")
	if err := j.postmaster.KillOrphans(ctx); err != nil {
		return err
	}
	if !j.data.IsInconsistent() {
		if err := j.storage.saveDiverged(ctx, o); err != nil {
			return j.copyFailed(ctx, o, err)
		}
	}
	// Rename before deleting, so that a partly deleted directory is never mistaken for valid data.
	if err := j.data.MoveOut(j.data.NewReplacedPath()); err != nil {
		return err
	}
	if err := j.data.RemoveOld(0); err != nil {
		return err
	}
	j.server.refreshStopped(ctx, false, "")
	return nil
}
