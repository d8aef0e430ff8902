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

// rewind makes a data directory that went its own way a beginning of the
// upstream's, after saving the WAL that this drops. If that cannot be done, it
// clones.
//
// While pg_rewind works, the data directory is neither what it was nor what it will
// be, and pg_rewind cannot go on with what it has begun; the marker says so.
func (j *joiner) rewind(ctx context.Context, o pgcluster.Order) error {
	j.publisher.step("rewinding to " + string(o.Upstream))
	if err := j.postmaster.KillOrphans(ctx); err != nil {
		return err
	}
	if err := j.postmaster.RemoveLocks(); err != nil { // pg_rewind lets PostgreSQL recover first
		return fmt.Errorf("begin rewind: %w", err)
	}
	standby := exists(j.paths.standbySignal())
	// pg_rewind believes the control file, which names the new timeline only after
	// a checkpoint.
	if err := j.checkpointOn(ctx, o.Upstream); err != nil {
		return err
	}
	if err := j.storage.saveDiverged(ctx, o); err != nil {
		return j.copyFailed(ctx, o, err)
	}
	if err := j.data.Tear(); err != nil {
		return fmt.Errorf("begin rewind: %w", err)
	}
	j.storage.reportDamage()
	if err := j.conf.write(); err != nil {
		return err
	}
	m, _ := j.roster.member(o.Upstream) // checkOrder made sure
	source := j.choices.Node().ToolSource(m, "xpd-rewind", AdminRole)
	source["dbname"] = j.dialer.maintenanceDB() // where the checkpoint was
	err := j.tools.runTool(ctx, j.secrets.Admin, "pg_rewind", "--target-pgdata="+j.paths.data,
		"--source-server="+pgconf.Conninfo(source), "--config-file="+j.paths.conf.Config())
	if ctx.Err() != nil {
		return err
	}
	if err != nil && untouched(err) {
		return errors.Join(err, j.data.Mend())
	}
	if err != nil {
		j.log.WarnContext(ctx, "rewind failed, cloning instead", "error", err)
		return j.clone(ctx, o)
	}
	if err := j.awaitEpoch(ctx, o); err != nil {
		return err // the marker stays: what was copied is good for nothing
	}
	if standby {
		if err := j.wal.DropTorn(o.Lineage); err != nil {
			return err
		}
	}
	if err := j.data.MarkStandby(); err != nil {
		return err
	}
	if err := j.data.Mend(); err != nil {
		return err
	}
	j.server.refreshStopped(ctx, false, "")
	return j.startAttached(ctx, o)
}

// errPassed is the end of the epoch that was read in.
var errPassed = errors.New("not the primary of its epoch any more")

// awaitEpoch is checkEpoch, repeated while the upstream does not say: a rewind that is
// complete is not thrown away because one connection fails.
func (j *joiner) awaitEpoch(ctx context.Context, o pgcluster.Order) error {
	for {
		err := j.checkEpoch(ctx, o)
		if err == nil || errors.Is(err, errPassed) {
			return err
		}
		j.publisher.step("rewound, waiting to hear that this is still the primary's epoch: " + err.Error())
		select {
		case <-ctx.Done():
			return err
		case <-time.After(retryInterval):
		}
	}
}

// checkEpoch makes sure that all that was read from the upstream so far was written
// in the order's epoch, or before. Its primary may have lost the role and have got it
// back in a later epoch, which need never open: the timeline of that one may have the
// number of another. Only an epoch's own primary has its slots.
func (j *joiner) checkEpoch(ctx context.Context, o pgcluster.Order) error {
	ctx, cancel := context.WithTimeout(ctx, 2*connectTimeout)
	defer cancel()
	conn, err := j.dialer.connectTo(ctx, o.Upstream)
	if err != nil {
		return err
	}
	defer closeConn(ctx, conn)
	var has, recovering bool
	err = conn.QueryRow(ctx, "SELECT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $1), pg_is_in_recovery()",
		pgcluster.SlotName(o.Stamp.Epoch, j.self)).Scan(&has, &recovering)
	if err != nil {
		return fmt.Errorf("look at the slots of %s: %w", o.Upstream, err)
	}
	if !has || recovering {
		return fmt.Errorf("%s, epoch %d: %w", o.Upstream, o.Stamp.Epoch, errPassed)
	}
	return nil
}

// untouched reports whether pg_rewind failed before it changed anything: libpq begins
// a message in these ways only if it could not connect, which is the first thing to do.
func untouched(err error) bool {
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
