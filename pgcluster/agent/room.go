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

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/datadir"
	"github.com/xpd-platform/xpd/pgcluster/internal/disk"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// Waits between copies that fail: each one costs the upstream a checkpoint and all of
// its data.
const (
	firstBackoff = 500 * time.Millisecond
	longBackoff  = 30 * time.Second
	dearBackoff  = 10 * time.Minute // once copies that were begun have failed so often that it is no accident
)

// backoff keeps something expensive from being tried again too soon. It belongs to
// the reconcile loop.
type backoff struct {
	what  string // another thing may be tried at once
	alike repeats
	wait  time.Duration
	until time.Time
	err   error // of the last try
}

// held returns the error of the last try while it is too early for the next.
func (b *backoff) held(what string) error {
	if b.what == what && time.Now().Before(b.until) {
		return b.err
	}
	return nil
}

// failed notes a failure, which it returns. Of what was dear, many that are alike are
// followed by longer waits.
func (b *backoff) failed(what string, err error, dear bool) error {
	b.alike = b.alike.and(what+err.Error(), time.Now())
	if dear && b.alike.times > fewRepeats {
		b.wait = min(4*b.wait, dearBackoff)
	} else {
		b.wait = min(2*b.wait, longBackoff)
	}
	if b.what != what || b.wait == 0 {
		b.wait = firstBackoff
	}
	b.what, b.err, b.until = what, err, time.Now().Add(b.wait)
	return err
}

// spare is what a rewind or clone must leave for a server to start with.
const spare = 64 << 20

// roomFor makes sure, before anything is stopped or changed, that what is about to
// come from the upstream fits on the disk.
func (j *joiner) roomFor(ctx context.Context, way wal.Way, o pgcluster.Order) error {
	what := copyOf(o)
	if err := j.copies.held(what); err != nil {
		return err
	}
	name := "a copy"
	if way == wal.Rewind {
		name = "a rewind"
	}
	needs, err := j.needs(ctx, way, o)
	if err != nil {
		return err
	}
	dir := j.data.Above()
	free, err := disk.Free(dir)
	if err != nil {
		return err
	}
	if free < needs[dir] {
		j.storage.freeReserve(ctx)
		if err := j.dropHalves(ctx); err != nil {
			return err
		}
	}
	for dir, need := range needs {
		if free, err = disk.Free(dir); err != nil {
			return err
		}
		if free < need {
			return j.copies.failed(what, fmt.Errorf("%s of %s needs %d MB in %s, %d MB are free: %s",
				name, o.Upstream, need>>20, dir, free>>20, j.roomAdvice()), false)
		}
	}
	return nil
}

// needs returns how many bytes must be free in which folders, one of each disk.
func (j *joiner) needs(ctx context.Context, way wal.Way, o pgcluster.Order) (map[string]uint64, error) {
	dir := j.data.Above()
	if way == wal.Rewind {
		// All of the upstream's WAL; of the data, next to nothing is new.
		need, err := j.sizeOf(ctx, o.Upstream, "SELECT coalesce(sum(size), 0)::int8 FROM pg_ls_waldir()")
		return map[string]uint64{dir: need + spare}, err
	}
	need, err := j.sizeOf(ctx, o.Upstream, sizeSQL)
	if err != nil {
		return nil, err
	}
	spaces, err := j.tablespacesOf(ctx, o.Upstream)
	if err != nil {
		return nil, err
	}
	needs := map[string]uint64{dir: need + spare}
	on := map[uint64]string{device(dir): dir}
	for _, t := range spaces {
		there := filepath.Dir(t.To)
		for !exists(there) {
			there = filepath.Dir(there)
		}
		dev := device(there)
		if on[dev] == "" {
			on[dev] = there
		}
		needs[dir] -= min(t.Bytes, needs[dir])
		needs[on[dev]] += t.Bytes
	}
	return needs, nil
}

// sizeOf has the upstream say how much there is.
func (j *joiner) sizeOf(ctx context.Context, upstream pgcluster.NodeID, sql string) (bytes uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*connectTimeout)
	defer cancel()
	conn, err := j.dialer.connectTo(ctx, upstream)
	if err != nil {
		return 0, err
	}
	defer closeConn(ctx, conn)
	if err := conn.QueryRow(ctx, sql).Scan(&bytes); err != nil {
		return 0, fmt.Errorf("ask %s for its size: %w", upstream, err)
	}
	return bytes, nil
}

// dropHalves deletes what nobody can use, and what may take the room of a copy for good:
// part of a copy, and data that a rewind left half done. Their own WAL was saved before
// the rewind began.
func (j *joiner) dropHalves(ctx context.Context) error {
	if err := j.data.Remove(j.data.Beside("clone")); err != nil {
		return err
	}
	if j.data.Exists() && j.data.Torn() {
		if err := j.postmaster.KillOrphans(ctx); err != nil { // half a rewind has no server
			return err
		}
		j.log.WarnContext(ctx, "deleting half a rewind to make room for a copy", "data", j.paths.data)
		// What is deleted in part must not pass for data once the marker is gone.
		if err := j.data.TakeAway(j.data.Half()); err != nil {
			return err
		}
	}
	return j.data.Remove(j.data.Half())
}

// roomAdvice says what to do about a full disk.
func (j *joiner) roomAdvice() string {
	advice := fmt.Sprintf("make room, it then goes on by itself; WAL that was set aside in %s may be moved away", j.paths.diverged)
	if j.data.Whole() {
		advice += "; the data that is there was not touched"
	}
	return advice
}

// copyFailed notes that a copy failed and says what to do.
func (j *joiner) copyFailed(ctx context.Context, o pgcluster.Order, err error) error {
	if ctx.Err() != nil {
		return err // another order
	}
	full := strings.Contains(err.Error(), "No space left on device") || errors.Is(err, unix.ENOSPC)
	if full {
		err = fmt.Errorf("%w: %s", err, j.roomAdvice())
	}
	return j.copies.failed(copyOf(o), err, !full) // with room it goes on by itself, soon
}

// copyOf names what is copied: if people ask for another copy, it is another.
func copyOf(o pgcluster.Order) string {
	return fmt.Sprintf("%s %d %d", o.Upstream, o.Stamp.Epoch, o.Clone)
}

// tablespacesOf returns the tablespaces that a copy of the upstream will have.
func (j *joiner) tablespacesOf(ctx context.Context, upstream pgcluster.NodeID) (all []datadir.Tablespace, err error) {
	err = j.dialer.askMember(ctx, upstream, func(ctx context.Context, conn *pgx.Conn) error {
		all, err = datadir.Tablespaces(ctx, conn)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("ask for tablespaces: %w", err)
	}
	j.data.PlaceCopies(all)
	return all, nil
}
