package agent

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
)

// rewind saves the diverged WAL, which only this node has, and runs pg_rewind so that the data directory can follow the
// upstream. If the rewind fails, it clones instead.
//
// The data directory is inconsistent while pg_rewind runs, and an interrupted rewind cannot be resumed. A marker file
// records that state.
func (j *joiner) rewind(ctx context.Context, o pgcluster.Order) error {
	j.publisher.setStep("rewinding to " + string(o.Upstream))
	if err := j.postmaster.KillOrphans(ctx); err != nil {
		return err
	}
	if err := j.postmaster.RemoveLocks(); err != nil { // pg_rewind first runs crash recovery
		return fmt.Errorf("prepare for pg_rewind: %w", err)
	}
	standby := exists(j.paths.standbySignal())
	if err := j.prepareRewindSource(ctx, o); err != nil {
		return err
	}
	if err := j.storage.saveDiverged(ctx, o); err != nil {
		return j.copyFailed(ctx, o, err)
	}
	if err := j.data.MarkInconsistent(); err != nil { // creates the marker file
		return fmt.Errorf("prepare for pg_rewind: %w", err)
	}
	j.storage.reportDamage()
	if err := j.conf.write(); err != nil {
		return err
	}
	m, _ := j.members.member(o.Upstream) // checkOrder has verified the member
	source := j.userSettings.Node().ToolSource(m, "xpd-rewind", AdminRole)
	source["dbname"] = j.dialer.maintenanceDB() // the database that accepted the checkpoint's connection
	err := j.tools.runTool(ctx, j.secrets.Admin, "pg_rewind", "--target-pgdata="+j.paths.data,
		"--source-server="+pgconf.Conninfo(source), "--config-file="+j.paths.conf.Config())
	if ctx.Err() != nil {
		return err
	}
	if err != nil && isRewindConnectError(err) {
		return errors.Join(err, j.data.MarkConsistent()) // the data is unchanged, so remove the marker file
	}
	if err != nil {
		j.log.WarnContext(ctx, "rewind failed, cloning instead", "error", err)
		return j.clone(ctx, o)
	}
	if err := j.awaitEpoch(ctx, o); err != nil {
		return err // the marker stays, because the copied data is unusable
	}
	if standby { // a standby may have the start of a WAL record that the upstream never completed
		if err := j.wal.DropTorn(o.Lineage); err != nil {
			return err
		}
	}
	if err := j.data.MarkStandby(); err != nil {
		return err
	}
	if err := j.data.MarkConsistent(); err != nil {
		return err
	}
	j.server.refreshStopped(ctx, false, "")
	if at, isMissing := j.wal.FindMissingSwitch(o.Lineage); isMissing {
		_ = j.fetchArchivedWAL(ctx, o, at) // Without that WAL, startAttached clones the node.
	}
	return j.startAttached(ctx, o)
}

// errEpochEnded means that the upstream is no longer the primary of the order's epoch. An epoch is one term of a node as
// primary.
var errEpochEnded = errors.New("the node is no longer the primary of that epoch")

// awaitEpoch retries checkEpoch until the upstream gives a definite result, so that one failed connection does not
// waste a completed rewind.
func (j *joiner) awaitEpoch(ctx context.Context, o pgcluster.Order) error {
	for {
		err := j.checkEpoch(ctx, o)
		if err == nil || errors.Is(err, errEpochEnded) {
			return err
		}
		j.publisher.setStep("verifying after the rewind that the upstream is still the primary of the same epoch: " + err.Error())
		select {
		case <-ctx.Done():
			return err
		case <-time.After(retryInterval):
		}
	}
}

// checkEpoch verifies that everything read from the upstream so far was written in the order's epoch or earlier. The
// upstream may have lost the primary role and regained it in a later epoch. That epoch may never accept client writes,
// and its timeline number may collide with another. The check relies on the fact that only an epoch's primary has that
// epoch's slots.
func (j *joiner) checkEpoch(ctx context.Context, o pgcluster.Order) error {
	ctx, cancel := context.WithTimeout(ctx, 2*connectTimeout)
	defer cancel()
	conn, err := j.dialer.connectTo(ctx, o.Upstream)
	if err != nil {
		return err
	}
	defer closeConn(ctx, conn)
	var hasSlot, recovering bool
	err = conn.QueryRow(ctx, "SELECT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $1), pg_is_in_recovery()",
		o.UpstreamSlot()).Scan(&hasSlot, &recovering)
	if err != nil {
		return fmt.Errorf("query the replication slots of %s: %w", o.Upstream, err)
	}
	if !hasSlot || recovering != cascades(o) {
		return fmt.Errorf("cannot rewind from %s in epoch %d: %w", o.Upstream, o.Stamp.Epoch, errEpochEnded)
	}
	return nil
}

// isRewindConnectError reports whether pg_rewind failed to connect, which happens before it modifies any data. libpq
// uses these message prefixes only for connection failures.
func isRewindConnectError(err error) bool {
	text := err.Error()
	return strings.Contains(text, "error: connection to server ") || strings.Contains(text, "error: could not translate host name ")
}

func (j *joiner) checkpointOn(ctx context.Context, id pgcluster.NodeID) error {
	conn, err := j.dialer.connectTo(ctx, id)
	if err != nil {
		return err
	}
	defer closeConn(ctx, conn)
	if _, err := conn.Exec(ctx, "CHECKPOINT"); err != nil {
		return fmt.Errorf("checkpoint on %s: %w", id, err)
	}
	return nil
}
