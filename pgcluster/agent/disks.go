package agent

import (
	"cmp"
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/datadir"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// storage looks at the data directory and the disks under it, without asking a server.
type storage struct {
	binDir     func() string
	paths      paths
	owner      userfs.Owner
	data       datadir.Dir
	wal        wal.Dir
	diverged   wal.Diverged
	state      *stateFile
	publisher  *publisher
	postmaster *postmaster.Postmaster
	log        *slog.Logger
}

const diskInterval = 2 * time.Second

// watchDisks reports how full the filesystems are and whether the data can be read until ctx ends, keeps a
// reserve, and bounds the server's log. It is a loop of its own: a filesystem that hangs holds up nothing else.
func (sg *storage) watchDisks(ctx context.Context) {
	trends, rushes := map[string]*trend{}, map[string]*rush{}
	for {
		disks, now := sg.disks(), time.Now()
		for i, d := range disks {
			if trends[d.Use] == nil {
				trends[d.Use], rushes[d.Use] = &trend{}, &rush{}
			}
			disks[i].FullIn = cmp.Or(rushes[d.Use].fullIn(now, d.Free), trends[d.Use].fullIn(now, d.Free))
		}
		sg.publisher.publish(func(r *pgcluster.Report) { r.Disks = disks })
		sg.reportDamage()
		if err := sg.keepReserve(ctx, disks); err != nil {
			sg.log.WarnContext(ctx, "disk not well", "error", err)
		}
		if err := sg.postmaster.TrimLog(); err != nil {
			sg.log.WarnContext(ctx, "PostgreSQL's log was cut", "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-poll.Tick(diskInterval):
		}
	}
}

// disks lists the filesystems that the node depends on. The WAL is listed if it has
// one of its own.
func (sg *storage) disks() []pgcluster.Disk {
	data := sg.paths.data
	if !exists(data) {
		data = filepath.Dir(data)
	}
	uses := []pgcluster.Disk{{Use: "data", Path: data}, {Use: "state", Path: filepath.Dir(sg.paths.state)}}
	// Follows a link, which is how initdb puts the WAL elsewhere.
	if dir, err := filepath.EvalSymlinks(sg.wal.Path); err == nil && device(dir) != device(data) {
		uses = append(uses, pgcluster.Disk{Use: "wal", Path: dir})
	}
	var all []pgcluster.Disk
	for _, d := range uses {
		var s unix.Statfs_t
		if err := unix.Statfs(d.Path, &s); err != nil {
			continue // it says nothing, and the probes will
		}
		block := uint64(s.Bsize) //nolint:gosec // a size
		d.Free, d.Total = s.Bavail*block, s.Blocks*block
		all = append(all, d)
	}
	return all
}

// dataDisk returns the one of the data, if it could be asked.
func dataDisk(disks []pgcluster.Disk) (pgcluster.Disk, bool) {
	i := slices.IndexFunc(disks, func(d pgcluster.Disk) bool { return d.Use == "data" })
	if i < 0 {
		return pgcluster.Disk{}, false
	}
	return disks[i], true
}

// device tells filesystems apart.
func device(path string) uint64 {
	var s unix.Stat_t
	if err := unix.Stat(path, &s); err != nil {
		return 0
	}
	return s.Dev
}
