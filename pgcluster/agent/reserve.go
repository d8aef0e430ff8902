package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/diskguard"
)

// maxReserve is the largest size of the reserve file. It covers the few WAL files that a server needs to stop and
// restart as a standby.
const maxReserve = 64 << 20

const reserveName = "pgsql_tmp.reserve"

// reservePath returns the path of the reserve file, which holds space on the data disk until PostgreSQL runs out. If
// the data directory is on a separate filesystem, the file is inside that directory, with a name that backups and
// clones skip. It is in base/, because pg_rewind skips such names only in subdirectories.
func (sg *storage) reservePath() string {
	if deviceOf(sg.paths.data) != deviceOf(sg.paths.pg) {
		return filepath.Join(sg.paths.data, "base", reserveName)
	}
	return filepath.Join(sg.paths.pg, "reserve")
}

// migrateReserve moves the reserve file from the top of the data directory, where earlier releases kept it.
func (sg *storage) migrateReserve() {
	if top := filepath.Join(sg.paths.data, reserveName); exists(top) {
		_ = sg.owner.Rename(top, sg.reservePath()) // retried at the next check
	}
}

// freeReserve deletes the reserve file, so that PostgreSQL can use its space.
func (sg *storage) freeReserve(ctx context.Context) {
	err := sg.owner.Remove(sg.reservePath())
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		sg.log.WarnContext(ctx, "cannot delete the reserve file to free disk space", "error", err)
	default:
		sg.log.InfoContext(ctx, "deleted the reserve file to free space, because the disk is full", "file", sg.reservePath())
	}
}

// freeReserveFor frees the reserve if the disk rejects writes and o takes the primary role away (a stop or recruit
// order). A clean shutdown and rejoining as a standby both need disk space.
func (sg *storage) freeReserveFor(ctx context.Context, o pgcluster.Order) {
	if refusal := sg.publisher.health.refusals.current(); refusal != nil && refusal.Disk && (o.Kind == pgcluster.OrderStop || o.Kind == pgcluster.OrderRecruit) {
		sg.freeReserve(ctx)
	}
}

// ensureReserve creates the reserve file once there is enough space. After rejected writes it recreates the file, and
// success shows that the disk accepts writes again. A primary detects that with its test writes instead.
func (sg *storage) ensureReserve(ctx context.Context, disks []pgcluster.Disk) error {
	sg.migrateReserve()
	r, refused := sg.publisher.Report(), sg.publisher.health.refusals.current() != nil
	disk, ok := dataDisk(disks)
	if !ok || !r.Running() {
		return nil
	}
	refusingPrimary := refused && r.Role == pgcluster.RolePrimary
	if refusingPrimary || !refused && exists(sg.reservePath()) {
		return nil
	}
	size := min(maxReserve, disk.Total/16)
	if disk.Free < size+diskguard.ResumeAt(disk) { // the reserve itself must not restrict writes
		return nil
	}
	if err := sg.makeReserve(int64(size)); err != nil {
		return fmt.Errorf("cannot create the reserve file on the data disk: %w", errors.Join(err, sg.owner.Remove(sg.reservePath())))
	}
	if refused {
		sg.publisher.health.refusals.reset()
		sg.publisher.metrics.refused.Set(0)
		sg.log.InfoContext(ctx, "the data disk accepts writes again")
	}
	return nil
}

func (sg *storage) makeReserve(size int64) error {
	err := sg.owner.Create(sg.reservePath(), []byte("Made by xpd: it removes this file when the disk is full.\n"))
	if err != nil {
		return err
	}
	f, err := sg.owner.OpenFile(sg.reservePath(), os.O_WRONLY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	err = unix.Fallocate(int(f.Fd()), 0, 0, size)
	if errors.Is(err, unix.EOPNOTSUPP) {
		err = nil // this filesystem cannot preallocate space
	}
	return errors.Join(err, f.Sync(), f.Close())
}
