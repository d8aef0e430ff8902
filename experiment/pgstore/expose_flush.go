package pgstore

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// exposureRow is one reported exposure.
type exposureRow struct {
	rowKey // of the assignment; the run is 0 if the experiment has no run for the unit's type

	reportedKey experiment.UnitKey // the ID in the request, which may be merged with the ID of the assignment
	at          time.Time          // the reported time
	isTrusted   bool               // the reported time may replace a stored time
	trustedAt   time.Time          // the reported time if that is trusted, and otherwise the arrival time

	overriddenSince *time.Time // nil unless another experiment overrides a parameter of the unit's treatment
}

// exposureResults holds the result for each row of a request, and the current version of the definitions.
type exposureResults struct {
	version int64
	results []experiment.ExposureResult // without the field Experiment
}

const (
	// reportedExposuresSQL is a table e with the rows of exposureArgs, except for those from before their unit's erasure.
	reportedExposuresSQL = `(
	SELECT * FROM unnest($1::uuid[], $2::int4[], $3::uuid[], $4::timestamptz[], $5::bool[], $6::timestamptz[], $7::timestamptz[])
		AS e (unit_key, run_id, reported_key, at, is_trusted, trusted_at, overridden_since)
	WHERE at >= ` + tables.LatestErasureSQL + ` OR at >= erased_at(reported_key)
) e`

	// assignedExposuresSQL selects the earliest reported exposure of each assignment, with a time no earlier than the assignment.
	// The rows are sorted by key. LIMIT forces one index lookup per row, which a plain join would not guarantee.
	assignedExposuresSQL = `
SELECT DISTINCT ON (unit_key, run_id) unit_key, run_id, reported_key, greatest(at, assigned_at) AS exposed_at, is_trusted,
	greatest(trusted_at, assigned_at) >= overridden_since AS is_overridden
FROM ` + reportedExposuresSQL + `
CROSS JOIN LATERAL (SELECT assigned_at FROM assignment a WHERE a.unit_key = e.unit_key AND a.run_id = e.run_id LIMIT 1) a
ORDER BY unit_key, run_id, trusted_at`

	// upsertExposuresSQL follows a WITH query named candidate that has the columns of assignedExposuresSQL. It inserts each candidate, or
	// moves the stored exposure to the candidate's earlier time, and defines the query written. Most candidates are repeats, which
	// NOT EXISTS removes because ON CONFLICT would lock their rows and write WAL.
	//
	// Reports read the history of the reported ID, because a merge that the treatment has caused can overtake the exposure. A run that has the
	// method of release 0.5 stores no such ID, because a node of that release would not erase the ID.
	upsertExposuresSQL = `, written AS (
	INSERT INTO exposure AS stored (unit_key, run_id, exposed_at, reported_key)
	SELECT unit_key, run_id, exposed_at, CASE WHEN reported_key <> unit_key THEN (SELECT c.reported_key FROM run WHERE id = c.run_id AND tuned_units > 0) END
	FROM candidate c
	WHERE NOT EXISTS (
		SELECT FROM exposure x WHERE x.unit_key = c.unit_key AND x.run_id = c.run_id AND (x.exposed_at <= c.exposed_at OR NOT c.is_trusted) OFFSET 0)
	ORDER BY unit_key, run_id
	ON CONFLICT (unit_key, run_id) DO UPDATE SET exposed_at = excluded.exposed_at, reported_key = excluded.reported_key
	WHERE excluded.exposed_at < stored.exposed_at AND (stored.unit_key, stored.run_id) IN (SELECT unit_key, run_id FROM candidate WHERE is_trusted)
	RETURNING unit_key, run_id, xmax = 0 AS is_new
)`

	// excludeOverriddenSQL follows upsertExposuresSQL, and excludes from reports the units for which another experiment overrides a
	// parameter. Only the first exposure decides whether a unit is excluded, because whether a user returns may depend on the treatment.
	excludeOverriddenSQL = `, left_out AS (
	INSERT INTO assignment_conflict (run_id, unit_key, overridden)
	SELECT run_id, unit_key, true FROM written
	WHERE is_new AND (unit_key, run_id) IN (SELECT unit_key, run_id FROM candidate WHERE is_overridden)
	ORDER BY run_id, unit_key
	ON CONFLICT DO NOTHING
)`

	selectNewExposuresSQL = `
SELECT unit_key, run_id FROM written WHERE is_new`

	// The two statements differ, because even an empty insert into assignment_conflict would run that table's triggers.
	insertExposuresSQL  = `WITH candidate AS (` + assignedExposuresSQL + `)` + upsertExposuresSQL + selectNewExposuresSQL
	insertOverriddenSQL = `WITH candidate AS (` + assignedExposuresSQL + `)` + upsertExposuresSQL + excludeOverriddenSQL + selectNewExposuresSQL

	// readOwnExposuresSQL finds the rows that an earlier attempt of the same insert has stored, by their exposure time. A retry
	// can then still report these rows as newly confirmed.
	readOwnExposuresSQL = `
SELECT unit_key, run_id
FROM (` + assignedExposuresSQL + `) c
WHERE exposed_at = (SELECT exposed_at FROM exposure x WHERE x.unit_key = c.unit_key AND x.run_id = c.run_id)`

	readExposuresSQL = `
SELECT unit_key, run_id, exposed_at
FROM exposure
WHERE unit_key = ANY ($1::uuid[])`
)

// flushExposures stores the exposures in one transaction and reads them all back, because most were already recorded.
// The result "not assigned" also needs a confirmed commit. Clients do not retry after that result, so it must not come
// from a primary that has been replaced without noticing.
func (s *Store) flushExposures(ctx context.Context, requests [][]exposureRow) ([]exposureResults, error) {
	written, err := writeExposures(ctx, s.db, slices.DeleteFunc(slices.Concat(requests...), func(r exposureRow) bool { return r.run == 0 }))
	if err != nil {
		return nil, err
	}
	out := make([]exposureResults, len(requests))
	for i, rows := range requests {
		out[i].version = written.version
		for _, r := range rows {
			at, isStored := written.stored[r.rowKey]
			result := experiment.ExposureResult{Outcome: experiment.ExposureAlready, At: at}
			switch {
			case written.inserted[r.rowKey]:
				result.Outcome = experiment.ExposureConfirmed
				delete(written.inserted, r.rowKey) // Only the first request gets "confirmed", and the others get "already".
			case !isStored:
				result.Outcome, result.Pending = experiment.ExposureNotAssigned, written.early[r.rowKey]
			}
			out[i].results = append(out[i].results, result)
		}
	}
	return out, nil
}

// writtenExposures describes the exposures of some units after a write.
type writtenExposures struct {
	version  int64                // of the definitions
	inserted map[rowKey]bool      // the rows that this call has inserted
	early    map[rowKey]bool      // the rows that this call has kept in early_exposure
	stored   map[rowKey]time.Time // the exposure times of all rows, whether new or not
}

// writeExposures stores the rows in one transaction and one round trip.
func writeExposures(ctx context.Context, db DB, rows []exposureRow) (written writtenExposures, err error) {
	insert, args := insertExposuresSQL, exposureArgs(rows)
	if slices.ContainsFunc(rows, func(r exposureRow) bool { return r.overriddenSince != nil }) {
		insert = insertOverriddenSQL
	}
	tries := 0
	err = db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		written = writtenExposures{inserted: map[rowKey]bool{}, early: map[rowKey]bool{}, stored: map[rowKey]time.Time{}}
		var b pgx.Batch
		b.Queue(tables.GenericPlanSQL)
		b.Queue(tables.ShareErasuresSQL)
		b.Queue(versionSQL).QueryRow(func(r pgx.Row) error { return r.Scan(&written.version) })
		b.Queue(lockIfEarlySQL, args...)
		b.Queue(keepEarlyExposuresSQL, args...).Query(collectRowKeys(written.early))
		b.Queue(insert, args...).Query(collectRowKeys(written.inserted))
		b.Queue(tables.AwaitStandbysIfUnwrittenSQL)
		if tries++; tries > 1 {
			b.Queue(readOwnExposuresSQL, args...).Query(collectRowKeys(written.inserted))
		}
		b.Queue(readExposuresSQL, args[0]).Query(func(r pgx.Rows) error {
			var k rowKey
			var at time.Time
			_, err := pgx.ForEachRow(r, []any{(*[16]byte)(&k.unit), &k.run, &at}, func() error {
				written.stored[k] = at.UTC()
				return nil
			})
			return err
		})
		return c.SendBatch(ctx, &b).Close()
	})
	return written, err
}

// exposureArgs returns the arguments of reportedExposuresSQL. The first argument has the unit keys.
func exposureArgs(rows []exposureRow) []any {
	n := len(rows)
	units, runs, reportedKeys := make([][16]byte, n), make([]int32, n), make([][16]byte, n)
	times, isTrusted, trustedTimes, overrideTimes := make([]time.Time, n), make([]bool, n), make([]time.Time, n), make([]*time.Time, n)
	for i, r := range rows {
		units[i], runs[i], reportedKeys[i] = r.unit, r.run, r.reportedKey
		times[i], isTrusted[i], trustedTimes[i], overrideTimes[i] = r.at, r.isTrusted, r.trustedAt, r.overriddenSince
	}
	return []any{units, runs, reportedKeys, times, isTrusted, trustedTimes, overrideTimes}
}

// collectRowKeys returns a function that adds the rows of a query for unit keys and runs to set.
func collectRowKeys(set map[rowKey]bool) func(pgx.Rows) error {
	return func(r pgx.Rows) error {
		var k rowKey
		_, err := pgx.ForEachRow(r, []any{(*[16]byte)(&k.unit), &k.run}, func() error {
			set[k] = true
			return nil
		})
		return err
	}
}
