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

// clone copies the upstream's data directory and starts it. What was there before
// is moved aside until the copy streams. The WAL that is written meanwhile comes
// through the slot that the copy will stream through, so that none of it is missing.
func (j *joiner) clone(ctx context.Context, o pgcluster.Order) error {
	j.publisher.step("cloning " + string(o.Upstream))
	if err := j.checkVersion(ctx, o.Upstream); err != nil {
		return err
	}
	if err := j.postmaster.KillOrphans(ctx); err != nil {
		return err
	}
	if err := j.roomFor(ctx, wal.Clone, o); err != nil {
		return err
	}
	temp := j.data.Beside("clone")
	if err := errors.Join(j.data.Remove(temp), j.data.Remove(j.data.Half())); err != nil {
		return err
	}
	if err := j.data.OwnMount(); err != nil {
		return fmt.Errorf("use the disk of the data: %w", err)
	}
	spaces, err := j.tablespacesOf(ctx, o.Upstream)
	if err == nil {
		err = j.fetchEnvironment(ctx, o.Upstream)
	}
	if err == nil {
		err = j.data.MakeCopies(spaces)
	}
	if err != nil {
		return j.copyFailed(ctx, o, err)
	}
	if len(spaces) > 0 || !j.fromBackup(ctx, o, temp) {
		if err := j.baseBackup(ctx, o, temp, spaces); err != nil {
			return err
		}
	}
	if err := j.conf.keepInitial(ctx, temp); err != nil {
		return err
	}
	if err := j.install(ctx, o, temp); err != nil {
		return err
	}
	// The copy was never a primary here.
	if _, err := j.state.save(func(s *saved) { s.Led, s.Followed, s.Cloned = 0, 0, max(s.Cloned, o.Clone) }); err != nil {
		return err
	}
	j.server.refreshStopped(ctx, false, "")
	if err := j.startAttached(ctx, o); err != nil {
		return j.copyFailed(ctx, o, err)
	}
	return nil
}

func (j *joiner) baseBackup(ctx context.Context, o pgcluster.Order, temp string, spaces []datadir.Tablespace) error {
	m, _ := j.roster.member(o.Upstream) // checkOrder made sure
	j.publisher.step("cloning " + string(o.Upstream))
	source := pgconf.Conninfo(j.choices.Node().ToolSource(m, "xpd-clone", ReplicationRole))
	args := []string{
		"-D", temp, "-d", source,
		"-X", "stream", "--slot=" + pgcluster.SlotName(o.Stamp.Epoch, j.self), "--checkpoint=fast", "--no-password",
	}
	for _, t := range spaces {
		args = append(args, t.Mapping())
	}
	if err := j.tools.runTool(ctx, j.secrets.Replication, "pg_basebackup", args...); err != nil {
		// A part of a copy is worth nothing, and its room may be needed.
		return j.copyFailed(ctx, o, errors.Join(err, j.owner.RemoveAll(temp), j.data.DropCopies(spaces)))
	}
	return nil
}

// install puts a finished clone where the data directory is.
func (j *joiner) install(ctx context.Context, o pgcluster.Order, temp string) error {
	c, err := wal.ReadControl(ctx, j.owner, j.binDir(), temp)
	if err != nil {
		return err
	}
	if o.SystemID != "" && c.SystemID != o.SystemID {
		return fmt.Errorf("%w: %s has system id %s, ordered %s", pgcluster.ErrWrongSystem, o.Upstream, c.SystemID, o.SystemID)
	}
	// Before the rename, so that no moment sees a copy that would start as a primary.
	if err := j.owner.Replace(filepath.Join(temp, "standby.signal"), nil); err != nil {
		return fmt.Errorf("mark as standby: %w", err)
	}
	if j.data.Whole() {
		if err := j.storage.saveDiverged(ctx, o); err != nil {
			return j.copyFailed(ctx, o, err)
		}
	}
	if err := j.data.Install(temp, j.data.Old()); err != nil {
		return err
	}
	// What comes after the oldest are copies that never streamed.
	return j.data.RemoveOld(1)
}

// discard deletes the data of a standby that is to be cloned, to make room. WAL that only
// this node has is saved before, as ever; and the upstream must be there.
func (j *joiner) discard(ctx context.Context, o pgcluster.Order) error {
	if !j.data.Exists() {
		return nil
	}
	if err := j.checkUpstream(ctx, o); err != nil {
		return err
	}
	if err := j.server.stop(ctx, fastStop); err != nil {
		return err
	}
	j.publisher.step("deleting the data that is there")
	if err := j.postmaster.KillOrphans(ctx); err != nil {
		return err
	}
	if !j.data.Torn() {
		if err := j.storage.saveDiverged(ctx, o); err != nil {
			return j.copyFailed(ctx, o, err)
		}
	}
	// Half a data directory must not pass for a whole one.
	if err := j.data.TakeAway(j.data.Old()); err != nil {
		return err
	}
	if err := j.data.RemoveOld(0); err != nil {
		return err
	}
	j.server.refreshStopped(ctx, false, "")
	return nil
}
