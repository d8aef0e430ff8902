package pgstore

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/experiment/pgstore/internal/leases"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/dblock"
)

// This file handles early exposures. An SDK with local evaluation, or an edge, stores its assignments in the background, so an exposure
// can overtake its assignment on another path. The table early_exposure keeps each exposure that no stored assignment precedes. The
// transaction that stores an SDK's assignments applies these exposures. docs/internals/decisions/early-exposures.md gives the reasons.
//
// Each of the two transactions would miss the other's uncommitted row, so the advisory lock dblock.Early orders them. A transaction
// whose exposures all follow a stored assignment does not take the lock.

const (
	// fromEarlySQL selects the reported exposures that no stored assignment precedes. That includes an exposure that was clamped to its
	// assignment's time, because an earlier assignment may arrive. Without local evaluation, no assignment can be on its way.
	fromEarlySQL = `
FROM ` + reportedExposuresSQL + `
WHERE (` + leases.EverUsedSQL + `)
	AND NOT EXISTS (SELECT FROM assignment a WHERE a.unit_key = e.unit_key AND a.run_id = e.run_id AND a.assigned_at <= e.trusted_at OFFSET 0)`

	lockIfEarlySQL = `SELECT pg_advisory_xact_lock(` + dblock.Early + `) WHERE EXISTS (SELECT` + fromEarlySQL + ` OFFSET 0)`

	keepEarlyExposuresSQL = `
INSERT INTO early_exposure AS kept (unit_key, run_id, first_at, last_at, reported_key)
SELECT unit_key, run_id, min(trusted_at), max(trusted_at), nullif((array_agg(reported_key ORDER BY trusted_at))[1], unit_key)` + fromEarlySQL + `
GROUP BY unit_key, run_id
ON CONFLICT (unit_key, run_id) DO UPDATE SET first_at = least(kept.first_at, excluded.first_at), last_at = greatest(kept.last_at, excluded.last_at),
	reported_key = CASE WHEN excluded.first_at < kept.first_at THEN excluded.reported_key ELSE kept.reported_key END
RETURNING unit_key, run_id`

	shareEarlySQL = `SELECT pg_advisory_xact_lock_shared(` + dblock.Early + `)`

	// applyEarlyExposuresSQL stores the early exposures of the assignments $1 and $2, including those of merged IDs. $3 has the results of
	// overriddenSince. A unit whose exposures all happened long before the assignment had no treatment then, and stays unexposed. The minute
	// allows for clock skew. A row stays in early_exposure if an earlier assignment could still move the exposure.
	applyEarlyExposuresSQL = `
WITH early AS (
	SELECT w.*, id.unit_key AS early_key, coalesce(x.reported_key, id.unit_key) AS reported_key, first_at, assigned_at
	FROM unnest($1::uuid[], $2::int4[], $3::timestamptz[]) AS w (unit_key, run_id, overridden_since)
	CROSS JOIN LATERAL (SELECT w.unit_key UNION SELECT o.unit_key FROM alias o WHERE o.person = (SELECT person FROM alias WHERE unit_key = w.unit_key)) id
	CROSS JOIN LATERAL (SELECT first_at, last_at, reported_key FROM early_exposure x WHERE x.unit_key = id.unit_key AND x.run_id = w.run_id LIMIT 1) x
	CROSS JOIN LATERAL (
		SELECT assigned_at FROM assignment a WHERE a.unit_key = w.unit_key AND a.run_id = w.run_id AND a.assigned_at <= x.last_at + interval '1 minute' LIMIT 1
	) a
), applied AS (
	DELETE FROM early_exposure
	WHERE unit_key = ANY (ARRAY(SELECT early_key FROM early)) AND (unit_key, run_id) IN (SELECT early_key, run_id FROM early WHERE first_at >= assigned_at)
), candidate AS (
	SELECT unit_key, run_id, min(greatest(first_at, assigned_at)) AS exposed_at, true AS is_trusted,
		min(greatest(first_at, assigned_at)) >= min(overridden_since) AS is_overridden, (array_agg(reported_key ORDER BY first_at))[1] AS reported_key
	FROM early
	GROUP BY unit_key, run_id
)` + upsertExposuresSQL + excludeOverriddenSQL + `
SELECT`

	// expireEarlyExposuresSQL deletes up to $2 rows that are older than $1. It skips locked rows, so that it cannot cause a deadlock.
	expireEarlyExposuresSQL = `
DELETE FROM early_exposure
WHERE ctid = ANY (ARRAY(SELECT ctid FROM early_exposure WHERE received_at < now() - $1::interval LIMIT $2 FOR UPDATE SKIP LOCKED))`

	earlyExposureRetention = 7 * 24 * time.Hour
	expiryInterval         = 10 * time.Minute
)

// expireEarlyExposuresPeriodically runs expireEarlyExposures until ctx ends.
func (s *Store) expireEarlyExposuresPeriodically(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(expiryInterval):
		}
		if err := expireEarlyExposures(ctx, s.db); err != nil && ctx.Err() == nil {
			s.log.WarnContext(ctx, "cannot delete the exposures whose assignments never arrived; retrying later", "error", err)
		}
	}
}

// expireEarlyExposures deletes the early exposures that have waited for earlyExposureRetention.
func expireEarlyExposures(ctx context.Context, db DB) (err error) {
	const rowsPerTransaction = 5000
	for deleted := int64(rowsPerTransaction); deleted == rowsPerTransaction && err == nil; {
		err = db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
			var b pgx.Batch
			b.Queue(tables.ByKeySQL)
			b.Queue(expireEarlyExposuresSQL, earlyExposureRetention, rowsPerTransaction).Exec(func(tag pgconn.CommandTag) error {
				deleted = tag.RowsAffected()
				return nil
			})
			return c.SendBatch(ctx, &b).Close()
		})
	}
	return err
}
