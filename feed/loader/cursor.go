package loader

import (
	"context"
	"fmt"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/internal/pgsource"
)

// cursor is a row of feed_cursor: the progress of a feed that reads a query. The migration describes the columns.
type cursor struct {
	Feed           int32
	IsReload       bool
	Origin, Source string
	Type           pgsource.CursorType
	Position       *int64
	RereadFrom     int64
	Batches        int64
	Revision       uuid.UUID // zero if the row does not exist yet
}

const cursorColumns = `feed, is_reload, origin, source, type, position, reread_from, batches, revision`

// readCursor returns the feed's regular cursor, or the cursor of its reload.
func (r *run) readCursor(ctx context.Context, isReload bool) (cursor, error) {
	rows, err := queryRows[cursor](ctx, r.o.Store.DB, `SELECT `+cursorColumns+` FROM feed_cursor WHERE feed = $1 AND is_reload = $2`, r.id, isReload)
	if err != nil || len(rows) == 0 {
		return cursor{Feed: r.id, IsReload: isReload}, err
	}
	return rows[0], nil
}

// replace stores next, which has a new revision, in the place of c. The caller holds the lock on the feed. replace returns false if an earlier
// attempt of the transaction has committed, and errSuperseded if another run has changed the cursor.
func (c cursor) replace(ctx context.Context, tx pgx.Tx, next cursor) (bool, error) {
	var stored uuid.UUID
	err := tx.QueryRow(ctx, `SELECT coalesce((SELECT revision FROM feed_cursor WHERE feed = $1 AND is_reload = $2), $3)`, c.Feed, c.IsReload, uuid.Nil).Scan(&stored)
	switch {
	case err != nil, stored == next.Revision:
		return false, err
	case stored != c.Revision:
		return false, errSuperseded
	}
	var b pgx.Batch
	b.Queue(`INSERT INTO feed_cursor (`+cursorColumns+`) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)
		ON CONFLICT (feed, is_reload) DO UPDATE SET (origin, source, type, position, reread_from, batches, revision) = ($3, $4, $5, $6, $7, $8, $9)`,
		c.Feed, c.IsReload, next.Origin, next.Source, next.Type, next.Position, next.RereadFrom, next.Batches, next.Revision)
	if next.Origin != c.Origin {
		b.Queue(`DELETE FROM feed_seen_row WHERE feed = $1 AND is_reload = $2`, c.Feed, c.IsReload)
	} else if next.RereadFrom > c.RereadFrom {
		from, to := pgsource.StartOf(c.RereadFrom), pgsource.StartOf(next.RereadFrom)
		b.Queue(`DELETE `+seenInRangeSQL, c.Feed, c.IsReload, from[:], to[:])
	}
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return false, fmt.Errorf("store the cursor: %w", err)
	}
	return true, nil
}

// resetReload makes the next run start a reload from the beginning of its range. It fails if the feed has an integer cursor.
func resetReload(ctx context.Context, tx pgx.Tx, feedID int32, from feed.From) error {
	var isInteger bool
	err := tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM feed_cursor WHERE feed = $1 AND NOT is_reload AND type = $2)`, feedID, pgsource.Integer).Scan(&isInteger)
	if err != nil {
		return err
	} else if isInteger {
		return newInvalidError("cannot reload a time range, because its cursor %s is an integer: change from.start_id to load the rows from that ID again", from.Cursor)
	}
	_, err = tx.Exec(ctx, `UPDATE feed_cursor SET origin = '', revision = $2 WHERE feed = $1 AND is_reload`, feedID, uuid.New())
	return err
}

// seenInRangeSQL selects a cursor's processed rows in a range of keys.
const seenInRangeSQL = `FROM feed_seen_row WHERE feed = $1 AND is_reload = $2 AND key > $3 AND key <= $4`

func listKeys(rows []pgsource.Row) [][]byte {
	keys := make([][]byte, len(rows))
	for i := range rows {
		keys[i] = rows[i].Key[:]
	}
	return keys
}

// findUnseen returns the rows of a batch that the feed has not processed yet. hasVanished is true if the source no longer has
// some processed rows of the batch's key range.
func (r *run) findUnseen(ctx context.Context, c cursor, b pgsource.Batch) (unseen []pgsource.Row, hasVanished bool, err error) {
	found, err := queryRows[struct {
		Count int
		Keys  [][]byte
	}](ctx, r.o.Store.DB, `SELECT count(*), array_agg(key) FILTER (WHERE key IN (SELECT unnest($5::bytea[]))) `+seenInRangeSQL,
		c.Feed, c.IsReload, b.After[:], b.Through[:], listKeys(b.Rows))
	if err != nil {
		return nil, false, fmt.Errorf("look up the rows that are already processed: %w", err)
	}
	seen := make(map[pgsource.Key]bool, len(found[0].Keys))
	for _, key := range found[0].Keys {
		seen[pgsource.Key(key)] = true
	}
	for _, row := range b.Rows {
		if !seen[row.Key] {
			unseen = append(unseen, row)
		}
	}
	return unseen, found[0].Count > len(seen), nil
}

// recordSeen records the unseen rows of a batch that the next run will read again. It also forgets the rows that have left the
// batch's key range, so that a row which returns to its earlier values is loaded again.
func (c cursor) recordSeen(ctx context.Context, tx pgx.Tx, batch pgsource.Batch, unseen []pgsource.Row) error {
	rereadFrom := pgsource.StartOf(c.RereadFrom)
	var b pgx.Batch
	b.Queue(`DELETE `+seenInRangeSQL+` AND key NOT IN (SELECT unnest($5::bytea[]))`, c.Feed, c.IsReload, batch.After[:], batch.Through[:], listKeys(batch.Rows))
	b.Queue(`INSERT INTO feed_seen_row SELECT $1, $2, key FROM unnest($3::bytea[]) key WHERE key > $4`, c.Feed, c.IsReload, listKeys(unseen), rereadFrom[:])
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return fmt.Errorf("record the processed rows: %w", err)
	}
	return nil
}
