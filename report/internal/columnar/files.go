package columnar

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/internal/poll"
)

func (o Options) file() string          { return filepath.Join(o.Dir, "copy.duckdb") }
func (o Options) rewrittenFile() string { return filepath.Join(o.Dir, "rewritten.duckdb") }

// walFiles returns the names of a database file's WAL, and of the files that replace the WAL during a checkpoint and a recovery.
func walFiles(file string) []string {
	return []string{file + ".wal", file + ".wal.checkpoint", file + ".wal.recovery"}
}

func removeWAL(file string) (err error) {
	for _, name := range walFiles(file) {
		err = errors.Join(err, os.RemoveAll(name))
	}
	return err
}

// copyBytes returns the size of the copy, including DuckDB's WAL.
func (o Options) copyBytes() (size int64) {
	for _, name := range append(walFiles(o.file()), o.file()) {
		if info, err := os.Stat(name); err == nil {
			size += info.Size()
		}
	}
	return size
}

// prepareDir creates the directory, and deletes the temporary files of an earlier process.
func (o Options) prepareDir() error {
	return errors.Join(os.MkdirAll(o.Dir, 0o700), os.RemoveAll(o.file()+".tmp"), os.RemoveAll(o.rewrittenFile()), removeWAL(o.rewrittenFile()))
}

// deleteFiles deletes the copy. It keeps the directory, which can be a mount point or a link to another disk.
func (o Options) deleteFiles() error {
	return errors.Join(removeWAL(o.file()), os.RemoveAll(o.file()), o.prepareDir())
}

// errNoSpace means that the copy must be deleted, so that PostgreSQL does not run out of disk space.
var errNoSpace = errors.New("the columnar copy does not fit")

// checkSpace returns the space that the copy may take, which is half of the budget. The other half is for large queries and rewrites.
func (o Options) checkSpace() (limit int64, err error) {
	var disk unix.Statfs_t
	if err := unix.Statfs(o.Dir, &disk); err != nil {
		return 0, fmt.Errorf("cannot read the free space of %s: %w", o.Dir, err)
	}
	total, free := int64(disk.Blocks)*disk.Bsize, int64(disk.Bavail)*disk.Bsize //nolint:gosec // Block counts are far below 2^63.
	budget := o.DiskBytes
	if budget == 0 {
		budget = total / 5
	}
	switch {
	case free < min(total/10, 4<<30):
		return 0, fmt.Errorf("%w: the disk of %s has only %d MB free", errNoSpace, o.Dir, free>>20)
	case o.copyBytes() > budget/2:
		return 0, fmt.Errorf("%w: it needs more than half of the engine's disk budget of %d MB (--report-engine-disk-mb)", errNoSpace, budget>>20)
	}
	return budget / 2, nil
}

// rewriteInterval is the time between two complete writes of the copy. It grows with the size, as the duration of a write does.
func (o Options) rewriteInterval() time.Duration {
	return min(max(time.Duration(o.copyBytes()>>20)*10*time.Second, time.Minute), 24*time.Hour)
}

// isRewriteDue reports whether the deleted rows should now leave the file.
func (o Options) isRewriteDue(p position) bool {
	return !p.DeletedAt.IsZero() && time.Since(p.DeletedAt).Abs() >= cmp.Or(o.RewriteDelay, o.rewriteInterval())
}

// errRewritten means that the engine must be started again, on the new file.
var errRewritten = errors.New("the columnar copy was rewritten")

// rewrite writes the copy to a new file, and returns errRewritten when no report uses the old file. DuckDB only marks deleted rows
// and does not overwrite free blocks, so nothing else removes the data of an erased user from the disk.
func (f *follower) rewrite(ctx context.Context) error {
	unlock, err := f.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	f.status.setBehind(stageRewriting, 0)
	s, p, err := f.begin(ctx)
	if err != nil {
		return err
	}
	defer s.Close()
	p.DeletedAt = time.Time{}
	err = s.Exec(ctx, `COMMIT; ATTACH `+engine.Quote(f.rewrittenFile())+` AS rewritten; COPY FROM DATABASE "copy" TO rewritten;`+
		p.saveSQL("rewritten.copy_position")+`CHECKPOINT rewritten; DETACH rewritten`)
	if err != nil { // A rebuild also removes the rows.
		return fmt.Errorf("%w: cannot remove deleted rows from the file: %w", errObsolete, err)
	}
	if err := poll.Until(ctx, 20*time.Millisecond, func(context.Context) (bool, error) { return f.readers.Load() == 0, nil }); err != nil {
		return err
	}
	f.fail(errRewritten)
	f.process.Stop() // No step may follow on the old file.
	return errRewritten
}

// adoptRewrittenFile replaces the copy. After a crash in between, the old file lacks its latest steps and is rebuilt.
func (o Options) adoptRewrittenFile() error {
	if err := removeWAL(o.file()); err != nil {
		return err
	}
	return os.Rename(o.rewrittenFile(), o.file())
}
