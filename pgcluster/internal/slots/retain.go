package slots

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Retain creates the slots of epoch, one physical slot per other member, on a standby. The slots retain the WAL that other
// members may need if this standby is promoted. Creating them in advance also shortens the failover.
func (m *Slots) Retain(ctx context.Context, conn *pgx.Conn, epoch uint64) error {
	if err := m.reconcileSlots(ctx, conn, epoch, m.Standby); err != nil {
		return fmt.Errorf("cannot prepare the replication slots of a standby: %w", err)
	}
	return nil
}

// Progress is the cluster's replication progress as seen by the primary.
type Progress struct {
	needed     map[pgcluster.NodeID]pgcluster.LSN // the oldest WAL that each standby needs
	checkpoint pgcluster.LSN                      // location of the latest checkpoint
	redo       pgcluster.LSN                      // redo location of that checkpoint
}

// ReadProgress reads the replication progress from the primary of epoch.
func ReadProgress(ctx context.Context, primary *pgx.Conn, epoch uint64) (Progress, error) {
	progress := Progress{needed: map[pgcluster.NodeID]pgcluster.LSN{}}
	slots, err := listPhysical(ctx, primary)
	if err != nil {
		return progress, err
	}
	for name, s := range slots {
		if e, id, ok := pgcluster.ParseSlotName(name); ok && e == epoch && s.restart != 0 {
			progress.needed[id] = s.restart
		}
	}
	progress.checkpoint, progress.redo, err = LatestCheckpoint(ctx, primary)
	return progress, err
}

// Hold makes Release leave the slots of the given members alone, because those members stream through them.
func (p Progress) Hold(members []pgcluster.Member) {
	for _, m := range members {
		p.needed[m.ID] = 0
	}
}

// LatestCheckpoint returns the location and the redo location of a server's latest checkpoint.
func LatestCheckpoint(ctx context.Context, conn *pgx.Conn) (at, redo pgcluster.LSN, err error) {
	var texts [2]string
	err = conn.QueryRow(ctx, "SELECT checkpoint_lsn::text, redo_lsn::text FROM pg_control_checkpoint()").Scan(&texts[0], &texts[1])
	if err == nil {
		at, err = pgcluster.ParseLSN(texts[0])
	}
	if err == nil {
		redo, err = pgcluster.ParseLSN(texts[1])
	}
	if err != nil {
		return 0, 0, fmt.Errorf("read the latest checkpoint: %w", err)
	}
	return at, redo, nil
}

// Release advances the slots of epoch on a standby, to free the WAL that no member needs any more. The argument
// replayed is the standby's replay position.
//
// The slots retain all WAL since the latest checkpoint that this node shares with the primary, because a rewind needs
// the WAL from the last checkpoint before the divergence. Release does not wait for the standby's own restartpoint,
// which lags by a checkpoint interval. The standby would otherwise retain several times as much WAL as the primary.
func (m *Slots) Release(ctx context.Context, conn *pgx.Conn, epoch uint64, progress Progress, replayed pgcluster.LSN) error {
	_, common, err := LatestCheckpoint(ctx, conn)
	if err != nil {
		return err
	}
	if replayed > progress.checkpoint {
		common = max(common, progress.redo)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.Standby() {
		return nil // The node was promoted, and standbys may now stream through the slots.
	}
	existing, err := listPhysical(ctx, conn)
	if err != nil {
		return err
	}
	for _, id := range m.Peers() {
		s, ok := existing[pgcluster.SlotName(epoch, id)]
		to := common
		if lsn, known := progress.needed[id]; known {
			to = min(common, lsn)
		}
		if !ok || s.restart == 0 || to <= s.restart {
			continue
		}
		if _, err := conn.Exec(ctx, "SELECT pg_replication_slot_advance($1, $2::text::pg_lsn)", s.name, to.String()); err != nil {
			return fmt.Errorf("advance slot %s: %w", s.name, err)
		}
	}
	return nil
}

// excessiveRetentionSQL lists the slots that have lost their WAL or retain more than 1.5 times max_wal_size, with the bytes retained.
// A slot that is consumed continuously, or that a standby keeps in reserve, stays below that threshold.
const excessiveRetentionSQL = `
SELECT slot_name::text, greatest(0, coalesce(latest - restart_lsn, 0))::int8, coalesce(wal_status = 'lost', false)
FROM pg_replication_slots,
     (SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END AS latest) AS wal
WHERE NOT temporary AND (wal_status = 'lost' OR latest - restart_lsn > 1.5 * pg_size_bytes(current_setting('max_wal_size')))
ORDER BY 2 DESC, 1`

// ListExcessiveRetention lists the slots that retain excessive WAL or have lost their WAL, largest first.
func ListExcessiveRetention(ctx context.Context, conn *pgx.Conn) ([]pgcluster.SlotWAL, error) {
	rows, err := conn.Query(ctx, excessiveRetentionSQL)
	if err != nil {
		return nil, fmt.Errorf("list the replication slots that retain too much WAL: %w", err)
	}
	found, err := pgx.CollectRows(rows, pgx.RowToStructByPos[pgcluster.SlotWAL])
	if err != nil {
		return nil, fmt.Errorf("list the replication slots that retain too much WAL: %w", err)
	}
	return found, nil
}
