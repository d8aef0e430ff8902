package pgstore

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/dblock"
)

// This file handles uncached units. A new unit needs a commit to be enrolled, and a known unit needs a commit to ensure
// that the standbys have the rows that were found. Both cases therefore use one transaction and one round trip. The transaction
// optimistically inserts the assignments of a new unit, on the condition that the unit really is unknown, and then
// looks the unit up. The response is based only on the lookup.

// tryShareSQL tries to take the definitions lock in shared mode, and records the result in the setting xpd.shares. While
// the definitions are being changed, the optimistic insert is skipped, so known units do not wait for the lock.
const tryShareSQL = `SELECT set_config('xpd.shares', pg_try_advisory_xact_lock_shared(` + dblock.Definitions + `)::text, true)`

// unknownSQL is true for a key without aliases, forced treatments or entries in the lists $2, provided that version $1
// is current and locked. OFFSET forces one index lookup per key, even if the plan was made when the table was small.
const unknownSQL = `current_setting('xpd.shares', true) = 'true' AND (SELECT version FROM definitions WHERE one) = $1
	AND NOT EXISTS (SELECT FROM alias WHERE unit_key = key OFFSET 0)
	AND NOT EXISTS (SELECT FROM forced WHERE unit_key = key OFFSET 0)
	AND NOT EXISTS (SELECT FROM segment_unit WHERE list = ANY ($2::int4[]) AND unit_key = key OFFSET 0)`

const insertUnknownUnitsSQL = `
INSERT INTO unit (key, type, id)
SELECT key, type, id FROM unnest($3::uuid[], $4::text[], $5::text[]) AS stranger (key, type, id)
WHERE ` + unknownSQL + `
ON CONFLICT DO NOTHING`

// insertOptimisticSQL enrolls the units that have no assignment in the runs $8. The test for null keeps the planner from
// searching the index once for each run.
const insertOptimisticSQL = `
INSERT INTO assignment (unit_key, run_id, treatment, version, assigned_at, attributes)
SELECT key, run, treatment, version, at, nullif(kept, '')::jsonb
FROM unnest($3::uuid[], $4::int4[], $5::int2[], $6::int8[], $7::timestamptz[], $9::text[]) AS guess (key, run, treatment, version, at, kept)
WHERE ` + unknownSQL + `
	AND NOT EXISTS (SELECT FROM assignment WHERE unit_key = key AND ($8::int4[] IS NULL OR run_id = ANY ($8)) OFFSET 0)
ON CONFLICT DO NOTHING
RETURNING unit_key, run_id`

// uncachedDoneSQL does nothing. It is the last statement of the transaction, so PostgreSQL shows it while the commit waits.
// That keeps pgctl top from attributing the wait to a lookup. In the SQL of this file, a "stranger" is an uncached unit.
const uncachedDoneSQL = `SELECT 'strangers are stored'`

// loadOrEnroll is loadUnit, except that it also enrolls an uncached unit that turns out to be new. assignmentsIfNew returns
// the assignments to store if the unit is unknown. If current is false, the definitions have changed and the caller must retry.
func (d decideAttempt) loadOrEnroll(
	ctx context.Context, key experiment.UnitKey, period cachePeriod, skipCache bool, assignmentsIfNew func() []experiment.Assignment,
) (k unitState, current bool, err error) {
	s := d.s
	// An explanation request (Trace) must store nothing, and a unit with a preview must be excluded from reports before it is enrolled.
	if skipCache || d.q.Trace != nil || len(d.q.Previews) > 0 || s.cache.has(key, period) {
		return s.loadUnit(ctx, key, period, skipCache)
	}
	newAssignments := assignmentsIfNew()
	if len(newAssignments) == 0 { // A plain lookup may need no commit.
		return s.loadUnit(ctx, key, period, false)
	}
	s.metrics.cacheMisses.Inc()
	invalidationsBefore := s.cache.invalidations.Load()
	found, err := s.uncached.submit(ctx, enrollRequest{unit: d.q.Unit, key: key, snap: d.snap, newAssignments: newAssignments, attributes: d.q.Attributes}, 1)
	if err != nil || found.version != period.version || found.listsVersion != period.version {
		return unitState{}, false, err
	}
	s.cache.put(key, period, found.unitState, invalidationsBefore)
	return found.unitState, true, nil
}

// flushUncached enrolls the new units of a batch and looks up all its units, in one transaction.
func (s *Store) flushUncached(ctx context.Context, requests []enrollRequest) ([]lookupResult, error) {
	snap := s.snapshot.Load()
	keys := make([]experiment.UnitKey, len(requests))
	for i, e := range requests {
		keys[i] = e.key
	}
	batch := newEnrollBatch(requests, snap.Version())
	units, rows := tables.NewUnits(batch.units), newAssignmentColumns(batch.pending)
	lists, _ := snap.Lists()
	var inserted []experiment.Assignment
	found, err := lookUpUnits(ctx, s.db, snap, runsInUse, keys, func(b *pgx.Batch) {
		inserted = nil
		b.Queue(tryShareSQL)
		if snap.Aliased() {
			b.Queue(shareIdentitiesSQL, lockStripes(units.Keys))
		}
		b.Queue(insertUnknownUnitsSQL, batch.version, lists, units.Keys, units.Types, units.IDs)
		args := []any{batch.version, lists, rows.units, rows.runs, rows.treatments, rows.versions, rows.times, snap.RunsInUse(), batch.listAttributes(rows)}
		b.Queue(insertOptimisticSQL, args...).Query(func(r pgx.Rows) error {
			var k rowKey
			_, err := pgx.ForEachRow(r, []any{(*[16]byte)(&k.unit), &k.run}, func() error {
				inserted = append(inserted, batch.pending[k])
				return nil
			})
			return err
		})
	})
	if _, isServerError := errors.AsType[*pgconn.PgError](err); isServerError { // The write failed, for example on a full disk. Known units can still be served.
		return lookUpUnits(ctx, s.db, snap, runsInUse, keys, nil)
	}
	if err == nil {
		s.metrics.experiments.countEnrollments(inserted...)
	}
	if err == nil && len(inserted) > 0 {
		s.assignments.health.RecordSuccess() // That queue has seen the failures, but gets few requests while this insert works.
	}
	return found, err
}
