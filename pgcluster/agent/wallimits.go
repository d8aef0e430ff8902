package agent

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/slots"
)

// walSettings returns the settings that limit WAL so that it fits on its disk: the separate WAL disk if any, or the data disk.
// The higher limits of a large disk apply only while a tenth of that disk is free, so that an absent standby does not stop the writes.
func walSettings(disks []pgcluster.Disk) map[string]string {
	d, _ := dataDisk(disks)
	if i := slices.IndexFunc(disks, func(d pgcluster.Disk) bool { return d.Use == "wal" }); i >= 0 {
		d = disks[i]
	}
	b := pgcluster.FitWAL(d.Total, d.Use == "wal")
	if medium := pgcluster.FitWAL(0, false); d.Free < d.Total/10 {
		b.Slot, b.Checkpoint = min(b.Slot, medium.Slot), min(b.Checkpoint, medium.Checkpoint)
	}
	mb := func(n uint64) string { return fmt.Sprintf("%dMB", n) }
	return map[string]string{"max_slot_wal_keep_size": mb(b.Slot), "max_wal_size": mb(b.Checkpoint), "wal_keep_size": mb(b.Keep)}
}

// watchWALSettings rewrites the configuration whenever the disks call for other limits on the WAL, until ctx ends.
func (c *configuration) watchWALSettings(ctx context.Context) {
	previous := walSettings(c.disks())
	for {
		select {
		case <-ctx.Done():
			return
		case <-poll.Tick(diskInterval):
		}
		if next := walSettings(c.disks()); !maps.Equal(next, previous) {
			previous = next
			c.requestRewrite()
		}
	}
}

// recycleWAL forces a restartpoint on a standby if the WAL since the last restartpoint exceeds the free disk space.
// Otherwise the standby would recycle WAL only at its primary's checkpoint interval.
func (k *slotManager) recycleWAL(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*fastStopTimeout)
	defer cancel()
	return k.local.run(ctx, k.dialer, "", k.checkpointIfLowOnSpace)
}

// checkpointIfLowOnSpace does the work of recycleWAL on conn. On a standby, CHECKPOINT runs a restartpoint.
func (k *slotManager) checkpointIfLowOnSpace(ctx context.Context, conn *pgx.Conn) error {
	_, redo, err := slots.LatestCheckpoint(ctx, conn)
	if err != nil {
		return err
	}
	r := k.publisher.Report()
	retained := r.Replayed - min(r.Replayed, redo)
	lowOnSpace := func(d pgcluster.Disk) bool { return d.Use != "state" && pgcluster.LSN(d.Free) < retained }
	if !slices.ContainsFunc(k.storage.disks(), lowOnSpace) {
		return nil
	}
	if _, err := conn.Exec(ctx, "CHECKPOINT"); err != nil {
		return fmt.Errorf("cannot run a restartpoint to recycle WAL: %w", err)
	}
	return nil
}
