package pgstore

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/impactstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/dblock"
)

const (
	lockErasuresSQL = `SELECT pg_advisory_xact_lock(` + dblock.Erasures + `)`

	// recordErasureSQL records that the IDs $1 were erased at the time $2. The new epoch differs from the previous epoch, and is
	// random so that it does not reveal the number of erasures to browsers.
	recordErasureSQL = `
WITH recorded AS (
	INSERT INTO erasure (unit_hash, erased_at) SELECT erasure_hash(key), $2 FROM unnest($1::uuid[]) AS u (key)
	ON CONFLICT (unit_hash) DO UPDATE SET erased_at = greatest(erasure.erased_at, excluded.erased_at)
)
UPDATE erasure_state SET latest = greatest(latest, $2), epoch = (epoch + floor(random() * 1e9)::int) % 1000000001 + 1 WHERE one`
)

// ForgetUnit erases u and all IDs that were merged with u, and anonymizes their assignments, exposures and events. Reports
// stay unchanged, but the rows no longer identify anyone. ForgetUnit returns the numbers of anonymized rows. It runs as
// a change of the definitions, so that no node serves the IDs from its cache or enrolls them concurrently.
//
// ForgetUnit records the time of the erasure, even for an unknown ID, so that earlier data is discarded if it arrives later.
func (s *Store) ForgetUnit(ctx context.Context, u experiment.Unit) (experiment.Forgotten, error) {
	secret := rand.Text()
	var out experiment.Forgotten
	err := s.change(ctx, func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		if _, err := tx.Exec(ctx, tables.ByKeySQL); err != nil {
			return false, err
		}
		rows, err := tx.Query(ctx, idsOfSQL, [16]byte(u.Key()))
		if err != nil {
			return false, err
		}
		ids, err := pgx.CollectRows(rows, pgx.RowTo[[16]byte])
		if err != nil {
			return false, err
		}
		var found experiment.Forgotten
		if _, err := tx.Exec(ctx, lockErasuresSQL); err != nil {
			return false, err
		}
		var b pgx.Batch
		b.Queue(recordErasureSQL, ids, s.timestamp())
		for _, id := range ids {
			queueErase(&b, id, secret, &found)
		}
		err = tx.SendBatch(ctx, &b).Close()
		// An earlier attempt with an unknown outcome may already have anonymized the rows.
		out.Assignments = max(out.Assignments, found.Assignments)
		out.Exposures = max(out.Exposures, found.Exposures)
		out.Events = max(out.Events, found.Events)
		return false, err
	})
	if err != nil {
		return experiment.Forgotten{}, fmt.Errorf("erase a unit: %w", err)
	}
	return out, nil
}

// queueErase queues the statements that replace the key of one ID with a random key, and adds the numbers of changed rows
// to counts. secret salts the hashes of order IDs. Rows of one merged identity or one order stay linked to each other,
// because reports aggregate by identity and by order.
func queueErase(b *pgx.Batch, old [16]byte, secret string, counts *experiment.Forgotten) {
	var anonymous [16]byte
	_, _ = rand.Read(anonymous[:]) // documented never to fail
	for _, update := range []struct {
		sql   string
		count *int64
	}{
		{`UPDATE assignment SET unit_key = $2 WHERE unit_key = $1`, &counts.Assignments},
		{`UPDATE exposure SET unit_key = $2 WHERE unit_key = $1`, &counts.Exposures},
	} {
		b.Queue(update.sql, old, anonymous).Exec(func(tag pgconn.CommandTag) error {
			*update.count += tag.RowsAffected()
			return nil
		})
	}
	// The order ID is hashed, because the application can trace it to a user.
	b.Queue(`UPDATE event SET unit_key = $2, order_id = md5(order_id || $3) WHERE unit_key = $1`, old, anonymous, secret).
		Exec(func(tag pgconn.CommandTag) error {
			counts.Events += tag.RowsAffected()
			return nil
		})
	b.Queue(`UPDATE assignment_conflict SET unit_key = $2 WHERE unit_key = $1`, old, anonymous)
	b.Queue(`UPDATE exclusion SET unit_key = $2, reason = '' WHERE unit_key = $1`, old, anonymous)
	b.Queue(`UPDATE alias SET unit_key = $2 WHERE unit_key = $1`, old, anonymous)
	b.Queue(`UPDATE alias SET person = $2 WHERE person = $1`, old, anonymous)
	b.Queue(`DELETE FROM early_exposure WHERE unit_key = $1`, old)
	b.Queue(`DELETE FROM unit_attribute WHERE unit_key = $1`, old)
	b.Queue(`DELETE FROM forced WHERE unit_key = $1`, old)
	b.Queue(`UPDATE segment SET listed = listed - 1 WHERE list IN (SELECT list FROM segment_unit WHERE unit_key = $1 AND list = segment.list)`, old)
	b.Queue(`DELETE FROM segment_unit WHERE list IN (SELECT list FROM segment) AND unit_key = $1`, old)
	b.Queue(impactstore.EraseUnitSQL, old)
	b.Queue(`DELETE FROM unit WHERE key = $1`, old)
}
