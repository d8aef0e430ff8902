package slots

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// Offsets in a slot's state file, ReplicationSlotOnDisk. This part of the layout is the same in all versions.
const (
	slotVersionAt    = 8
	slotDatabaseAt   = 16 + 64 // after the header and the name; the field is 0 for a physical slot
	slotStateMinimum = slotDatabaseAt + 4
)

// isLogicalState reports whether b is the state file of a logical slot. The file must have the format of the node's
// PostgreSQL version. A version that xpd does not know may have a later format.
func (m *Slots) isLogicalState(b []byte) bool {
	if len(b) < slotStateMinimum {
		return false
	}
	v, format := m.Version(), binary.NativeEndian.Uint32(b[slotVersionAt:])
	return (format == v.SlotFile || v.Unknown && format > v.SlotFile) && binary.NativeEndian.Uint32(b[slotDatabaseAt:]) != 0
}

func (m *Slots) dir() string { return filepath.Join(m.Data, "pg_replslot") }

// Fetch copies the upstream's logical slots into the data directory of a stopped standby. PostgreSQL 15 cannot create a
// logical slot on a standby, but loads existing slot files at startup. Fetch keeps the verified copies in previous.Good and
// allows at most limit copies. It calls record with the new state before it writes any copy, and deletes the other logical slots.
func (m *Slots) Fetch(ctx context.Context, upstream *pgx.Conn, previous Copies, limit int, record func(Copies) error) error {
	images, end, err := m.readImages(ctx, upstream)
	if err != nil {
		return fmt.Errorf("read logical slots: %w", err)
	}
	since := map[string]pgcluster.LSN{}
	var keep, withoutWAL, excess []string
	for _, image := range images {
		switch {
		case len(since) == limit:
			excess = append(excess, image.name)
		case slices.Contains(previous.Good, image.name):
			keep = append(keep, image.name)
			since[image.name] = previous.Since[image.name]
		case !m.hasWALAt(image.restart):
			withoutWAL = append(withoutWAL, image.name)
		default:
			since[image.name] = end
		}
	}
	// Record first, because a slot that was not recorded is not recognized as a copy.
	if err := record(Copies{Since: since, Good: keep, Epoch: previous.Epoch}); err != nil {
		return err
	}
	if err := m.removeCopies(ctx, keep, since); err != nil {
		return err
	}
	for _, image := range images {
		if _, wanted := since[image.name]; wanted && !slices.Contains(keep, image.name) {
			if err := m.writeCopy(image); err != nil {
				return err
			}
		}
	}
	var errs []error
	if len(withoutWAL) > 0 {
		errs = append(errs, fmt.Errorf("cannot copy logical slots %v until their consumers advance: this node does not have the WAL that they need", withoutWAL))
	}
	if len(excess) > 0 {
		errs = append(errs, fmt.Errorf("cannot copy logical slots %v: xpd reserves all but %d replication slots; raise max_replication_slots", excess, limit))
	}
	return errors.Join(errs...)
}

// slotImage holds the state file of a logical slot.
type slotImage struct {
	name    string
	restart pgcluster.LSN
	state   []byte
}

// readImages returns the logical slots of a primary, and an LSN that is at or after every position in them.
func (m *Slots) readImages(ctx context.Context, conn *pgx.Conn) ([]slotImage, pgcluster.LSN, error) {
	var recovering bool
	if err := conn.QueryRow(ctx, "SELECT pg_is_in_recovery()").Scan(&recovering); err != nil {
		return nil, 0, err
	}
	if recovering {
		return nil, 0, errNotPromoted
	}
	rows, err := conn.Query(ctx, `
SELECT slot_name::text, restart_lsn::text, pg_read_binary_file('pg_replslot/' || slot_name || '/state', 0, 8192, true)
FROM pg_replication_slots
WHERE slot_type = 'logical' AND NOT temporary AND confirmed_flush_lsn IS NOT NULL
  AND restart_lsn IS NOT NULL AND wal_status <> 'lost'
ORDER BY slot_name`)
	if err != nil {
		return nil, 0, err
	}
	images, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (slotImage, error) {
		var image slotImage
		var restart string
		if err := row.Scan(&image.name, &restart, &image.state); err != nil {
			return image, err
		}
		var err error
		image.restart, err = pgcluster.ParseLSN(restart)
		return image, err
	})
	if err != nil {
		return nil, 0, err
	}
	images = slices.DeleteFunc(images, func(image slotImage) bool { return image.state == nil }) // These slots were dropped during the query.
	for _, image := range images {
		if !m.isLogicalState(image.state) {
			return nil, 0, fmt.Errorf("the state file of slot %s does not have the format of PostgreSQL %d", image.name, m.Version().Major)
		}
	}
	var text string
	if err := conn.QueryRow(ctx, "SELECT pg_current_wal_flush_lsn()::text").Scan(&text); err != nil {
		return nil, 0, err
	}
	end, err := pgcluster.ParseLSN(text)
	return images, end, err
}

// hasWALAt reports whether the local pg_wal contains the given LSN.
func (m *Slots) hasWALAt(at pgcluster.LSN) bool {
	_, err := wal.In(m.Data, m.Owner).TimelineAt(at + 1)
	return err == nil
}

// RemoveCopies deletes the logical slots of a stopped server.
func (m *Slots) RemoveCopies(ctx context.Context) error { return m.removeCopies(ctx, nil, nil) }

// removeCopies deletes the logical slots of a stopped server, except those in keep. It logs a warning for each deleted
// slot that is not in recreated.
func (m *Slots) removeCopies(ctx context.Context, keep []string, recreated map[string]pgcluster.LSN) error {
	entries, err := m.Owner.ReadDir(m.dir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("list the slot directories: %w", err)
	}
	removed := false
	for _, e := range entries {
		dir := filepath.Join(m.dir(), e.Name())
		state, err := m.Owner.ReadFile(filepath.Join(dir, "state"))
		if slices.Contains(keep, e.Name()) || err != nil || !m.isLogicalState(state) {
			continue
		}
		if err := m.Owner.RemoveAll(dir); err != nil {
			return fmt.Errorf("remove logical slot: %w", err)
		}
		removed = true
		if _, ok := recreated[e.Name()]; !ok {
			m.Log.WarnContext(ctx, droppedSlotMessage, "slot", e.Name())
		}
	}
	if !removed {
		return nil
	}
	return m.Owner.SyncDir(m.dir())
}

// writeCopy writes the files of a slot that does not exist yet.
func (m *Slots) writeCopy(image slotImage) error {
	// PostgreSQL deletes leftover directories with this suffix at startup.
	temp := filepath.Join(m.dir(), image.name+".tmp")
	if err := m.Owner.RemoveAll(temp); err != nil {
		return fmt.Errorf("copy logical slot %s: %w", image.name, err)
	}
	err := m.Owner.Mkdir(temp)
	if err == nil {
		err = m.Owner.Replace(filepath.Join(temp, "state"), image.state)
	}
	if err == nil {
		err = m.Owner.RenameDurably(temp, filepath.Join(m.dir(), image.name))
	}
	if err != nil {
		return fmt.Errorf("copy logical slot %s: %w", image.name, err)
	}
	return nil
}
