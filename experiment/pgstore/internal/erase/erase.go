// Package erase anonymizes the rows of erased users, both for a new erasure and for an erasure that a restore has undone. Its
// functions that take a transaction need the exclusive definitions lock.
package erase

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/impactstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/dblock"
	"github.com/xpd-platform/xpd/internal/erasure"
	"github.com/xpd-platform/xpd/internal/inputs"
	"github.com/xpd-platform/xpd/internal/lostwrites"
	"github.com/xpd-platform/xpd/internal/ordertable"
)

const (
	lockSQL = tables.ByKeySQL + `, pg_advisory_xact_lock(` + dblock.Erasures + `)`

	keepLatestSQL = ` ON CONFLICT (unit_hash) DO UPDATE SET erased_at = greatest(erasure.erased_at, excluded.erased_at)`

	// recordSQL records that the IDs $1 were erased at the time $2.
	recordSQL = `INSERT INTO erasure (unit_hash, erased_at) SELECT erasure_hash(key), $2 FROM unnest($1::uuid[]) AS u (key)` +
		keepLatestSQL + ` RETURNING unit_hash, erased_at`

	// advanceSQL announces erasures up to the time $1. The new epoch differs from the previous epoch, and is random so that it does
	// not reveal the number of erasures to browsers.
	advanceSQL = `UPDATE erasure_state SET latest = greatest(latest, $1), epoch = (epoch + floor(random() * 1e9)::int) % 1000000001 + 1 WHERE one`
)

// Identity erases all data of the IDs of one user. It returns the numbers of anonymized rows, and the new entries of the ledger.
func Identity(ctx context.Context, tx pgx.Tx, ids [][16]byte, now func() time.Time) (counts experiment.Forgotten, added erasure.Ledger, err error) {
	if _, err := tx.Exec(ctx, lockSQL); err != nil {
		return counts, added, err
	}
	at := now()
	var b pgx.Batch
	b.Queue(recordSQL, ids, at).Query(scanErasures(&added))
	b.Queue(secretsSQL).Query(scanSecrets(&added))
	b.Queue(advanceSQL, at)
	queueIdentity(&b, ids, pgtype.Timestamptz{InfinityModifier: pgtype.Infinity, Valid: true}, true, &counts)
	err = tx.SendBatch(ctx, &b).Close()
	return counts, added, err
}

// queueIdentity queues the statements that anonymize a user's data from before a time, and adds the numbers of changed rows to
// counts. Rows of one merged identity or one order stay linked to each other, because reports aggregate by identity and by order.
// Unless coversMerges is true, the merges of the IDs are later than that time, and stay.
func queueIdentity(b *pgx.Batch, ids [][16]byte, before pgtype.Timestamptz, coversMerges bool, counts *experiment.Forgotten) {
	inputs.QueueErasure(b, ids)
	b.Queue(hashOrderIDsSQL, ids, before, rand.Text())
	for _, id := range ids {
		anonymous := queueAnonymization(b, id, before, counts)
		if coversMerges {
			queueMergeAnonymization(b, id, anonymous)
		}
		queueDeletion(b, id, before)
	}
}

// isEarlierEventSQL is true for an event from before the time $2.
const isEarlierEventSQL = `least(occurred_at, created_at, received_at) < $2`

// hashOrderIDsSQL hashes the order IDs of the units $1 with the salt $3, because the application can trace an order ID to a user. An order
// with versions gets a hash without the salt, so that its later changes and refunds can find the order.
const hashOrderIDsSQL = `
WITH versioned AS MATERIALIZED (
	SELECT DISTINCT ON (e.order_id) e.order_id, ` + ordertable.AnonymousIDSQL + ` AS hash
	FROM event e JOIN unit u ON u.key = e.unit_key
	WHERE e.unit_key = ANY ($1::uuid[]) AND e.type = 'purchase' AND e.items_total >= 0 AND ` + ordertable.IndexedSQL + `
		AND num_nonnulls(e.valid_from, e.created_at) > 0
)
UPDATE event e SET order_id = coalesce((SELECT hash FROM versioned WHERE order_id = e.order_id), md5(order_id || $3))
WHERE unit_key = ANY ($1::uuid[]) AND order_id IS NOT NULL AND ` + isEarlierEventSQL

// anonymizeReportedKeySQL replaces the key $1 in the exposures that other IDs of its merged identity hold.
const anonymizeReportedKeySQL = `
UPDATE exposure SET reported_key = $2
WHERE reported_key = $1 AND unit_key = ANY (ARRAY(SELECT o.unit_key FROM alias m JOIN alias o ON o.person = m.person WHERE m.unit_key = $1))`

// queueAnonymization replaces the key of one ID with a random key, which it returns.
func queueAnonymization(b *pgx.Batch, old [16]byte, before pgtype.Timestamptz, counts *experiment.Forgotten) (anonymous [16]byte) {
	_, _ = rand.Read(anonymous[:]) // documented never to fail
	addTo := func(count *int64) func(pgconn.CommandTag) error {
		return func(tag pgconn.CommandTag) error {
			*count += tag.RowsAffected()
			return nil
		}
	}
	b.Queue(`UPDATE assignment SET unit_key = $2, attributes = NULL WHERE unit_key = $1 AND least(assigned_at, imported_at) < $3`, old, anonymous, before).
		Exec(addTo(&counts.Assignments))
	const followAssignment = ` SET unit_key = $2 WHERE unit_key = $1 AND run_id NOT IN (SELECT run_id FROM assignment WHERE unit_key = $1)`
	b.Queue(`UPDATE exposure`+followAssignment, old, anonymous).Exec(addTo(&counts.Exposures))
	b.Queue(`UPDATE event SET unit_key = $3 WHERE unit_key = $1 AND `+isEarlierEventSQL, old, before, anonymous).Exec(addTo(&counts.Events))
	b.Queue(`UPDATE assignment_conflict`+followAssignment, old, anonymous)
	b.Queue(`UPDATE exclusion SET unit_key = $2, reason = '' WHERE unit_key = $1 AND at < $3`, old, anonymous, before)
	return anonymous
}

// queueMergeAnonymization replaces the key of one ID in the rows that link the ID to its merged identity.
func queueMergeAnonymization(b *pgx.Batch, old, anonymous [16]byte) {
	b.Queue(`UPDATE exposure SET reported_key = NULL WHERE unit_key = $1 AND reported_key IS NOT NULL`, old) // These rows outlast their merge.
	b.Queue(anonymizeReportedKeySQL, old, anonymous)
	b.Queue(`UPDATE alias SET unit_key = $2 WHERE unit_key = $1`, old, anonymous)
	b.Queue(`UPDATE alias SET person = $2 WHERE person = $1`, old, anonymous)
}

// deleteUnitSQL deletes an ID unless the ID has data from after its erasure.
const deleteUnitSQL = `
DELETE FROM unit WHERE key = $1 AND NOT EXISTS (
	SELECT FROM assignment WHERE unit_key = $1 UNION ALL SELECT FROM event WHERE unit_key = $1
	UNION ALL SELECT FROM exclusion WHERE unit_key = $1 UNION ALL SELECT FROM forced WHERE unit_key = $1
	UNION ALL SELECT FROM unit_attribute WHERE unit_key = $1 UNION ALL SELECT FROM alias WHERE unit_key = $1
)`

// queueDeletion deletes the rows of one ID that reports do not need.
func queueDeletion(b *pgx.Batch, id [16]byte, before pgtype.Timestamptz) {
	b.Queue(`DELETE FROM early_exposure WHERE unit_key = $1 AND least(first_at, received_at) < $2`, id, before)
	// A later row of attributes repeats the values of the earlier rows.
	b.Queue(`DELETE FROM unit_attribute WHERE unit_key = $1 AND EXISTS (SELECT FROM unit_attribute WHERE unit_key = $1 AND since < $2)`, id, before)
	b.Queue(`DELETE FROM forced WHERE unit_key = $1 AND at < $2`, id, before)
	// Entries of lists have no time, so they always count as earlier data.
	b.Queue(`UPDATE segment SET listed = listed - 1 WHERE list IN (SELECT list FROM segment_unit WHERE unit_key = $1 AND list = segment.list)`, id)
	b.Queue(`DELETE FROM segment_unit WHERE list IN (SELECT list FROM segment) AND unit_key = $1`, id)
	b.Queue(impactstore.EraseUnitSQL, id)
	// A waiting merge stays, because the recovery must still erase the merge's other ID. The recovery then anonymizes the merge.
	b.Queue(`UPDATE lost_write SET `+lostwrites.AnonymizeSQL+`
WHERE (unit_key = $1 OR other_key = $1) AND at < $2 AND (kind <> 'merge' OR outcome <> 'pending')`, id, before)
	b.Queue(deleteUnitSQL, id)
}
