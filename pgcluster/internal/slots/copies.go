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

// Copies describes the logical slots on a standby that are copies of the primary's slots. A Copies value is immutable
// once shared.
type Copies struct {
	Since map[string]pgcluster.LSN `json:"since"`          // by slot name: the LSN from which all WAL was replayed while the copy existed
	Good  []string                 `json:"good,omitempty"` // sorted names of the resumable copies, from which consumers would miss no changes
	Epoch uint64                   `json:"epoch"`          // epoch of the primary against which Good was verified
}

// ResumableIn returns the copies that may survive the promotion of a node that last followed the given epoch. It returns nil
// if the copies were verified in another epoch, because another primary may have removed catalog rows that their
// consumers need.
func (c *Copies) ResumableIn(epoch uint64) []string {
	if c == nil || c.Epoch != epoch {
		return nil
	}
	return c.Good
}

// maxConsumerLead is how many bytes of WAL a slot's consumer can be ahead of all standbys at a failover without missing
// changes.
const maxConsumerLead = 4 << 20

// AdvancePastConsumers advances the WAL of a newly promoted primary beyond any LSN that consumers of logical slots may have
// received from the old primary. A consumer that stores its own position resumes from there, and PostgreSQL skips all
// earlier commits, including those of the new primary.
func AdvancePastConsumers(ctx context.Context, conn *pgx.Conn) error {
	// The transaction is rolled back, so no consumer receives the message.
	_, err := conn.PgConn().Exec(ctx, fmt.Sprintf("BEGIN; SELECT pg_logical_emit_message(true, 'xpd', repeat('.', %d)); ROLLBACK", maxConsumerLead)).ReadAll()
	if err != nil {
		return fmt.Errorf("cannot advance the WAL past the consumers of logical slots: %w", err)
	}
	return nil
}

// logicalSlot is a logical replication slot on the primary, or its copy on a standby.
type logicalSlot struct {
	Name, Database, Plugin string
	Xmin                   uint32        // catalog_xmin: the oldest transaction whose catalog rows the slot needs
	Restart                pgcluster.LSN // where decoding begins
	Confirmed              pgcluster.LSN // the position that the consumer has confirmed
	Lost                   bool          // WAL that the slot needs was removed
}

const logicalSQL = `
SELECT slot_name::text, database::text, plugin::text, catalog_xmin::text::int8, coalesce(restart_lsn::text, '0/0'),
	confirmed_flush_lsn::text, coalesce(wal_status = 'lost', false)
FROM pg_replication_slots
WHERE slot_type = 'logical' AND NOT temporary AND confirmed_flush_lsn IS NOT NULL AND catalog_xmin IS NOT NULL`

// listLogical returns the fully created logical slots, by name.
func listLogical(ctx context.Context, conn *pgx.Conn) (map[string]logicalSlot, error) {
	rows, err := conn.Query(ctx, logicalSQL)
	if err != nil {
		return nil, fmt.Errorf("list logical slots: %w", err)
	}
	existing := map[string]logicalSlot{}
	slots, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (logicalSlot, error) {
		var s logicalSlot
		var restart, confirmed string
		if err := row.Scan(&s.Name, &s.Database, &s.Plugin, &s.Xmin, &restart, &confirmed, &s.Lost); err != nil {
			return s, err
		}
		var parseErrs [2]error
		s.Restart, parseErrs[0] = pgcluster.ParseLSN(restart)
		s.Confirmed, parseErrs[1] = pgcluster.ParseLSN(confirmed)
		return s, errors.Join(parseErrs[:]...)
	})
	if err != nil {
		return nil, fmt.Errorf("list logical slots: %w", err)
	}
	for _, s := range slots {
		existing[s.Name] = s
	}
	return existing, nil
}

// Originals are the logical slots of a primary, of which a standby holds copies.
type Originals struct {
	slots        map[string]logicalSlot
	retainedXmin uint32 // catalog_xmin of this node's physical slot on the primary; 0 if none
}

// ReadOriginals reads the logical slots of the given epoch's primary. It first reads the catalog_xmin of this node's
// physical slot, so that the catalog rows which the logical slots need are known to be retained from then on.
func (m *Slots) ReadOriginals(ctx context.Context, primary *pgx.Conn, epoch uint64) (Originals, error) {
	var o Originals
	var recovering bool
	err := primary.QueryRow(ctx, `SELECT pg_is_in_recovery(), coalesce(
	(SELECT catalog_xmin::text::int8 FROM pg_replication_slots WHERE slot_name = $1), 0)`,
		pgcluster.SlotName(epoch, m.Node)).Scan(&recovering, &o.retainedXmin)
	if err == nil && recovering {
		err = errNotPromoted
	}
	if err != nil {
		return o, fmt.Errorf("read the primary's replication slots: %w", err)
	}
	o.slots, err = listLogical(ctx, primary)
	return o, err
}

var errNotPromoted = errors.New("the new primary has not been promoted yet")

// SyncCopies advances a standby's copies to the positions of their originals, and drops the copies that are lost or no
// longer match an original. It returns the copies from which consumers could resume, and the originals that have
// no copy. previous.Good lists the copies that were already verified.
func (m *Slots) SyncCopies(ctx context.Context, conn *pgx.Conn, o Originals, previous Copies) (resumable, missing []string, err error) {
	err = m.dropOnStandby(ctx, conn, func(s logicalSlot) bool {
		_, isCopy := previous.Since[s.Name]
		original, exists := o.slots[s.Name]
		return isCopy && exists && !s.Lost && original.Database == s.Database && original.Plugin == s.Plugin
	})
	if err != nil {
		return nil, nil, err
	}
	if err := m.advanceCopies(ctx, conn, o.slots, previous.Good); err != nil {
		return nil, nil, err
	}
	// The copies must be read after the originals. See canResume.
	existing, err := listLogical(ctx, conn)
	if err != nil {
		return nil, nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(o.slots)) {
		s, ok := existing[name]
		switch since, isCopy := previous.Since[name]; {
		case !ok || !isCopy:
			missing = append(missing, name)
		case o.retainedXmin == 0 || !xidAtMost(o.retainedXmin, s.Xmin):
		case slices.Contains(previous.Good, name) || s.canResume(since, o.slots[name]):
			resumable = append(resumable, name)
		}
	}
	return resumable, missing, nil
}

// canResume reports whether decoding could safely resume from the copy s. since is the copy's entry in Copies.Since, and
// original is the slot on the primary. There are two conditions.
//
// First, the restart LSN must be after since. Decoding starts at the restart LSN and skips transactions until it has a
// consistent snapshot. A slot advances only to a position with such a snapshot. A copy that is beyond since has
// advanced on this node, and has protected what it needs during the replay of all later WAL.
//
// Second, the catalog rows that the copy needs must exist and be retained. All rows that the original needed existed
// when the original was read, so the copy must not need older rows. This node's physical slot was already retaining the
// rows before that read: the caller has verified that hot_standby_feedback reached the primary.
func (s logicalSlot) canResume(since pgcluster.LSN, original logicalSlot) bool {
	return s.Restart > since && xidAtMost(original.Xmin, s.Xmin)
}

// xidAtMost reports whether transaction ID x precedes or equals y, allowing for wraparound.
func xidAtMost(x, y uint32) bool { return int32(y-x) >= 0 } //nolint:gosec // meant to wrap, as PostgreSQL does

// DropCopies drops the logical slots of a standby. Such slots would retain WAL for no consumer, and after a promotion
// they would resume with a gap that consumers cannot detect. DropCopies does nothing on versions that can decode on a
// standby, where a slot may be in use.
func (m *Slots) DropCopies(ctx context.Context, conn *pgx.Conn) error {
	return m.dropOnStandby(ctx, conn, func(logicalSlot) bool { return false })
}

// DropCopiesExcept drops the logical slots that are not in resumable from a standby that is about to be promoted. These slots
// would resume with a gap.
func (m *Slots) DropCopiesExcept(ctx context.Context, conn *pgx.Conn, resumable []string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.dropLogical(ctx, conn, func(s logicalSlot) bool { return slices.Contains(resumable, s.Name) })
}

// dropOnStandby drops the logical slots for which keep returns false. It does nothing unless the server is a standby, and nothing
// on versions that can decode on a standby.
func (m *Slots) dropOnStandby(ctx context.Context, conn *pgx.Conn, keep func(logicalSlot) bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.Standby() {
		return nil
	}
	return m.dropLogical(ctx, conn, keep)
}

const droppedSlotMessage = "dropped a logical slot that its consumer could not safely resume from on this node; " +
	"if the slot is still needed and is missing on the primary, recreate it there"

func (m *Slots) dropLogical(ctx context.Context, conn *pgx.Conn, keep func(logicalSlot) bool) error {
	if m.Version().DecodesOnStandby { // These versions prevent gaps themselves.
		return nil
	}
	existing, err := listLogical(ctx, conn)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(existing)) {
		if keep(existing[name]) {
			continue
		}
		if err := dropSlot(ctx, conn, slot{name: name}); err != nil {
			return err
		}
		m.Log.WarnContext(ctx, droppedSlotMessage, "slot", name)
	}
	return nil
}

// advanceCopies advances the copies to the positions that the consumers of the originals have confirmed. A copy that is
// not yet resumable is advanced twice, because in previously unconfirmed WAL, PostgreSQL records only the first candidate
// for the restart LSN.
func (m *Slots) advanceCopies(ctx context.Context, conn *pgx.Conn, originals map[string]logicalSlot, resumable []string) error {
	existing, err := listLogical(ctx, conn)
	if err != nil {
		return err
	}
	databases := map[string][]logicalSlot{}
	for name, s := range existing {
		original, exists := originals[name]
		if !exists || original.Confirmed <= s.Confirmed {
			continue
		}
		s.Confirmed = original.Confirmed
		databases[s.Database] = append(databases[s.Database], s)
		if !slices.Contains(resumable, name) {
			databases[s.Database] = append(databases[s.Database], s)
		}
	}
	for database, slots := range databases {
		if err := m.advanceInDatabase(ctx, database, slots); err != nil {
			return err
		}
	}
	return nil
}

// advanceInDatabase advances slots of one database to their Confirmed positions, but not beyond the replayed WAL. The
// limit also holds if the node is promoted meanwhile and writes different WAL at those positions.
func (m *Slots) advanceInDatabase(ctx context.Context, database string, slots []logicalSlot) error {
	return m.WithConn(ctx, database, func(conn *pgx.Conn) error {
		for _, s := range slots {
			_, err := conn.Exec(ctx, `
SELECT pg_replication_slot_advance(slot_name, least($2::text::pg_lsn, pg_last_wal_replay_lsn())) FROM pg_replication_slots
WHERE slot_name = $1 AND confirmed_flush_lsn <= $2::text::pg_lsn AND confirmed_flush_lsn <= pg_last_wal_replay_lsn()`, s.Name, s.Confirmed.String())
			if err != nil {
				return fmt.Errorf("cannot advance the copy of logical slot %s: %w", s.Name, err)
			}
		}
		return nil
	})
}
