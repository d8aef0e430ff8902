package agent

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/slots"
)

// walSettings returns the settings that bound WAL, so that all of it fits on its disk.
func walSettings(disks []pgcluster.Disk) map[string]string {
	d, _ := dataDisk(disks)
	if i := slices.IndexFunc(disks, func(d pgcluster.Disk) bool { return d.Use == "wal" }); i >= 0 {
		d = disks[i]
	}
	b := pgcluster.FitWAL(d.Total, d.Use == "wal")
	mb := func(n uint64) string { return fmt.Sprintf("%dMB", n) }
	return map[string]string{"max_slot_wal_keep_size": mb(b.Slot), "max_wal_size": mb(b.Checkpoint), "wal_keep_size": mb(b.Keep)}
}

// recycleWAL has a standby let go of WAL at once when its disk could not hold as much again. It
// would do so only after as much time as its primary takes between two checkpoints.
func (k *slotKeeper) recycleWAL(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*fastStop)
	defer cancel()
	return k.local.ask(ctx, k.dialer, "", k.checkpointIfTight)
}

func (k *slotKeeper) checkpointIfTight(ctx context.Context, conn *pgx.Conn) error {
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
