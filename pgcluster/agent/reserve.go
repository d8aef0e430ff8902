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
)

// mostReserve is what a server needs that is stopped and started again as a standby: a few
// files of WAL.
const mostReserve = 64 << 20

const reserveName = "pgsql_tmp.reserve"

// reserve is a file that takes room on the disk of the data until PostgreSQL has none. Where
// the data is on a filesystem of its own, it is in there, by a name that copies leave out:
// pg_rewind does so only below the top.
func (sg *storage) reserve() string {
	if device(sg.paths.data) != device(sg.paths.pg) {
		return filepath.Join(sg.paths.data, "base", reserveName)
	}
	return filepath.Join(sg.paths.pg, "reserve")
}

// lowerReserve moves a reserve to its place from the top of the data, where earlier versions had it.
func (sg *storage) lowerReserve() {
	if top := filepath.Join(sg.paths.data, reserveName); exists(top) {
		_ = sg.owner.Rename(top, sg.reserve()) // else at the next look
	}
}

// freeReserve gives the room of the reserve to PostgreSQL.
func (sg *storage) freeReserve(ctx context.Context) {
	err := sg.owner.Remove(sg.reserve())
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		sg.log.WarnContext(ctx, "reserve not removed", "error", err)
	default:
		sg.log.InfoContext(ctx, "removed the reserve: the disk is full", "file", sg.reserve())
	}
}

// makeRoomFor sees that o can be carried out where writes are refused: it takes room to stop
// in order, and to follow.
func (sg *storage) makeRoomFor(ctx context.Context, o pgcluster.Order) {
	if no := sg.publisher.vitals.refusals.now(); no != nil && no.Disk && (o.Kind == pgcluster.OrderStop || o.Kind == pgcluster.OrderRecruit) {
		sg.freeReserve(ctx)
	}
}

// keepReserve makes the reserve once there is room, and anew after writes were refused: that
// it can be made shows that the node could take them. A primary that is open finds that out
// by itself.
func (sg *storage) keepReserve(ctx context.Context, disks []pgcluster.Disk) error {
	sg.lowerReserve()
	r, refused := sg.publisher.Report(), sg.publisher.vitals.refusals.now() != nil
	disk, ok := dataDisk(disks)
	if !ok || !r.Running() || refused && r.Role == pgcluster.RolePrimary || !refused && exists(sg.reserve()) {
		return nil
	}
	size := min(mostReserve, disk.Total/16)
	after := disk
	after.Free -= min(size, after.Free)
	if after.Scarce() {
		return nil
	}
	if err := sg.makeReserve(int64(size)); err != nil {
		return fmt.Errorf("make a reserve on the disk: %w", errors.Join(err, sg.owner.Remove(sg.reserve())))
	}
	if refused {
		sg.publisher.vitals.refusals.end()
		sg.publisher.metrics.refused.Set(0)
		sg.log.InfoContext(ctx, "the disk takes writes again")
	}
	return nil
}

func (sg *storage) makeReserve(size int64) error {
	err := sg.owner.Create(sg.reserve(), []byte("Made by xpd: it removes this file when the disk is full.\n"))
	if err != nil {
		return err
	}
	f, err := sg.owner.OpenFile(sg.reserve(), os.O_WRONLY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	err = unix.Fallocate(int(f.Fd()), 0, 0, size)
	if errors.Is(err, unix.EOPNOTSUPP) {
		err = nil // such a filesystem promises room to no file
	}
	return errors.Join(err, f.Sync(), f.Close())
}
