package columnar

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/internal/throttle"
)

// entriesSQL selects up to $5 entries of change_log that the snapshot $2 sees and the snapshot $1 does not see, after the entry
// ($3, $4). Unlike a sequence number or a time, a snapshot also accounts for transactions that commit late.
const entriesSQL = `
SELECT xid::text AS transaction, no, ascii(source::text), inserted, keys FROM (
	(SELECT * FROM change_log WHERE xid = ANY (ARRAY(SELECT pg_snapshot_xip($1::text::pg_snapshot))) AND (xid, no) > ($3::text::xid8, $4)
		AND pg_visible_in_snapshot(xid, $2::text::pg_snapshot) ORDER BY xid, no LIMIT $5)
	UNION ALL
	(SELECT * FROM change_log WHERE xid >= greatest(pg_snapshot_xmax($1::text::pg_snapshot), $3::text::xid8) AND (xid > $3::text::xid8 OR no > $4)
		AND xid < pg_snapshot_xmax($2::text::pg_snapshot) AND pg_visible_in_snapshot(xid, $2::text::pg_snapshot) ORDER BY xid, no LIMIT $5)
) entry
ORDER BY xid, no LIMIT $5`

// changes holds the changed keys of one table.
type changes struct {
	table

	keys     []rowKey        // without duplicates, in the order of the log
	replaces map[rowKey]bool // for each key, whether the copy may have rows with that key
}

func (c *changes) add(keys []byte, replaces bool) {
	for raw := range slices.Chunk(keys, c.keySize()) {
		var key rowKey
		copy(key[:], raw)
		before, isListed := c.replaces[key]
		if c.replaces[key] = before || replaces; !isListed {
			c.keys = append(c.keys, key)
		}
	}
}

// apply gives the changed rows of the copy their state in tx.
func (c *changes) apply(ctx context.Context, tx pgx.Tx, s *engine.Session) error {
	const keysPerInsert = 2000
	if len(c.keys) == 0 {
		return nil
	}
	replaced := slices.DeleteFunc(slices.Clone(c.keys), func(key rowKey) bool { return !c.replaces[key] })
	if err := throttle.YieldDuring(ctx, func() error { return c.deleteByKey(ctx, s, replaced) }); err != nil {
		return err
	}
	for keys := range slices.Chunk(c.keys, keysPerInsert) {
		rows, err := c.readGently(ctx, tx, keys)
		if err != nil {
			return err
		}
		if err := c.insert(ctx, s, rows); err != nil {
			return err
		}
	}
	return nil
}

// readGently is readByKey. PostgreSQL reads the rows at normal priority, so a routine step beside requests reads for about a millisecond at a
// time, and pauses for as long. The throttle paces a large step instead.
func (c *changes) readGently(ctx context.Context, tx pgx.Tx, keys []rowKey) (all engine.Rows, err error) {
	const keysPerQuery = 150
	if !throttle.HasRequests(ctx) || throttle.IsLimited(ctx) {
		return c.readByKey(ctx, tx, keys)
	}
	for part := range slices.Chunk(keys, keysPerQuery) {
		started := time.Now()
		rows, err := c.readByKey(ctx, tx, part)
		if err != nil {
			return all, err
		}
		all = engine.Rows{Types: rows.Types, Count: all.Count + rows.Count, Data: append(all.Data, rows.Data...)}
		pause(ctx, time.Since(started))
	}
	return all, nil
}

// batch is the work of one step.
type batch struct {
	tables  map[byte]*changes
	keys    int
	next    position // the position after the step
	isExact bool     // after the step, the copy equals the snapshot in which the batch was read
}

// readBatch reads the changes that follow p, until it has about maxKeys keys. snapshot is the snapshot of tx.
func readBatch(ctx context.Context, tx pgx.Tx, p position, snapshot string, maxKeys int) (batch, error) {
	b := batch{tables: map[byte]*changes{}, next: p}
	for _, t := range tables() {
		b.tables[t.source] = &changes{table: t, replaces: map[rowKey]bool{}}
	}
	cursor, pageSize := *cmp.Or(p.Backlog, &backlog{Target: snapshot, XID: "0"}), max(2, maxKeys/1000)
	for b.keys < maxKeys {
		var source byte
		var inserted bool
		var keys []byte
		rows, _ := tx.Query(ctx, entriesSQL, pgx.QueryExecModeCacheDescribe, p.Seen, cursor.Target, cursor.XID, cursor.No, pageSize) //nolint:rowserrcheck // ForEachRow returns the error.
		tag, err := pgx.ForEachRow(rows, []any{&cursor.XID, &cursor.No, &source, &inserted, &keys}, func() error {
			b.addEntry(source, inserted, keys, p.Ahead)
			return nil
		})
		if err != nil {
			return b, err
		}
		if tag.RowsAffected() < int64(pageSize) {
			b.isExact = p.Backlog == nil
			b.next.Seen, b.next.Backlog, b.next.Ahead = cursor.Target, nil, b.next.Ahead && !b.isExact
			return b, nil
		}
	}
	b.next.Backlog = &cursor
	return b, nil
}

// addEntry adds an entry of change_log. An insertion normally needs no search for earlier rows, which would scan the table.
func (b *batch) addEntry(source byte, inserted bool, keys []byte, isAhead bool) {
	c, ok := b.tables[source]
	if !ok { // The entry is from NoteEmptyPartition, or from a later release that copies more tables.
		return
	}
	c.add(keys, !inserted || isAhead || c.sharesKeys)
	b.keys += len(keys) / c.keySize()
	if !inserted {
		b.next.Ahead = true // The key may have been inserted again, in an entry that this batch does not reach.
		if b.next.DeletedAt.IsZero() {
			b.next.DeletedAt = time.Now()
		}
	}
}
