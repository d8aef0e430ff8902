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

// Fields of a slot's state file, ReplicationSlotOnDisk, which all versions begin alike.
const (
	slotVersionAt    = 8
	slotDatabaseAt   = 16 + 64 // after the header and the name; 0 for a physical slot
	slotStateMinimum = slotDatabaseAt + 4
)

// logicalState reports whether a slot's state file is that of a logical slot.
func (k *Slots) logicalState(b []byte) bool {
	return len(b) >= slotStateMinimum && (binary.NativeEndian.Uint32(b[slotVersionAt:]) == k.Version().SlotFile || k.Version().Untried) &&
		binary.NativeEndian.Uint32(b[slotDatabaseAt:]) != 0
}

func (k *Slots) dir() string { return filepath.Join(k.Data, "pg_replslot") }

// Fetch gives a standby that is about to be started the logical slots of its upstream:
// PostgreSQL 15 has no other way to make one on a standby than to find it when it starts. Of
// had, the copies that are Good stay. There are most of them at most. What becomes of them is
// noted before any is made.
func (k *Slots) Fetch(ctx context.Context, upstream *pgx.Conn, had Copies, most int, note func(Copies) error) error {
	images, end, err := k.readImages(ctx, upstream)
	if err != nil {
		return fmt.Errorf("read logical slots: %w", err)
	}
	since := map[string]pgcluster.LSN{}
	var stay, lack, excess []string
	for _, m := range images {
		switch {
		case len(since) == most:
			excess = append(excess, m.name)
		case slices.Contains(had.Good, m.name):
			stay = append(stay, m.name)
			since[m.name] = had.Since[m.name]
		case !k.holds(m.restart):
			lack = append(lack, m.name)
		default:
			since[m.name] = end
		}
	}
	// First: what is there without having been noted is no copy of ours.
	if err := note(Copies{Since: since, Good: stay, Epoch: had.Epoch}); err != nil {
		return err
	}
	if err := k.removeCopies(ctx, stay, since); err != nil {
		return err
	}
	for _, m := range images {
		if _, wanted := since[m.name]; wanted && !slices.Contains(stay, m.name) {
			if err := k.writeCopy(m); err != nil {
				return err
			}
		}
	}
	var left []error
	if len(lack) > 0 {
		left = append(left, fmt.Errorf("WAL that %v would need is not here: they can be copied once their readers have got on", lack))
	}
	if len(excess) > 0 {
		left = append(left, fmt.Errorf("no room for %v: raise max_replication_slots, of which all but %d are xpd's", excess, most))
	}
	return errors.Join(left...)
}

// slotImage is a logical slot as it lies on its server's disk.
type slotImage struct {
	name    string
	restart pgcluster.LSN
	state   []byte
}

// readImages returns the logical slots of a primary, and a place in its WAL behind what
// they say.
func (k *Slots) readImages(ctx context.Context, conn *pgx.Conn) ([]slotImage, pgcluster.LSN, error) {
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
		var m slotImage
		var restart string
		if err := row.Scan(&m.name, &restart, &m.state); err != nil {
			return m, err
		}
		var err error
		m.restart, err = pgcluster.ParseLSN(restart)
		return m, err
	})
	if err != nil {
		return nil, 0, err
	}
	images = slices.DeleteFunc(images, func(m slotImage) bool { return m.state == nil }) // dropped meanwhile
	for _, m := range images {
		if !k.logicalState(m.state) {
			return nil, 0, fmt.Errorf("slot %s: its state file is not one of PostgreSQL %d", m.name, k.Version().Major)
		}
	}
	var text string
	if err := conn.QueryRow(ctx, "SELECT pg_current_wal_flush_lsn()::text").Scan(&text); err != nil {
		return nil, 0, err
	}
	end, err := pgcluster.ParseLSN(text)
	return images, end, err
}

// holds reports whether the WAL that holds at is here.
func (k *Slots) holds(at pgcluster.LSN) bool {
	_, err := wal.In(k.Data, k.Owner).TimelineAt(at + 1)
	return err == nil
}

// RemoveCopies deletes the logical slots of a server that is down.
func (k *Slots) RemoveCopies(ctx context.Context) error { return k.removeCopies(ctx, nil, nil) }

// removeCopies deletes the logical slots of a server that is down, except those that stay,
// and tells people of those that are not made anew.
func (k *Slots) removeCopies(ctx context.Context, stay []string, anew map[string]pgcluster.LSN) error {
	entries, err := k.Owner.ReadDir(k.dir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("look for slots: %w", err)
	}
	removed := false
	for _, e := range entries {
		dir := filepath.Join(k.dir(), e.Name())
		state, err := k.Owner.ReadFile(filepath.Join(dir, "state"))
		if slices.Contains(stay, e.Name()) || err != nil || !k.logicalState(state) {
			continue
		}
		if err := k.Owner.RemoveAll(dir); err != nil {
			return fmt.Errorf("remove logical slot: %w", err)
		}
		removed = true
		if _, comes := anew[e.Name()]; !comes {
			k.Log.WarnContext(ctx, droppedSlot, "slot", e.Name())
		}
	}
	if !removed {
		return nil
	}
	return k.Owner.SyncDir(k.dir())
}

// writeCopy writes a slot that is not there.
func (k *Slots) writeCopy(m slotImage) error {
	// PostgreSQL deletes a folder with this end that it finds.
	temp := filepath.Join(k.dir(), m.name+".tmp")
	if err := k.Owner.RemoveAll(temp); err != nil {
		return fmt.Errorf("copy logical slot %s: %w", m.name, err)
	}
	err := k.Owner.Mkdir(temp)
	if err == nil {
		err = k.Owner.Replace(filepath.Join(temp, "state"), m.state)
	}
	if err == nil {
		err = k.Owner.RenameDurably(temp, filepath.Join(k.dir(), m.name))
	}
	if err != nil {
		return fmt.Errorf("copy logical slot %s: %w", m.name, err)
	}
	return nil
}
