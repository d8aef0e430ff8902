// Package slots manages the replication slots of a node's PostgreSQL. There is one physical slot for each other member
// in the current epoch. These slots control which nodes can stream, and retain the WAL that each member still needs. A
// standby can also hold copies of the primary's logical slots.
package slots

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// Slots manages the replication slots of one node's server.
type Slots struct {
	Node  pgcluster.NodeID
	Peers func() []pgcluster.NodeID // returns the other members that run PostgreSQL
	// Standby reports whether the server is a standby. A standby's slots only retain WAL and have no consumers, so they
	// are safe to change. Standby is called while no other slot change is in progress.
	Standby func() bool
	// WithConn runs do on a connection to a database of the server.
	WithConn func(ctx context.Context, database string, do func(*pgx.Conn) error) error

	Data    string // the data directory
	Version func() pgcluster.Version
	Owner   userfs.Owner
	Log     *slog.Logger

	mu sync.Mutex // held while slots are read and changed
}

// Timeout limits an operation on slots. The operation may have to wait for a walsender that is blocked writing to an
// unresponsive peer.
const Timeout = 5 * time.Second

// queryTimeout limits a query that should return immediately.
const queryTimeout = 2 * time.Second

// slot is a physical replication slot that xpd manages.
type slot struct {
	name    string
	pid     int           // PID of the walsender that uses the slot, or 0
	lost    bool          // WAL that the slot needs was removed
	restart pgcluster.LSN // the oldest WAL that the slot retains; 0 if none
}

// node returns the member that s is for.
func (s slot) node() pgcluster.NodeID {
	_, id, _ := pgcluster.ParseSlotName(s.name)
	return id
}

// isUsable reports whether s can be kept. An inactive slot that has lost its WAL is recreated, so that the next clone
// can stream through it.
func (s slot) isUsable() bool { return !s.lost || s.pid != 0 }

// Prepare creates the slots of epoch for standbys to stream through. It drops xpd's other physical slots and terminates
// their walsenders. Prepare is idempotent, and repairs changes made since the last call.
func (m *Slots) Prepare(ctx context.Context, conn *pgx.Conn, epoch uint64) error {
	if err := m.reconcileSlots(ctx, conn, epoch, func() bool { return true }); err != nil {
		return fmt.Errorf("cannot prepare the replication slots of epoch %d: %w", epoch, err)
	}
	return m.terminateRogueWalsenders(ctx, conn, epoch)
}

// reconcileSlots ensures that xpd's only physical slots are those of epoch, one per peer. It does nothing if wanted
// returns false under the lock. A new slot retains the WAL that the peer's older slot retained.
func (m *Slots) reconcileSlots(ctx context.Context, conn *pgx.Conn, epoch uint64, wanted func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	m.mu.Lock()
	defer m.mu.Unlock()
	if !wanted() {
		return nil
	}
	existing, err := listPhysical(ctx, conn)
	if err != nil {
		return err
	}
	stays := map[string]bool{}
	for _, id := range m.Peers() {
		want := pgcluster.SlotName(epoch, id)
		stays[want] = true
		if s, ok := existing[want]; ok && s.isUsable() {
			continue
		}
		if err := createSlot(ctx, conn, want, existing, oldestSlotOf(existing, id)); err != nil {
			return err
		}
	}
	for _, s := range existing {
		if stays[s.name] {
			continue
		}
		if err := dropSlot(ctx, conn, s); err != nil {
			return err
		}
	}
	return nil
}

// oldestSlotOf returns the name of the member's slot that retains the most WAL, or "".
func oldestSlotOf(existing map[string]slot, id pgcluster.NodeID) string {
	best := slot{}
	for _, s := range existing {
		if s.node() == id && !s.lost && s.restart != 0 && (best.name == "" || s.restart < best.restart) {
			best = s
		}
	}
	return best.name
}

// createSlot creates a slot that reserves WAL immediately. The slot is a copy of the slot source or, if source is
// empty, starts at the latest checkpoint. If existing has a slot with that name, createSlot drops that slot first.
func createSlot(ctx context.Context, conn *pgx.Conn, name string, existing map[string]slot, source string) error {
	if s, ok := existing[name]; ok {
		if err := dropSlot(ctx, conn, s); err != nil {
			return err
		}
	}
	sql, args := "SELECT pg_create_physical_replication_slot($1, true)", []any{name}
	if source != "" {
		sql, args = "SELECT pg_copy_physical_replication_slot($2, $1, false)", []any{name, source}
	}
	if _, err := conn.Exec(ctx, sql, args...); err != nil {
		return fmt.Errorf("create replication slot %s: %w", name, err)
	}
	return nil
}

// dropSlot terminates the walsender that uses the slot, and drops the slot. It retries if the standby reconnects in
// between.
func dropSlot(ctx context.Context, conn *pgx.Conn, s slot) error {
	err := poll.Until(ctx, 5*time.Millisecond, func(ctx context.Context) (bool, error) {
		_, err := conn.Exec(ctx, "SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = $1 AND active_pid IS NOT NULL", s.name)
		if err != nil {
			return false, err
		}
		_, err = conn.Exec(ctx, "SELECT pg_drop_replication_slot($1)", s.name)
		var pgErr *pgconn.PgError
		switch {
		case err == nil:
			return true, nil
		case errors.As(err, &pgErr) && pgErr.Code == "42704": // undefined_object
			return true, nil
		case errors.As(err, &pgErr) && pgErr.Code == "55006": // object_in_use
			return false, nil
		default:
			return false, err
		}
	})
	if err != nil {
		return fmt.Errorf("drop slot %s: %w", s.name, err)
	}
	return nil
}

const slotsSQL = `
SELECT slot_name, coalesce(active_pid, 0), coalesce(wal_status = 'lost', false), coalesce(restart_lsn::text, '0/0')
FROM pg_replication_slots
WHERE slot_type = 'physical'`

// listPhysical returns the physical slots that xpd manages, by name.
func listPhysical(ctx context.Context, conn *pgx.Conn) (map[string]slot, error) {
	rows, err := conn.Query(ctx, slotsSQL)
	if err != nil {
		return nil, fmt.Errorf("list slots: %w", err)
	}
	slots, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (slot, error) {
		var s slot
		var restart string
		if err := row.Scan(&s.name, &s.pid, &s.lost, &restart); err != nil {
			return s, err
		}
		var err error
		s.restart, err = pgcluster.ParseLSN(restart)
		return s, err
	})
	if err != nil {
		return nil, fmt.Errorf("list slots: %w", err)
	}
	existing := map[string]slot{}
	for _, s := range slots {
		if s.node() != "" {
			existing[s.name] = s
		}
	}
	return existing, nil
}

// terminateRogueWalsendersSQL terminates each walsender that is named like a member in $1 but does not hold that member's slot
// in $2. It skips walsenders in the startup state, which may not have acquired their slot yet. It ignores case in names, as
// PostgreSQL does for synchronous standbys.
const terminateRogueWalsendersSQL = `
SELECT pg_terminate_backend(r.pid)
FROM pg_stat_replication r
JOIN unnest($1::text[], $2::text[]) AS m (node, slot) ON lower(m.node COLLATE "C") = lower(r.application_name COLLATE "C")
WHERE r.state IN ('catchup', 'streaming')
  AND NOT EXISTS (SELECT FROM pg_replication_slots s WHERE s.slot_name = m.slot AND s.active_pid = r.pid)`

// terminateRogueWalsenders terminates walsenders that use a member's name as application_name but do not hold that
// member's slot. PostgreSQL would count them as synchronous standbys.
func (m *Slots) terminateRogueWalsenders(ctx context.Context, conn *pgx.Conn, epoch uint64) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	names := map[string]string{}
	for _, id := range m.Peers() {
		names[string(id)] = pgcluster.SlotName(epoch, id)
	}
	ids := slices.Sorted(maps.Keys(names))
	slotNames := make([]string, len(ids))
	for i, id := range ids {
		slotNames[i] = names[id]
	}
	tag, err := conn.Exec(ctx, terminateRogueWalsendersSQL, ids, slotNames)
	if err != nil {
		return fmt.Errorf("cannot check for walsenders without a replication slot: %w", err)
	}
	if n := tag.RowsAffected(); n > 0 {
		m.Log.WarnContext(ctx, "terminated walsenders that used a member's name without holding that member's replication slot", "count", n)
	}
	return nil
}

// DryRun is a dry run of the slot queries that a promotion needs. It runs on a standby and changes nothing.
func DryRun(ctx context.Context, conn *pgx.Conn) error {
	if _, err := listPhysical(ctx, conn); err != nil {
		return err
	}
	if _, err := listLogical(ctx, conn); err != nil {
		return err
	}
	if _, err := conn.Exec(ctx, terminateRogueWalsendersSQL, []string{}, []string{}); err != nil {
		return fmt.Errorf("cannot check for walsenders without a replication slot: %w", err)
	}
	return nil
}
