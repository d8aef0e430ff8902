package agent

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/internal/backoff"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/datadir"
	"github.com/xpd-platform/xpd/pgcluster/internal/disk"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// The delays after a failed clone or rewind. Each clone costs the upstream a checkpoint and a full read of its data.
const (
	firstBackoff     = 500 * time.Millisecond
	longBackoff      = 30 * time.Second
	expensiveBackoff = 10 * time.Minute // the limit once copies have repeatedly failed after they started
)

// copyBackoff delays the retry of a failed clone or rewind. Only the reconcile loop uses it.
type copyBackoff struct {
	key    string // identifies the copy; a different copy may be tried immediately
	streak failureStreak
	wait   time.Duration // the delay after the last failure
	until  time.Time     // the earliest time for the next attempt
	err    error         // the error of the last attempt
}

// check returns the error of the last attempt if it is too early to retry the copy identified by key.
func (b *copyBackoff) check(key string) error {
	if b.key == key && time.Now().Before(b.until) {
		return b.err
	}
	return nil
}

// recordFailure records a failure and returns err. The parameter expensive is true if the attempt may have put load on
// the upstream. Repeated similar failures of such an attempt lead to longer delays.
func (b *copyBackoff) recordFailure(key string, err error, expensive bool) error {
	b.streak = b.streak.add(key+err.Error(), time.Now())
	switch {
	case b.key != key:
		b.wait = firstBackoff
	case expensive && b.streak.count > maxTransientFailures:
		b.wait = backoff.Next(2*b.wait, firstBackoff, expensiveBackoff) // The wait grows fourfold.
	default:
		b.wait = backoff.Next(b.wait, firstBackoff, longBackoff)
	}
	b.key, b.err, b.until = key, err, time.Now().Add(b.wait)
	return err
}

// headroomBytes is the free space that must remain after a rewind or clone, so that the server can start.
const headroomBytes = 64 << 20

// checkDiskSpace verifies that the data to copy from the upstream fits on the disks. The method is wal.Rewind or
// wal.Clone. The check runs before the server is stopped or its data is changed. If space is short, it first deletes the
// reserve file and unusable partial data. While copyBackoff delays a retry, it returns the error of the last attempt.
func (j *joiner) checkDiskSpace(ctx context.Context, method wal.RejoinMethod, o pgcluster.Order) error {
	key := copyKey(o)
	if err := j.copyBackoff.check(key); err != nil {
		return err
	}
	name := "a clone"
	if method == wal.Rewind {
		name = "a rewind"
	}
	needs, err := j.requiredSpace(ctx, method, o)
	if err != nil {
		return err
	}
	dir := j.data.StagingParent()
	free, err := disk.Free(dir)
	if err != nil {
		return err
	}
	if free < needs[dir] {
		j.storage.freeReserve(ctx)
		if err := j.removePartialData(ctx); err != nil {
			return err
		}
	}
	for dir, need := range needs {
		if free, err = disk.Free(dir); err != nil {
			return err
		}
		if free < need {
			return j.copyBackoff.recordFailure(key, fmt.Errorf("%s from %s needs %d MB in %s, but only %d MB are free: %s",
				name, o.Upstream, need>>20, dir, free>>20, j.diskFullAdvice()), false)
		}
	}
	return nil
}

// requiredSpace returns the required free bytes by directory, with one directory per filesystem.
func (j *joiner) requiredSpace(ctx context.Context, method wal.RejoinMethod, o pgcluster.Order) (map[string]uint64, error) {
	dir := j.data.StagingParent()
	if method == wal.Rewind {
		// A rewind copies all of the upstream's WAL, but adds hardly any data.
		need, err := j.querySize(ctx, o.Upstream, "SELECT coalesce(sum(size), 0)::int8 FROM pg_ls_waldir()")
		return map[string]uint64{dir: need + headroomBytes}, err
	}
	need, err := j.querySize(ctx, o.Upstream, sizeSQL)
	if err != nil {
		return nil, err
	}
	spaces, err := j.tablespacesOf(ctx, o.Upstream)
	if err != nil {
		return nil, err
	}
	needs := map[string]uint64{dir: need + headroomBytes}
	dirByDevice := map[uint64]string{deviceOf(dir): dir}
	for _, t := range spaces {
		existingDir := filepath.Dir(t.To)
		for !exists(existingDir) {
			existingDir = filepath.Dir(existingDir)
		}
		dev := deviceOf(existingDir)
		if dirByDevice[dev] == "" {
			dirByDevice[dev] = existingDir
		}
		needs[dir] -= min(t.Bytes, needs[dir])
		needs[dirByDevice[dev]] += t.Bytes
	}
	return needs, nil
}

// querySize runs a query on the upstream that returns a size in bytes.
func (j *joiner) querySize(ctx context.Context, upstream pgcluster.NodeID, sql string) (bytes uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*connectTimeout)
	defer cancel()
	conn, err := j.dialer.connectTo(ctx, upstream)
	if err != nil {
		return 0, err
	}
	defer closeConn(ctx, conn)
	if err := conn.QueryRow(ctx, sql).Scan(&bytes); err != nil {
		return 0, fmt.Errorf("query the size of the data to copy from %s: %w", upstream, err)
	}
	return bytes, nil
}

// removePartialData deletes unusable data that could permanently take the space of a clone: a partial clone, and the
// result of an interrupted rewind. The diverged WAL, which only this node has, was saved before the rewind began.
func (j *joiner) removePartialData(ctx context.Context) error {
	if err := j.data.Remove(j.data.SiblingPath("clone")); err != nil {
		return err
	}
	if j.data.Exists() && j.data.IsInconsistent() {
		if err := j.postmaster.KillOrphans(ctx); err != nil { // no server can be running on partly rewound data
			return err
		}
		j.log.WarnContext(ctx, "deleting the partly rewound data directory to free disk space for a clone", "data", j.paths.data)
		// Rename before deleting, so that a partly deleted directory is not mistaken for valid data once the marker file
		// of the rewind is gone.
		if err := j.data.MoveOut(j.data.TrashPath()); err != nil {
			return err
		}
	}
	return j.data.Remove(j.data.TrashPath())
}

// diskFullAdvice returns the advice for an error about a full disk. The function explain.Remedy recognizes the error by
// the words "make room".
func (j *joiner) diskFullAdvice() string {
	advice := fmt.Sprintf("make room on the disk, and xpd will retry automatically; you may move the diverged WAL in %s to another disk", j.paths.diverged)
	if j.data.IsConsistent() {
		advice += "; the existing data directory was not modified"
	}
	return advice
}

// copyFailed records a failed clone or rewind for the backoff. It returns err, with advice added if the disk is full.
func (j *joiner) copyFailed(ctx context.Context, o pgcluster.Order, err error) error {
	if ctx.Err() != nil {
		return err // interrupted by a new order
	}
	full := strings.Contains(err.Error(), "No space left on device") || errors.Is(err, unix.ENOSPC)
	if full {
		err = fmt.Errorf("%w: %s", err, j.diskFullAdvice())
	}
	return j.copyBackoff.recordFailure(copyKey(o), err, !full) // keep the delay short for a full disk, so that the copy resumes soon after space is freed
}

// copyKey identifies the copy that an order needs. A new clone request by an operator has a new key.
func copyKey(o pgcluster.Order) string {
	return fmt.Sprintf("%s %d %d", o.Upstream, o.Stamp.Epoch, o.Clone)
}

// tablespacesOf returns the tablespaces that a copy of the upstream will have.
func (j *joiner) tablespacesOf(ctx context.Context, upstream pgcluster.NodeID) (spaces []datadir.Tablespace, err error) {
	err = j.dialer.withMember(ctx, upstream, func(ctx context.Context, conn *pgx.Conn) error {
		spaces, err = datadir.Tablespaces(ctx, conn)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the upstream's tablespaces: %w", err)
	}
	j.data.AssignCopyPaths(spaces)
	return spaces, nil
}
