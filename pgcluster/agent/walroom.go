package agent

import (
	"context"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/slots"
)

// What WAL takes at most by default, in MB: what a standby that is away may hold back, and
// what is written until a checkpoint lets go of it, which on a standby takes half as long again.
const (
	slotWAL  = 2 << 10
	mostWAL  = 1 << 10
	keptWAL  = 512 // for who has no slot, such as a backup
	allWAL   = slotWAL + mostWAL*3/2
	leastWAL = 128 // twice the largest segment that is in use
)

// walSettings returns the settings that bound WAL, so that all of it fits in room.
func walSettings(room uint64) map[string]string {
	fit := func(mb uint64) string {
		if room > 0 {
			mb = min(mb, max(mb*(room>>20)/allWAL, min(mb, leastWAL)))
		}
		return fmt.Sprintf("%dMB", mb)
	}
	return map[string]string{"max_slot_wal_keep_size": fit(slotWAL), "max_wal_size": fit(mostWAL), "wal_keep_size": fit(keptWAL)}
}

// walRoom returns how much of the disks WAL may take: half of one that it shares with the
// data. It rests on their sizes alone, so that it does not change all the time.
func walRoom(disks []pgcluster.Disk) uint64 {
	if i := slices.IndexFunc(disks, func(d pgcluster.Disk) bool { return d.Use == "wal" }); i >= 0 {
		return disks[i].Total / 10 * 8
	}
	d, _ := dataDisk(disks)
	return d.Total / 2
}

// recycleWAL has a standby let go of WAL at once when its disk could not hold as much again. It
// would do so only after as much time as its primary takes between two checkpoints.
func (k *slotKeeper) recycleWAL(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*fastStop)
	defer cancel()
	conn, err := k.dialer.connect(ctx)
	if err != nil {
		return err
	}
	defer closeConn(ctx, conn)
	_, redo, err := slots.LatestCheckpoint(ctx, conn)
	if err != nil {
		return err
	}
	r := k.publisher.Report()
	held := r.Replayed - min(r.Replayed, redo)
	tight := func(d pgcluster.Disk) bool { return d.Use != "state" && pgcluster.LSN(d.Free) < held }
	if !slices.ContainsFunc(k.storage.disks(), tight) {
		return nil
	}
	if _, err := conn.Exec(ctx, "CHECKPOINT"); err != nil {
		return fmt.Errorf("let go of WAL: %w", err)
	}
	return nil
}
