package slots

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Copies are the logical slots of a standby that are copies of its primary's. What it points
// to never changes.
type Copies struct {
	Since map[string]pgcluster.LSN `json:"since"`          // by name: all WAL from there on was replayed with the slot there
	Good  []string                 `json:"good,omitempty"` // their readers could go on here, sorted
	Epoch uint64                   `json:"epoch"`          // of the primary that Good was found with
}

// GoodIn returns the copies that may outlive a promotion of a node that followed in epoch last.
// If that was not the epoch in which they were compared, there are none: another primary may
// have removed from the catalogs what their readers need.
func (c *Copies) GoodIn(epoch uint64) []string {
	if c == nil || c.Epoch != epoch {
		return nil
	}
	return c.Good
}

// readersAhead is by how much WAL the reader of a slot may have been ahead of all standbys
// when its primary was lost, and still misses nothing.
const readersAhead = 4 << 20

// OutrunReaders moves the WAL of a primary that has just been promoted past the place up to
// which readers may have been sent the WAL of the one before. A reader that keeps its own
// place asks to go on from there, and PostgreSQL passes over every commit before it, also
// over those that the new primary has made there since.
func OutrunReaders(ctx context.Context, conn *pgx.Conn) error {
	// Rolled back: no reader is sent it.
	_, err := conn.PgConn().Exec(ctx, fmt.Sprintf("BEGIN; SELECT pg_logical_emit_message(true, 'xpd', repeat('.', %d)); ROLLBACK", readersAhead)).ReadAll()
	if err != nil {
		return fmt.Errorf("outrun the readers of logical slots: %w", err)
	}
	return nil
}

// logicalSlot is one on the primary, or a copy.
type logicalSlot struct {
	Name, Database, Plugin string
	Xmin                   uint32        // it needs all catalog rows of this transaction and later ones
	Restart                pgcluster.LSN // where decoding begins
	Confirmed              pgcluster.LSN // what its consumer has
	Lost                   bool          // WAL that it needs is gone
}

const logicalSQL = `
SELECT slot_name::text, database::text, plugin::text, catalog_xmin::text::int8, coalesce(restart_lsn::text, '0/0'),
	confirmed_flush_lsn::text, coalesce(wal_status = 'lost', false)
FROM pg_replication_slots
WHERE slot_type = 'logical' AND NOT temporary AND confirmed_flush_lsn IS NOT NULL AND catalog_xmin IS NOT NULL`

// listLogical returns the logical slots that are complete, by name.
func listLogical(ctx context.Context, conn *pgx.Conn) (map[string]logicalSlot, error) {
	rows, err := conn.Query(ctx, logicalSQL)
	if err != nil {
		return nil, fmt.Errorf("list logical slots: %w", err)
	}
	have := map[string]logicalSlot{}
	all, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (logicalSlot, error) {
		var s logicalSlot
		var restart, confirmed string
		if err := row.Scan(&s.Name, &s.Database, &s.Plugin, &s.Xmin, &restart, &confirmed, &s.Lost); err != nil {
			return s, err
		}
		var broken [2]error
		s.Restart, broken[0] = pgcluster.ParseLSN(restart)
		s.Confirmed, broken[1] = pgcluster.ParseLSN(confirmed)
		return s, errors.Join(broken[:]...)
	})
	if err != nil {
		return nil, fmt.Errorf("list logical slots: %w", err)
	}
	for _, s := range all {
		have[s.Name] = s
	}
	return have, nil
}

// Originals are the logical slots of a primary.
type Originals struct {
	slots map[string]logicalSlot
	held  uint32 // which transaction's rows of the catalogs the slot of this node holds back there, 0 for none
}

// ReadOriginals looks at the primary of epoch. What this node's own slot holds back is read
// first: what the slots need is held back from then on.
func (k *Slots) ReadOriginals(ctx context.Context, primary *pgx.Conn, epoch uint64) (Originals, error) {
	var o Originals
	var recovering bool
	err := primary.QueryRow(ctx, `SELECT pg_is_in_recovery(), coalesce(
	(SELECT catalog_xmin::text::int8 FROM pg_replication_slots WHERE slot_name = $1), 0)`,
		pgcluster.SlotName(epoch, k.Node)).Scan(&recovering, &o.held)
	if err == nil && recovering {
		err = errNotPromoted
	}
	if err != nil {
		return o, fmt.Errorf("look at the slots: %w", err)
	}
	o.slots, err = listLogical(ctx, primary)
	return o, err
}

var errNotPromoted = errors.New("it is not promoted yet")

// Follow lets a standby's copies follow their originals, finds out which of them are good, and
// drops those that are no longer copies of anything. Of had, Good are those that are good
// already. It also returns the originals that have no copy.
func (k *Slots) Follow(ctx context.Context, conn *pgx.Conn, o Originals, had Copies) (good, missing []string, err error) {
	err = k.dropOnStandby(ctx, conn, func(s logicalSlot) bool {
		_, ours := had.Since[s.Name]
		original, there := o.slots[s.Name]
		return ours && there && !s.Lost && original.Database == s.Database && original.Plugin == s.Plugin
	})
	if err != nil {
		return nil, nil, err
	}
	if err := k.advanceCopies(ctx, conn, o.slots, had.Good); err != nil {
		return nil, nil, err
	}
	// After the originals were looked at: see goodFor.
	have, err := listLogical(ctx, conn)
	if err != nil {
		return nil, nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(o.slots)) {
		s, ok := have[name]
		switch since, ours := had.Since[name]; {
		case !ok || !ours:
			missing = append(missing, name)
		case o.held == 0 || !notAfter(o.held, s.Xmin):
		case slices.Contains(had.Good, name) || s.goodFor(since, o.slots[name]):
			good = append(good, name)
		}
	}
	return good, missing, nil
}

// goodFor reports whether decoding could go on from a copy.
//
// It begins where the slot says, and skips transactions until it has a snapshot of what
// was under way there. A slot only moves to a place with such a snapshot; one that has
// moved past since did so here, and all WAL from there on was replayed with the slot there
// to keep what it needs.
//
// And no row of a catalog that it needs may be gone, or go. When the original was looked
// at, all were there that it needed then, so the copy may need no older ones. Since before
// that, the slot through which this node streams holds back what the copy needs: the caller
// has seen that hot_standby_feedback was heard.
func (s logicalSlot) goodFor(since pgcluster.LSN, original logicalSlot) bool {
	return s.Restart > since && notAfter(original.Xmin, s.Xmin)
}

// notAfter compares numbers of transactions, which go round.
func notAfter(x, y uint32) bool { return int32(y-x) >= 0 } //nolint:gosec // meant to wrap, as PostgreSQL does

// DropCopies drops the logical slots of a standby. They would keep WAL for nobody, and, should
// it be promoted, go on with a gap that their readers cannot see. It does nothing where
// PostgreSQL decodes on a standby: somebody may be using one.
func (k *Slots) DropCopies(ctx context.Context, conn *pgx.Conn) error {
	return k.dropOnStandby(ctx, conn, func(logicalSlot) bool { return false })
}

// KeepCopies drops the logical slots that are not among good, of a standby that is about to be
// promoted: they would go on with a gap.
func (k *Slots) KeepCopies(ctx context.Context, conn *pgx.Conn, good []string) error {
	k.changing.Lock()
	defer k.changing.Unlock()
	return k.dropLogical(ctx, conn, func(s logicalSlot) bool { return slices.Contains(good, s.Name) })
}

func (k *Slots) dropOnStandby(ctx context.Context, conn *pgx.Conn, keep func(logicalSlot) bool) error {
	k.changing.Lock()
	defer k.changing.Unlock()
	if !k.Standby() {
		return nil
	}
	return k.dropLogical(ctx, conn, keep)
}

const droppedSlot = "dropped a logical slot from which its consumer could not go on here; make it anew on the primary if it is gone there and still read"

func (k *Slots) dropLogical(ctx context.Context, conn *pgx.Conn, keep func(logicalSlot) bool) error {
	if k.Version().DecodesOnStandby { // and itself sees to it that none goes on with a gap
		return nil
	}
	have, err := listLogical(ctx, conn)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(have)) {
		if keep(have[name]) {
			continue
		}
		if err := dropSlot(ctx, conn, slot{name: name}); err != nil {
			return err
		}
		k.Log.WarnContext(ctx, droppedSlot, "slot", name)
	}
	return nil
}

// advanceCopies moves the copies on to what the readers of the originals have confirmed.
// One that is not good yet is decoded twice: of what it had not confirmed before,
// PostgreSQL notes the first place only that it could begin at the next time.
func (k *Slots) advanceCopies(ctx context.Context, conn *pgx.Conn, theirs map[string]logicalSlot, good []string) error {
	have, err := listLogical(ctx, conn)
	if err != nil {
		return err
	}
	databases := map[string][]logicalSlot{}
	for name, s := range have {
		original, there := theirs[name]
		if !there || original.Confirmed <= s.Confirmed {
			continue
		}
		s.Confirmed = original.Confirmed
		databases[s.Database] = append(databases[s.Database], s)
		if !slices.Contains(good, name) {
			databases[s.Database] = append(databases[s.Database], s)
		}
	}
	for database, slots := range databases {
		if err := k.advanceIn(ctx, database, slots); err != nil {
			return err
		}
	}
	return nil
}

// advanceIn moves slots of one database on to what they are given as confirmed, as far as
// that has been replayed: also if the node is promoted meanwhile, and writes other WAL there.
func (k *Slots) advanceIn(ctx context.Context, database string, slots []logicalSlot) error {
	return k.Within(ctx, database, func(conn *pgx.Conn) error {
		for _, s := range slots {
			_, err := conn.Exec(ctx, `
SELECT pg_replication_slot_advance(slot_name, least($2::text::pg_lsn, pg_last_wal_replay_lsn())) FROM pg_replication_slots
WHERE slot_name = $1 AND confirmed_flush_lsn <= $2::text::pg_lsn AND confirmed_flush_lsn <= pg_last_wal_replay_lsn()`, s.Name, s.Confirmed.String())
			if err != nil {
				return fmt.Errorf("advance the copy of logical slot %s: %w", s.Name, err)
			}
		}
		return nil
	})
}
