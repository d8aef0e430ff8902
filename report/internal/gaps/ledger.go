package gaps

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/ordertable"
)

// fingerprintSQL is a hash of the values of the event e that results depend on, and that an import can bring back.
const (
	fingerprintSQL = fingerprintStartSQL + `e.properties` + fingerprintEndSQL

	fingerprintStartSQL = `('x' || left(md5(ROW(e.unit_key, e.type, extract(epoch FROM e.occurred_at), e.value, e.items_total, nullif(e.discounts, 0),
	e.currency, e.order_id, nullif(`
	fingerprintEndSQL = `, '{}'))::text), 8))::bit(32)::integer`
)

// LaterTotalsSQL follows a FROM item e with events, and joins each order total with the order's totals of later months. Callers can
// append further conditions.
const LaterTotalsSQL = `
	CROSS JOIN LATERAL (
		SELECT id, occurred_at FROM event
		WHERE unit_key = ANY ` + MergedKeysSQL + ` AND order_id = e.order_id AND type = e.type AND items_total >= 0
			AND occurred_at >= (date_trunc('month', e.occurred_at AT TIME ZONE 'UTC') + interval '1 month') AT TIME ZONE 'UTC'
		OFFSET 0
	) later
	WHERE e.type = 'purchase' AND e.order_id IS NOT NULL AND e.items_total >= 0`

// RecordSQL continues a WITH clause, and records the events of the query removed. That query must have the column month and the columns
// of the table event. The caller must add the number of events to moved_month.events in the same transaction.
const RecordSQL = `
listed AS (
	INSERT INTO removed_event (month, ids, hashes, void_types, senders, sent_at)
	SELECT month, array_agg(id), array_agg(` + fingerprintSQL + `), array_agg(CASE WHEN type LIKE '(%' THEN type END), array_agg(nullif(sender, 1)),
		array_agg(CASE WHEN order_id IS NOT NULL THEN coalesce(created_at, received_at) END)
	FROM (SELECT *, row_number() OVER () / 2000 AS chunk FROM removed) e
	GROUP BY chunk, month
	ORDER BY chunk
), bounded AS (
	UPDATE moved_month m SET listed = listed + e.events, first_at = least(first_at, e.earliest), last_at = greatest(last_at, e.latest), removed_at = now()
	FROM (SELECT month, count(*) AS events, min(occurred_at) AS earliest, max(occurred_at) AS latest FROM removed GROUP BY month) e
	WHERE m.month = e.month
), orders AS (
	INSERT INTO removed_order (hash, month, is_anonymous)
	SELECT coalesce(` + ordertable.AnonymousIDSQL + `, e.order_id)::uuid, e.month, u.key IS NULL
	FROM removed e LEFT JOIN unit u ON u.key = e.unit_key
	WHERE e.type = 'purchase' AND e.items_total >= 0 AND e.order_id IS NOT NULL
		AND (u.key IS NOT NULL OR ` + ordertable.IndexedSQL + ` AND e.order_id ~ '^[0-9a-f]{32}$')
	ON CONFLICT DO NOTHING
), split AS (
	INSERT INTO split_order (event_id, occurred_at, month)
	SELECT later.id, later.occurred_at, e.month
	FROM removed e` + LaterTotalsSQL + `
	ON CONFLICT DO NOTHING
)`

// checkListedSQL follows the FROM items r, a group, and u, one of its listed events. It joins the stored event e, and the row state.
//
// An event with its original arrival time has come from an archive file. Any other event was imported again, and is back only if it
// has the same values, or if its values no longer matter or were anonymized. An import stores the events of an erased user under the
// original ID, which the user's assignments no longer have, so such events are recorded as erased.
const checkListedSQL = `
	LEFT JOIN LATERAL (
		SELECT *, received_at > r.removed_at AS is_imported, CASE WHEN received_at > r.removed_at THEN erased_at(unit_key) END AS erased_at
		FROM event WHERE id = u.id LIMIT 1
	) e ON true
	LEFT JOIN LATERAL (` + guessedPropertiesSQL + `) guessed ON true
	CROSS JOIN LATERAL (
		SELECT e.id IS NOT NULL AND (
			NOT e.is_imported OR u.hash = ` + fingerprintSQL + ` OR u.void_type IS NOT NULL OR e.type LIKE '(%' OR e.occurred_at <= e.erased_at
			OR guessed.properties IS NOT NULL OR NOT EXISTS (SELECT FROM unit WHERE key = e.unit_key OFFSET 0)
		) OR EXISTS (SELECT FROM erased_event WHERE id = u.id OFFSET 0) AS is_back
	) state`

// findReturnedSQL selects a month in which the first listed event is back. One missing event proves that a month is incomplete, so
// the month's other events need not be checked before then.
const findReturnedSQL = `
SELECT m.month, r.no
FROM moved_month m
CROSS JOIN LATERAL (SELECT * FROM removed_event WHERE month = m.month ORDER BY no LIMIT 1) r
CROSS JOIN LATERAL (SELECT r.ids[1] AS id, r.hashes[1] AS hash, r.void_types[1] AS void_type) u` + checkListedSQL + `
WHERE state.is_back
LIMIT 1`

const (
	// pruneSQL takes the events that are back out of one group. It voids these events again if they were void, and gives imported
	// events their original sender, their original property types and their place among the events of their order.
	pruneSQL = `
WITH listed AS (
	SELECT u.*, state.is_back, e.is_imported, e.occurred_at, e.erased_at, guessed.properties
	FROM removed_event r
	CROSS JOIN unnest(r.ids, r.hashes, r.void_types, r.senders, r.sent_at) u (id, hash, void_type, sender, sent_at)` + checkListedSQL + `
	WHERE r.month = $1 AND r.no = $2
), erased AS (
	INSERT INTO erased_event (id, erased_at, month) SELECT id, erased_at, $1 FROM listed WHERE occurred_at <= erased_at ON CONFLICT DO NOTHING
), repaired AS (
	UPDATE event e SET type = coalesce(u.void_type, e.type), sender = coalesce(u.sender, e.sender), created_at = least(e.created_at, u.sent_at),
		properties = coalesce(u.properties, e.properties)
	FROM listed u
	WHERE e.id = u.id AND u.is_back AND (u.void_type IS NOT NULL OR u.is_imported AND num_nonnulls(u.sender, u.sent_at, u.properties) > 0)
		AND (u.is_imported OR e.type <> u.void_type)
), emptied AS (
	DELETE FROM removed_event WHERE month = $1 AND no = $2 AND (SELECT bool_and(is_back) FROM listed)
)
UPDATE removed_event SET (ids, hashes, void_types, senders, sent_at) =
	(SELECT array_agg(id), array_agg(hash), array_agg(void_type), array_agg(sender), array_agg(sent_at) FROM listed WHERE NOT is_back)
WHERE month = $1 AND no = $2 AND NOT (SELECT bool_and(is_back) FROM listed)`

	// completeSQL resets a month that has no restorable events left. The orders of erased users may still be split.
	completeSQL = `
WITH complete AS (
	UPDATE moved_month SET events = 0, listed = 0, checksum = 0, first_at = NULL, last_at = NULL
	WHERE month = $1 AND NOT EXISTS (SELECT FROM incomplete_month WHERE month = $1 AND is_restorable)
	RETURNING month
), orders AS (
	DELETE FROM removed_order o USING complete WHERE o.month = complete.month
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
	b.Queue(completeSQL, g.month)
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return fmt.Errorf("update the list of the removed events of %s: %w", g.month, err)
	}
	return nil
}
