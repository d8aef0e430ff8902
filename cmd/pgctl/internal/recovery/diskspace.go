package recovery

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// A restore shares the primary's disks. If it took one of them below Disk.MinFree, xpd would make all databases read-only
// or move the primary, so the restore fails first.

// ErrNoSpace means that a restore would leave the primary too little disk space.
var ErrNoSpace = errors.New("not enough disk space")

const (
	diskInterval = 50 * time.Millisecond
	spaceAdvice  = "free some space, or put the temporary copy on another disk with --work-dir"
)

// measureDisk returns the size and the free space of the file system that contains dir.
func measureDisk(dir string) (pgcluster.Disk, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return pgcluster.Disk{}, fmt.Errorf("measure the free disk space in %s: %w", dir, err)
	}
	return pgcluster.Disk{Path: dir, Free: fs.Bavail * uint64(fs.Bsize), Total: fs.Blocks * uint64(fs.Bsize)}, nil //nolint:gosec // a block's size is positive
}

// checkReserve returns an error unless the primary's reserve remains after need more bytes are written into dir. The reserve
// includes a margin for the writes between two measurements.
func (r *Restorer) checkReserve(dir string, need uint64) error {
	d, err := r.measureDisk(dir)
	reserve := d.MinFree() + d.MinFree()/2
	if err != nil || d.Free >= need+reserve {
		return err
	}
	size := func(bytes uint64) string { return words.Size(int64(bytes)) } //nolint:gosec // sizes fit in int64
	if need == 0 {
		return fmt.Errorf("%w in %s: the primary must keep %s free, so the restore was stopped: %s", ErrNoSpace, dir, size(reserve), spaceAdvice)
	}
	return fmt.Errorf("%w in %s: the restore needs %s, and the primary must keep %s free, but only %s is free: %s",
		ErrNoSpace, dir, size(need), size(reserve), size(d.Free), spaceAdvice)
}

// checkDiskSpace returns an error if the primary's data disk cannot take size more bytes and their WAL.
func (r *Restorer) checkDiskSpace(size int64) error {
	return r.checkReserve(r.dataDir, pgcluster.RoomToRestore(uint64(size))) //nolint:gosec // a size is never negative
}

// WatchDiskSpace returns a context that ends with the cause ErrNoSpace as soon as the primary's data or WAL disk reaches its
// reserve. No estimate can replace this check, because replayed WAL, indexes and applications also use space.
func (r *Restorer) WatchDiskSpace(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go poll.Every(ctx, diskInterval, 0, func(context.Context) {
		for _, dir := range []string{r.dataDir, filepath.Join(r.dataDir, "pg_wal")} {
			if err := r.checkReserve(dir, 0); errors.Is(err, ErrNoSpace) {
				cancel(err)
			}
		}
	})
	return ctx, func() { cancel(nil) }
}
