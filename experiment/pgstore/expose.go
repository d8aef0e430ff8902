package pgstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// exposureRequest is a request to record that a unit saw its treatments in some runs.
type exposureRequest struct {
	rows []rowKey // the run is 0 if the experiment has no run in the caller's snapshot
	ats  []time.Time

	overridden []rowKey // the rows for which another experiment overrides a parameter
}

func newExposureRequest(u experiment.Unit, k unitState, snap *experiment.Snapshot, requests []experiment.ExposureRequest, now time.Time) exposureRequest {
	var work exposureRequest
	key := u.Key()
	for _, r := range requests {
		run, _ := snap.Run(r.Experiment)
		at := r.At.UTC().Truncate(time.Microsecond)
		if at.After(now) {
			at = now
		}
		work.rows, work.ats = append(work.rows, rowKey{k.holder(key, run), run}), append(work.ats, at)
		if snap.Overridden(r.Experiment, u, k.known, now) {
			work.overridden = append(work.overridden, work.rows[len(work.rows)-1])
		}
	}
	return work
}

// matchesRuns reports whether e names the runs that snap has for the requests.
func (e exposureRequest) matchesRuns(snap *experiment.Snapshot, requests []experiment.ExposureRequest) bool {
	return slices.EqualFunc(e.rows, requests, func(k rowKey, r experiment.ExposureRequest) bool {
		run, _ := snap.Run(r.Experiment)
		return k.run == run
	})
}

// exposureResult holds the outcome for each run of an exposureRequest, and the current version of the definitions.
type exposureResult struct {
	version int64
	runs    []runExposure
}

type runExposure struct {
	outcome experiment.ExposureOutcome
	at      time.Time
}

// Expose records that u saw its treatments, and returns one result per request, in order. The first exposure fixes the
// time. A time in the future or before the assignment comes from a wrong clock and is clamped. Nothing is stored
// without an assignment in the current run. A stopped experiment still accepts exposures, because they may arrive late.
//
// A run may have just started, with the unit assigned on another node. Expose therefore retries whenever newer
// definitions have other runs.
func (s *Store) Expose(
	ctx context.Context, u experiment.Unit, requests []experiment.ExposureRequest,
) ([]experiment.ExposureResult, error) {
	results, err := s.exposeUnit(ctx, u, requests)
	if err != nil {
		return nil, fmt.Errorf("confirm exposures: %w", err)
	}
	for _, r := range results {
		s.metrics.experiments.countExposure(r)
	}
	return results, nil
}

func (s *Store) exposeUnit(
	ctx context.Context, u experiment.Unit, requests []experiment.ExposureRequest,
) ([]experiment.ExposureResult, error) {
	snap, err := s.Definitions(ctx)
	if err != nil || len(requests) == 0 {
		return nil, err
	}
	return exposeWithSnapshot(ctx, s, snap, u, requests)
}

// exposeWithSnapshot starts with snap, and retries with newer definitions if the database has them.
func exposeWithSnapshot(
	ctx context.Context, s *Store, snap *experiment.Snapshot, u experiment.Unit, requests []experiment.ExposureRequest,
) ([]experiment.ExposureResult, error) {
	results := make([]experiment.ExposureResult, len(requests))
	now := s.timestamp()
	skipCache := false
	for {
		k, current, err := stateForExposure(ctx, s, u.Key(), snap, requests, skipCache)
		if err != nil {
			return nil, err
		}
		if !current {
			if snap, err = s.refresh(ctx, snap.Version()); err != nil {
				return nil, err
			}
			continue
		}
		work := newExposureRequest(u, k, snap, requests, now)
		found, err := s.exposures.submit(ctx, work, len(requests))
		if err != nil {
			return nil, err
		}
		found.fill(results, snap, requests)
		if snap.Aliased() && !skipCache && slices.ContainsFunc(results, isNotAssigned) {
			skipCache = true // Another node may have just merged the unit with an ID that has an assignment.
			continue
		}
		if found.version == snap.Version() {
			return results, nil
		}
		if snap, err = s.refresh(ctx, snap.Version()); err != nil {
			return nil, err
		}
		if work.matchesRuns(snap, requests) {
			return results, nil
		}
	}
}

// fill sets the results, except those that an earlier attempt has confirmed.
func (found exposureResult) fill(results []experiment.ExposureResult, snap *experiment.Snapshot, requests []experiment.ExposureRequest) {
	for i, r := range requests {
		if results[i].Outcome == experiment.ExposureConfirmed {
			continue
		}
		results[i] = experiment.ExposureResult{Experiment: r.Experiment, Outcome: found.runs[i].outcome, At: found.runs[i].at}
		if _, ok := snap.Run(r.Experiment); !ok {
			results[i].Outcome = experiment.ExposureUnknownExperiment
		}
	}
}

func isNotAssigned(r experiment.ExposureResult) bool {
	return r.Outcome == experiment.ExposureNotAssigned
}

// stateForExposure returns the unit's stored data if the exposure depends on it: an assignment may belong to another ID
// of the identity, or another experiment may override a parameter. skipCache forces a read from the database.
func stateForExposure(
	ctx context.Context, s *Store, key experiment.UnitKey, snap *experiment.Snapshot, requests []experiment.ExposureRequest, skipCache bool,
) (k unitState, current bool, err error) {
	// Another node may have enrolled the unit in an overriding experiment since the unit was cached.
	rivals := slices.ContainsFunc(requests, func(r experiment.ExposureRequest) bool { return snap.HasRivals(r.Experiment) })
	if !snap.Aliased() && !rivals {
		return unitState{}, true, nil
	}
	return s.loadUnit(ctx, key, cachePeriod{snap.Version(), snap.Generation(s.now())}, skipCache || rivals)
}

// LIMIT forces one index lookup per row, which a plain join would not guarantee.
const toExposeSQL = `
SELECT e.unit_key, e.run_id, greatest(e.exposed_at, a.assigned_at)
FROM unnest($1::uuid[], $2::int4[], $3::timestamptz[]) AS e (unit_key, run_id, exposed_at)
CROSS JOIN LATERAL (
	SELECT assigned_at FROM assignment a WHERE a.unit_key = e.unit_key AND a.run_id = e.run_id LIMIT 1
) a`

const insertExposuresSQL = `
INSERT INTO exposure (unit_key, run_id, exposed_at)` + toExposeSQL + `
ON CONFLICT DO NOTHING
RETURNING unit_key, run_id`

// Only the first exposure decides whether a unit is excluded, because returning may depend on the treatment.
const insertOverriddenSQL = `
WITH exposed AS (` + insertExposuresSQL + `
), left_out AS (
	INSERT INTO assignment_conflict (run_id, unit_key, overridden)
	SELECT run_id, unit_key, true FROM exposed WHERE (unit_key, run_id) IN (SELECT * FROM unnest($4::uuid[], $5::int4[]))
	ORDER BY run_id, unit_key
	ON CONFLICT DO NOTHING
)
SELECT unit_key, run_id FROM exposed`

// A retry recognizes the rows of the first attempt by their exposure time.
const readOwnExposuresSQL = `
SELECT unit_key, run_id
FROM exposure
WHERE (unit_key, run_id, exposed_at) IN (` + toExposeSQL + `)`

const readExposuresSQL = `
SELECT unit_key, run_id, exposed_at
FROM exposure
WHERE unit_key = ANY ($1::uuid[])`

// flushExposures stores the exposures in one transaction and reads them all back, because most were already recorded.
// The result "not assigned" also needs a confirmed commit. Clients do not retry after that result, so it must not come
// from a primary that has been replaced without noticing.
func (s *Store) flushExposures(ctx context.Context, es []exposureRequest) ([]exposureResult, error) {
	first := map[rowKey]time.Time{}
	var overridden []rowKey
	for _, e := range es {
		overridden = append(overridden, e.overridden...)
		for i, k := range e.rows {
			if at, ok := first[k]; !ok || e.ats[i].Before(at) {
				first[k] = e.ats[i]
			}
		}
	}
	db, err := insertExposures(ctx, s.db, first, overridden)
	if err != nil {
		return nil, err
	}
	answers := make([]exposureResult, len(es))
	for i, e := range es {
		answers[i].version = db.version
		for _, k := range e.rows {
			at, ok := db.stored[k]
			o := runExposure{experiment.ExposureNotAssigned, at}
			switch {
			case db.inserted[k]:
				o.outcome = experiment.ExposureConfirmed
				delete(db.inserted, k) // Only the first request gets "confirmed", and the others get "already".
			case ok:
				o.outcome = experiment.ExposureAlready
			}
			answers[i].runs = append(answers[i].runs, o)
		}
	}
	return answers, nil
}

// exposureRows holds the stored exposures of some units after an insert.
type exposureRows struct {
	version  int64 // of the definitions
	inserted map[rowKey]bool
	stored   map[rowKey]time.Time
}

func insertExposures(ctx context.Context, on DB, first map[rowKey]time.Time, overridden []rowKey) (exposureRows, error) {
	keys := make([]rowKey, 0, len(first))
	for k := range first {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, compareRowKeys)
	units, runs, ats := make([][16]byte, len(keys)), make([]int32, len(keys)), make([]time.Time, len(keys))
	for i, k := range keys {
		units[i], runs[i], ats[i] = k.unit, k.run, first[k]
	}
	insert, args := insertExposuresSQL, []any{units, runs, ats}
	if len(overridden) > 0 {
		of, in := make([][16]byte, len(overridden)), make([]int32, len(overridden))
		for i, k := range overridden {
			of[i], in[i] = k.unit, k.run
		}
		insert, args = insertOverriddenSQL, append(args, of, in)
	}
	var db exposureRows
	tries := 0
	err := on.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		db = exposureRows{inserted: map[rowKey]bool{}, stored: map[rowKey]time.Time{}}
		var b pgx.Batch
		b.Queue(tables.GenericPlanSQL)
		b.Queue(versionSQL).QueryRow(func(r pgx.Row) error { return r.Scan(&db.version) })
		inserted := func(r pgx.Rows) error {
			var k rowKey
			_, err := pgx.ForEachRow(r, []any{(*[16]byte)(&k.unit), &k.run}, func() error {
				db.inserted[k] = true
				return nil
			})
			return err
		}
		b.Queue(insert, args...).Query(inserted)
		b.Queue(tables.AwaitStandbysIfUnwrittenSQL)
		if tries++; tries > 1 {
			b.Queue(readOwnExposuresSQL, units, runs, ats).Query(inserted)
		}
		b.Queue(readExposuresSQL, units).Query(func(r pgx.Rows) error {
			var k rowKey
			var at time.Time
			_, err := pgx.ForEachRow(r, []any{(*[16]byte)(&k.unit), &k.run, &at}, func() error {
				db.stored[k] = at.UTC()
				return nil
			})
			return err
		})
		return c.SendBatch(ctx, &b).Close()
	})
	return db, err
}
