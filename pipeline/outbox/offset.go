package outbox

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/pipeline"
)

// Writer runs a function on the primary, and may run it again if the outcome was lost. It returns nil only once the
// function's writes would survive a failover. When ctx ends, Do may abandon an attempt and return while the function is still
// running, so after an error the caller must not read the variables that the function writes.
type Writer interface {
	Do(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error
}

// Tables lists the tables that At reads, in the syntax of LOCK TABLE. outbox holds the changes. The single row of stream holds
// the latest export offset (pipeline.Place): the position (sequence number) of the last change, and the generation of that
// numbering, which changes when the numbering restarts.
const Tables = "outbox, stream"

// timelineSQL is the current timeline of a primary. Every operation that can lose committed changes, such as a restore,
// starts a new timeline.
const timelineSQL = `('x' || left(pg_walfile_name(pg_current_wal_insert_lsn()), 8))::bit(32)::bigint`

// transact runs fn in a transaction whose commit waits for the standbys, even if fn only reads. It disables sequential
// scans, because the outbox changes size too quickly for planner statistics to be right.
func transact(ctx context.Context, db Writer, fn pgtx.Func) error {
	return pgtx.Write(ctx, db, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `
SELECT set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true), pg_logical_emit_message(true, 'xpd', '')`)
		if err != nil {
			return err
		}
		return fn(ctx, tx)
	})
}

// unnumberedSQL is the table and condition for the outbox rows that have no position yet. All rows of the
// transactions before stream.open_xid have positions. The bound on xid skips dead rows that a long transaction, such as
// pg_dump's, prevents from being vacuumed.
const unnumberedSQL = `outbox WHERE position IS NULL AND xid >= (SELECT open_xid FROM stream)`

// assignPositionsSQL assigns positions to the rows with the IDs $1, or to all committed rows if $1 is null. The rows of
// a transaction stay together, and transactions are ordered by their last writes. A transaction that waited for
// another's lock, or saw its rows, therefore comes after it.
//
// An outbox row holds n changes of size bytes in total, and gets the position of its last change. The statement returns the new
// latest position and the number of outbox rows that it has numbered (parts).
const assignPositionsSQL = `
WITH waiting AS (
	SELECT id, n, size, max(id) OVER (PARTITION BY xid) AS last
	FROM ` + unnumberedSQL + ` AND ($1::bigint[] IS NULL OR id IN (SELECT unnest($1::bigint[])))
), numbered AS (
	SELECT id, sum(n) OVER so_far AS rows, sum(size) OVER so_far - size AS bytes FROM waiting WINDOW so_far AS (ORDER BY last, id)
), placed AS (
	UPDATE outbox o SET position = s.position + numbered.rows, bytes_before = s.bytes + numbered.bytes
	FROM numbered, stream s
	WHERE o.id = numbered.id
	RETURNING o.n, o.size
)
UPDATE stream SET position = position + total.n, bytes = bytes + total.size,
	open_xid = CASE WHEN $1::bigint[] IS NULL THEN pg_snapshot_xmin(pg_current_snapshot()) ELSE open_xid END
FROM (SELECT coalesce(sum(n), 0) AS n, coalesce(sum(size), 0) AS size, count(*) AS parts FROM placed) total
RETURNING position, total.parts`

// assignPositions runs assignPositionsSQL for the outbox rows in ids, or for all committed rows if ids is nil. It returns
// the new latest position and the number of numbered outbox rows. The caller must hold the lock on the row of the stream table.
func assignPositions(ctx context.Context, tx pgx.Tx, ids []int64) (position int64, numbered int, err error) {
	err = tx.QueryRow(ctx, assignPositionsSQL, ids).Scan(&position, &numbered)
	return position, numbered, err
}

// Limits on the work that At does to determine an offset.
const (
	offsetAttempts = 5
	claimTimeout   = 2 * time.Second
	maxUnnumbered  = 100_000
)

var errPositionConflict = errors.New("another transaction has assigned positions in the meantime")

// At runs fn in a repeatable-read transaction on c, and passes the export offset that matches the transaction's
// snapshot exactly. The offset is nil if there is no sink, if db is nil, or if the offset cannot be determined, for example
// while the primary accepts no writes. c may be connected to a standby.
//
// If the snapshot contains changes without a position, At assigns them the next positions through db. Concurrent
// writers do not wait for that.
func At(ctx context.Context, c *pgx.Conn, mode pgx.TxAccessMode, db Writer, fn func(tx pgx.Tx, offset *pipeline.Place) error) error {
	for attempt := 1; ; attempt++ {
		err := pgx.BeginTxFunc(ctx, c, pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: mode}, func(tx pgx.Tx) error {
			var offset pipeline.Place
			var unnumbered []int64
			err := tx.QueryRow(ctx, `SELECT generation, position, ARRAY(SELECT id FROM `+unnumberedSQL+` LIMIT $1) FROM stream`, maxUnnumbered).
				Scan(&offset.Generation, &offset.Position, &unnumbered)
			switch {
			case errors.Is(err, pgx.ErrNoRows), db == nil, len(unnumbered) == maxUnnumbered:
				return fn(tx, nil)
			case err != nil:
				return fmt.Errorf("read the export offset: %w", err)
			case len(unnumbered) == 0:
				return fn(tx, &offset)
			}
			offset.Position, err = claimPositions(ctx, db, offset, unnumbered)
			switch {
			case err == nil:
				return fn(tx, &offset)
			case errors.Is(err, errPositionConflict) && attempt < offsetAttempts:
				return err
			}
			return fn(tx, nil)
		})
		if !errors.Is(err, errPositionConflict) {
			return err
		}
	}
}

// claimPositions assigns the positions that follow the offset after to exactly the given rows, and returns the last
// position. It returns errPositionConflict if the stream is no longer at that offset.
func claimPositions(ctx context.Context, db Writer, after pipeline.Place, ids []int64) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	last := new(int64) // on the heap, because an abandoned attempt may still write to it
	err := transact(ctx, db, func(ctx context.Context, tx pgx.Tx) error {
		tag, err := tx.Exec(ctx, `SELECT FROM stream WHERE (generation, position, timeline) = ($1, $2, `+timelineSQL+`) FOR UPDATE`, after.Generation, after.Position)
		if err != nil {
			return err
		}
		numbered := 0
		if tag.RowsAffected() == 1 {
			*last, numbered, err = assignPositions(ctx, tx, ids)
		}
		if err == nil && numbered != len(ids) {
			return errPositionConflict
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	return *last, nil
}

// Any reports whether any sink exists. The table "feeding" has a row exactly while that is the case.
func Any(ctx context.Context, db Writer) (bool, error) {
	exists := new(bool)
	err := db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, `SELECT EXISTS (SELECT FROM feeding)`).Scan(exists)
	})
	return err == nil && *exists, err
}
