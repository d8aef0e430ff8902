package gaps

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// RecordSQL continues a WITH clause, and records the events of the query removed. That query must have the columns month, id, unit_key,
// type, occurred_at, order_id and items_total. The caller must add the number of events to moved_month.events in the same transaction.
const RecordSQL = `
listed AS (
	INSERT INTO removed_event (month, ids)
	SELECT month, array_agg(id) FROM (SELECT month, id, row_number() OVER () / 2000 AS chunk FROM removed) e GROUP BY chunk, month ORDER BY chunk
), bounded AS (
	UPDATE moved_month m SET listed = listed + e.events, first_at = least(first_at, e.earliest), last_at = greatest(last_at, e.latest), removed_at = now()
	FROM (SELECT month, count(*) AS events, min(occurred_at) AS earliest, max(occurred_at) AS latest FROM removed GROUP BY month) e
	WHERE m.month = e.month
), split AS (
	INSERT INTO split_order (event_id, occurred_at, month)
	SELECT later.id, later.occurred_at, e.month
	FROM removed e
	CROSS JOIN LATERAL (
		SELECT id, occurred_at FROM event
		WHERE unit_key = ANY ` + mergedKeysSQL + ` AND occurred_at > e.occurred_at AND order_id = e.order_id AND type = e.type AND items_total >= 0
		OFFSET 0
	) later
	WHERE e.type = 'purchase' AND e.order_id IS NOT NULL AND e.items_total >= 0 AND to_char(later.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM') > e.month
	ON CONFLICT DO NOTHING
)`

// findReturnedSQL selects a month in which the first listed event is back. One missing event proves that a month is incomplete, so
// the month's other events need not be checked before then.
const findReturnedSQL = `
SELECT m.month, head.no
FROM moved_month m
CROSS JOIN LATERAL (SELECT no, ids[1] AS id FROM removed_event WHERE month = m.month ORDER BY no LIMIT 1) head
WHERE EXISTS (SELECT FROM event WHERE id = head.id OFFSET 0) OR EXISTS (SELECT FROM erased_event WHERE id = head.id OFFSET 0)
LIMIT 1`

const (
	// pruneSQL deletes the IDs of the events that are back from one group. An import stores the events of an erased user under the
	// original ID, which the user's assignments no longer have, so such events still count as missing.
	pruneSQL = `
WITH listed AS (
	SELECT u.id, e.id IS NOT NULL OR EXISTS (SELECT FROM erased_event WHERE id = u.id OFFSET 0) AS is_back, e.occurred_at,
		CASE WHEN e.received_at > r.removed_at THEN erased_at(e.unit_key) END AS erased_at
	FROM removed_event r
	CROSS JOIN unnest(r.ids) u (id)
	LEFT JOIN LATERAL (SELECT * FROM event WHERE id = u.id LIMIT 1) e ON true
	WHERE r.month = $1 AND r.no = $2
), erased AS (
	INSERT INTO erased_event (id, erased_at, month) SELECT id, erased_at, $1 FROM listed WHERE occurred_at <= erased_at ON CONFLICT DO NOTHING
)
UPDATE removed_event SET ids = ARRAY(SELECT id FROM listed WHERE NOT is_back) WHERE month = $1 AND no = $2`

	// completeSQL resets a month that has no restorable events left. The orders of erased users may still be split.
	completeSQL = `
WITH complete AS (
	UPDATE moved_month SET events = 0, listed = 0, checksum = 0, first_at = NULL, last_at = NULL
	WHERE month = $1 AND NOT EXISTS (SELECT FROM incomplete_month WHERE month = $1 AND is_restorable)
	RETURNING month
)
DELETE FROM split_order s USING complete
WHERE s.month = complete.month AND NOT EXISTS (SELECT FROM event e WHERE id = s.event_id AND NOT EXISTS (SELECT FROM unit WHERE key = e.unit_key))`
)

// Group identifies a group of IDs in the list of removed events.
type Group struct {
	month string
	no    int64
}

// FindReturned returns a group with events that are in the database again, however they came back.
func FindReturned(ctx context.Context, c *pgx.Conn) (g Group, found bool, err error) {
	if err = c.QueryRow(ctx, findReturnedSQL).Scan(&g.month, &g.no); errors.Is(err, pgx.ErrNoRows) {
		return g, false, nil
	} else if err != nil {
		return g, false, fmt.Errorf("cannot check whether removed events are back: %w", err)
	}
	return g, true, nil
}

// Prune takes the events that are back off the list. It marks the group's month as complete if no event is left.
func (g Group) Prune(ctx context.Context, tx pgx.Tx) error {
	var b pgx.Batch
	b.Queue(`SELECT FROM moved_month WHERE month = $1 FOR UPDATE`, g.month) // The lock excludes a removal.
	b.Queue(pruneSQL, g.month, g.no)
	b.Queue(`DELETE FROM removed_event WHERE month = $1 AND no = $2 AND ids = '{}'`, g.month, g.no)
	b.Queue(completeSQL, g.month)
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return fmt.Errorf("update the list of the removed events of %s: %w", g.month, err)
	}
	return nil
}
