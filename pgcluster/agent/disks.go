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
	"github.com/xpd-platform/xpd/pgcluster/internal/diskguard"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// storage inspects the data directory and its disks without querying the server.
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

const diskInterval = 2 * time.Second // between the rounds of watchDisks, unless a disk is nearly full

// watchDisks reports disk usage and damaged data, maintains the reserve file (space that is freed when the disk is
// full) and limits the size of the server's log, until ctx ends. It runs in its own goroutine, so that a hanging
// filesystem blocks nothing else.
func (sg *storage) watchDisks(ctx context.Context) {
	trends, bursts := map[string]*diskTrend{}, map[string]*diskBurst{}
	var nextMaintenance time.Time
	for {
		disks, now := sg.disks(), time.Now()
		for i, d := range disks {
			if trends[d.Use] == nil {
				trends[d.Use], bursts[d.Use] = &diskTrend{}, &diskBurst{}
			}
			disks[i].FullIn = cmp.Or(bursts[d.Use].fullIn(now, d.Free), trends[d.Use].fullIn(now, d.Free))
		}
		sg.publisher.publish(func(r *pgcluster.Report) { r.Disks = disks })
		interval := diskguard.Interval(disks, diskInterval)
		if interval == diskInterval || !now.Before(nextMaintenance) {
			nextMaintenance = now.Add(diskInterval)
			sg.maintainFiles(ctx, disks)
		}
		select {
		case <-ctx.Done():
			return
		case <-poll.Tick(interval):
		}
	}
}

// maintainFiles does the work of watchDisks that need not run more often when a disk is nearly full.
func (sg *storage) maintainFiles(ctx context.Context, disks []pgcluster.Disk) {
	sg.reportDamage()
	if err := sg.ensureReserve(ctx, disks); err != nil {
		sg.log.WarnContext(ctx, "cannot reserve emergency space on the data disk", "error", err)
	}
	if err := sg.postmaster.TrimLog(); err != nil {
		sg.log.WarnContext(ctx, "cannot rotate PostgreSQL's log, log lines may be lost", "error", err)
	}
}

// scarceDisks returns the scarce disks without their measurements. A change of the result must reach the primary immediately.
func scarceDisks(disks []pgcluster.Disk) []pgcluster.Disk {
	var scarce []pgcluster.Disk
	for _, d := range disks {
		if d.Scarce() {
			scarce = append(scarce, pgcluster.Disk{Use: d.Use})
		}
	}
	return scarce
}

// disks lists the filesystems that the node depends on. Disk.Use is "data", "state" (for the agent's state file) or "wal".
// The WAL is listed only if it is on a separate filesystem.
func (sg *storage) disks() []pgcluster.Disk {
	data := sg.paths.data
	if !exists(data) {
		data = filepath.Dir(data)
	}
	uses := []pgcluster.Disk{{Use: "data", Path: data}, {Use: "state", Path: filepath.Dir(sg.paths.state)}}
	// initdb places the WAL on another disk with a symbolic link.
	if dir, err := filepath.EvalSymlinks(sg.wal.Path); err == nil && deviceOf(dir) != deviceOf(data) {
		uses = append(uses, pgcluster.Disk{Use: "wal", Path: dir})
	}
	var measured []pgcluster.Disk
	for _, d := range uses {
		var s unix.Statfs_t
		if err := unix.Statfs(d.Path, &s); err != nil {
			continue // the probes will report the problem
		}
		block := uint64(s.Bsize) //nolint:gosec // a block size is never negative
		d.Free, d.Total = s.Bavail*block, s.Blocks*block
		measured = append(measured, d)
	}
	return measured
}

// dataDisk returns the data disk, or false if disks does not contain it.
func dataDisk(disks []pgcluster.Disk) (pgcluster.Disk, bool) {
	i := slices.IndexFunc(disks, func(d pgcluster.Disk) bool { return d.Use == "data" })
	if i < 0 {
		return pgcluster.Disk{}, false
	}
	return disks[i], true
}

// deviceOf returns the ID of the device that holds path, or 0 on an error.
func deviceOf(path string) uint64 {
	var s unix.Stat_t
	if err := unix.Stat(path, &s); err != nil {
		return 0
	}
	return s.Dev
}
