// Package slots keeps the replication slots of a node's PostgreSQL. A physical one for each
// other member and epoch decides which node may stream, and keeps the WAL that the member lacks. On
// a standby there can be copies of its primary's logical slots.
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

// Slots are those of one node's server.
type Slots struct {
	Node  pgcluster.NodeID
	Peers func() []pgcluster.NodeID // the other members that have a PostgreSQL
	// Standby reports whether the server is a standby, where nobody streams through slots: they
	// keep WAL, and may be changed. It is asked while no other change is under way.
	Standby func() bool
	// Within runs do on a connection to a database of the server.
	Within func(ctx context.Context, database string, do func(*pgx.Conn) error) error

	Data    string // the server's directory
	Version func() pgcluster.Version
	Owner   userfs.Owner
	Log     *slog.Logger

	changing sync.Mutex // held while slots are looked at and changed
}

// Timeout bounds the work on slots. A walsender that has to end first may be
// busy writing to a peer that does not read.
const Timeout = 5 * time.Second

// askTimeout bounds a question that changes next to nothing.
const askTimeout = 2 * time.Second

// slot is a physical replication slot of ours.
type slot struct {
	name    string
	pid     int           // of the walsender that holds it, or 0
	lost    bool          // WAL that it should have kept is gone
	restart pgcluster.LSN // the oldest WAL that it keeps; 0 if none
}

// node returns the member that s is for.
func (s slot) node() pgcluster.NodeID {
	_, id, _ := pgcluster.ParseSlotName(s.name)
	return id
}

// usable reports whether s can stay as it is. One that lost its WAL is made anew,
// so that the next clone can stream through it.
func (s slot) usable() bool { return !s.lost || s.pid != 0 }

// Prepare makes the slots of epoch, for standbys to stream through, and ends every other one
// and what streams through it. It may be repeated, and mends what has changed since.
func (k *Slots) Prepare(ctx context.Context, conn *pgx.Conn, epoch uint64) error {
	if err := k.set(ctx, conn, epoch, func() bool { return true }); err != nil {
		return fmt.Errorf("slots of epoch %d: %w", epoch, err)
	}
	return k.endStrayWalsenders(ctx, conn, epoch)
}

// set makes the slots of epoch, one for each peer, the only ones of ours, if
// that is still wanted. A new slot keeps what an older one of the same peer has kept.
func (k *Slots) set(ctx context.Context, conn *pgx.Conn, epoch uint64, wanted func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	k.changing.Lock()
	defer k.changing.Unlock()
	if !wanted() {
		return nil
	}
	have, err := list(ctx, conn)
	if err != nil {
		return err
	}
	stays := map[string]bool{}
	for _, id := range k.Peers() {
		want := pgcluster.SlotName(epoch, id)
		stays[want] = true
		if s, ok := have[want]; ok && s.usable() {
			continue
		}
		if err := makeSlot(ctx, conn, want, have, oldestOf(have, id)); err != nil {
			return err
		}
	}
	for _, s := range have {
		if stays[s.name] {
			continue
		}
		if err := dropSlot(ctx, conn, s); err != nil {
			return err
		}
	}
	return nil
}

// oldestOf returns the slot of id that keeps the most.
func oldestOf(have map[string]slot, id pgcluster.NodeID) string {
	best := slot{}
	for _, s := range have {
		if s.node() == id && !s.lost && s.restart != 0 && (best.name == "" || s.restart < best.restart) {
			best = s
		}
	}
	return best.name
}

// makeSlot makes a slot that keeps WAL at once: what source keeps, or, if that is
// empty, all since the latest checkpoint.
func makeSlot(ctx context.Context, conn *pgx.Conn, name string, have map[string]slot, source string) error {
	if s, ok := have[name]; ok {
		if err := dropSlot(ctx, conn, s); err != nil {
			return err
		}
	}
	sql, args := "SELECT pg_create_physical_replication_slot($1, true)", []any{name}
	if source != "" {
		sql, args = "SELECT pg_copy_physical_replication_slot($2, $1, false)", []any{name, source}
	}
	if _, err := conn.Exec(ctx, sql, args...); err != nil {
		return fmt.Errorf("make slot %s: %w", name, err)
	}
	return nil
}

// dropSlot ends the walsender that holds the slot, and drops it. A standby that is faster to
// take it again is ended again.
func dropSlot(ctx context.Context, conn *pgx.Conn, s slot) error {
	err := poll.Until(ctx, 5*time.Millisecond, func(ctx context.Context) (bool, error) {
		_, err := conn.Exec(ctx, "SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = $1 AND active_pid IS NOT NULL", s.name)
		if err != nil {
			return false, err
		}
		_, err = conn.Exec(ctx, "SELECT pg_drop_replication_slot($1)", s.name)
		var refused *pgconn.PgError
		switch {
		case err == nil:
			return true, nil
		case errors.As(err, &refused) && refused.Code == "42704": // undefined_object
			return true, nil
		case errors.As(err, &refused) && refused.Code == "55006": // object_in_use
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

// list returns the slots that are the agent's, by name.
func list(ctx context.Context, conn *pgx.Conn) (map[string]slot, error) {
	rows, err := conn.Query(ctx, slotsSQL)
	if err != nil {
		return nil, fmt.Errorf("list slots: %w", err)
	}
	all, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (slot, error) {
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
	have := map[string]slot{}
	for _, s := range all {
		if s.node() != "" {
			have[s.name] = s
		}
	}
	return have, nil
}

// A walsender takes its slot before it leaves the state startup. Case does not matter
// to PostgreSQL when it looks for the standbys that a commit waits for.
const endStrayWalsendersSQL = `
SELECT pg_terminate_backend(r.pid)
FROM pg_stat_replication r
JOIN unnest($1::text[], $2::text[]) AS m (node, slot) ON lower(m.node COLLATE "C") = lower(r.application_name COLLATE "C")
WHERE r.state IN ('catchup', 'streaming')
  AND NOT EXISTS (SELECT FROM pg_replication_slots s WHERE s.slot_name = m.slot AND s.active_pid = r.pid)`

// endStrayWalsenders ends walsenders that call themselves a member and do not hold its
// slot. PostgreSQL would count them among those that a commit waits for.
func (k *Slots) endStrayWalsenders(ctx context.Context, conn *pgx.Conn, epoch uint64) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	names := map[string]string{}
	for _, id := range k.Peers() {
		names[string(id)] = pgcluster.SlotName(epoch, id)
	}
	ids := slices.Sorted(maps.Keys(names))
	slotNames := make([]string, len(ids))
	for i, id := range ids {
		slotNames[i] = names[id]
	}
	tag, err := conn.Exec(ctx, endStrayWalsendersSQL, ids, slotNames)
	if err != nil {
		return fmt.Errorf("look for walsenders without a slot: %w", err)
	}
	if n := tag.RowsAffected(); n > 0 {
		k.Log.WarnContext(ctx, "ended walsenders that streamed past the slots", "count", n)
	}
	return nil
}

// Rehearse asks on a standby all that a promotion asks of slots, and changes nothing.
func Rehearse(ctx context.Context, conn *pgx.Conn) error {
	if _, err := list(ctx, conn); err != nil {
		return err
	}
	if _, err := listLogical(ctx, conn); err != nil {
		return err
	}
	if _, err := conn.Exec(ctx, endStrayWalsendersSQL, []string{}, []string{}); err != nil {
		return fmt.Errorf("look for walsenders without a slot: %w", err)
	}
	return nil
}
