package inputs

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/dblock"
)

// recordSQL returns a statement that records the changes of the kind $1 that a query selects, as the columns subject and since.
//
// The lock lasts until the commit, so the numbers of one kind become visible in their order. No transaction of a request takes that
// lock. Changes within one minute of event time share a row, so a frequent writer adds few rows.
func recordSQL(changes string) string {
	return `
INSERT INTO input_change (kind, subject, since)
SELECT $1, subject, since FROM (
	SELECT subject, since, pg_advisory_xact_lock(` + dblock.Inputs + `, hashtext($1))
	FROM (SELECT DISTINCT subject, date_trunc('minute', since::timestamptz, 'UTC') AS since FROM (` + changes + `) c (subject, since)) changed OFFSET 0
) locked
ON CONFLICT (kind, subject, since) DO UPDATE SET no = DEFAULT, at = DEFAULT`
}

// loggedSQL selects the entries that the triggers of the columnar copy have written for this transaction. The entries show whether the
// transaction has changed any rows, so a feed that reads the same rows again records nothing.
const loggedSQL = `SELECT keys, inserted FROM change_log WHERE xid = pg_current_xact_id() AND source`

func record(ctx context.Context, tx pgx.Tx, kind Kind, changes string, args ...any) error {
	if _, err := tx.Exec(ctx, recordSQL(changes), append([]any{kind}, args...)...); err != nil {
		return fmt.Errorf("mark the results that depend on %s as outdated: %w", kind, err)
	}
	return nil
}

// RecordEvents records the events that tx has inserted or updated, if any. It looks up each of those events. A new version
// of an order counts from its time of change.
func RecordEvents(ctx context.Context, tx pgx.Tx) error {
	return record(ctx, tx, Events, `
SELECT '', min(since) FROM (`+loggedSQL+` = 'e') entry, generate_series(1, length(keys), 16) start,
	LATERAL (
		SELECT CASE WHEN inserted THEN coalesce(valid_from, occurred_at) ELSE least(valid_from, occurred_at) END AS since
		FROM event WHERE id = encode(substring(keys FROM start FOR 16), 'hex')::uuid OFFSET 0
	) e
HAVING count(*) > 0`)
}

// RecordEventsSince is a faster RecordEvents for a caller that knows the time of the earliest changed event.
func RecordEventsSince(ctx context.Context, tx pgx.Tx, earliest time.Time) error {
	return record(ctx, tx, Events, `SELECT '', $2::timestamptz`, earliest)
}

// RecordAssignments records the assignments, exposures and conflicts of a run that tx has changed, if any.
func RecordAssignments(ctx context.Context, tx pgx.Tx, run int32) error {
	return record(ctx, tx, Assignments, `SELECT $2::text, '-infinity' WHERE EXISTS (`+loggedSQL+` IN ('a', 'x', 'c'))`, RunSubject(run))
}

// RecordAttributes records a change of the named attributes, if tx has changed the attributes of any unit.
func RecordAttributes(ctx context.Context, tx pgx.Tx, names []string) error {
	return record(ctx, tx, Attributes, `SELECT unnest($2::text[]), '-infinity' WHERE EXISTS (`+loggedSQL+` = 't')`, names)
}

// RecordExclusions records the exclusions that tx has changed, if any.
func RecordExclusions(ctx context.Context, tx pgx.Tx) error {
	return record(ctx, tx, Exclusions, `SELECT '', '-infinity' WHERE EXISTS (`+loggedSQL+` = 'o')`)
}

// RecordVoidedEvent records a retraction for each run of the event's user. It covers the event's copies, which can be earlier by skew.
func RecordVoidedEvent(ctx context.Context, tx pgx.Tx, id [16]byte, skew time.Duration) error {
	return recordRetraction(ctx, tx, `SELECT unit_key, least(valid_from, occurred_at) - $3::interval FROM event WHERE id = $2`, id, skew)
}

// RecordChangedExclusion records a retraction for each run of the unit's user.
func RecordChangedExclusion(ctx context.Context, tx pgx.Tx, unit [16]byte) error {
	return recordRetraction(ctx, tx, `SELECT $2::uuid, '-infinity'::timestamptz`, unit)
}

// recordRetraction takes a query for a unit's key and the time of the earliest retracted data.
func recordRetraction(ctx context.Context, tx pgx.Tx, query string, args ...any) error {
	return record(ctx, tx, Retractions, `
SELECT a.run_id::text, since FROM (`+query+`) retracted (unit_key, since)
JOIN assignment a ON a.unit_key = ANY (ARRAY(
	SELECT other.unit_key FROM alias own JOIN alias other USING (person) WHERE own.unit_key = retracted.unit_key) || retracted.unit_key)`, args...)
}

// RecordRecovery records that lost writes were recovered. Like an exclusion, such a write can change any result.
func RecordRecovery(ctx context.Context, tx pgx.Tx) error {
	return record(ctx, tx, Exclusions, `SELECT '', '-infinity'`)
}

// QueueErasure queues the statement that records the erasure of a user's IDs. It must precede the deletion of the user's attributes.
func QueueErasure(b *pgx.Batch, ids [][16]byte) {
	b.Queue(recordSQL(`
SELECT '', '-infinity' UNION ALL SELECT jsonb_object_keys(attributes), '-infinity' FROM unit_attribute WHERE unit_key = ANY ($2::uuid[])
UNION ALL SELECT jsonb_object_keys(attributes), '-infinity' FROM assignment WHERE unit_key = ANY ($2::uuid[])`), Erasures, ids)
}
