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
	rows  []rowKey    // the run is 0 if the experiment has no run in the caller's snapshot
	times []time.Time // the exposure time of each row

	overridden []rowKey // the rows for which another experiment overrides a parameter of the unit's treatment
}

func newExposureRequest(u experiment.Unit, state unitState, snap *experiment.Snapshot, requests []experiment.ExposureRequest, now time.Time) exposureRequest {
	var request exposureRequest
	key := u.Key()
	for _, r := range requests {
		run, _ := snap.Run(r.Experiment)
		at := r.At.UTC().Truncate(time.Microsecond)
		if at.After(now) {
			at = now
		}
		request.rows, request.times = append(request.rows, rowKey{state.assignmentKey(key, run), run}), append(request.times, at)
		if snap.Overridden(r.Experiment, u, state.known, now) {
			request.overridden = append(request.overridden, request.rows[len(request.rows)-1])
		}
	}
	return request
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

// runExposure is the outcome for one run, with the time of the unit's first exposure.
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
		return nil, fmt.Errorf("record exposures: %w", err)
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

// exposeWithSnapshot records the exposures in the runs that snap names. It retries if the database has newer definitions with
// other runs.
func exposeWithSnapshot(
	ctx context.Context, s *Store, snap *experiment.Snapshot, u experiment.Unit, requests []experiment.ExposureRequest,
) ([]experiment.ExposureResult, error) {
	results := make([]experiment.ExposureResult, len(requests))
	now := s.timestamp()
	skipCache := false
	for {
		state, current, err := stateForExposure(ctx, s, u.Key(), snap, requests, skipCache)
		if err != nil {
			return nil, err
		}
		if !current {
			if snap, err = s.refresh(ctx, snap.Version()); err != nil {
				return nil, err
			}
			continue
		}
		request := newExposureRequest(u, state, snap, requests, now)
		found, err := s.exposures.submit(ctx, request, len(requests))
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
		if request.matchesRuns(snap, requests) {
			return results, nil
		}
	}
}

// fill copies the outcomes into results. It keeps the results that an earlier attempt has confirmed.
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

// stateForExposure returns the unit's stored data if the exposure depends on that data: an assignment may belong to an ID
// that was merged with the unit, or another experiment may override a parameter. skipCache forces a read from the
// database. If current is false, the definitions have changed and the data must not be used.
func stateForExposure(
	ctx context.Context, s *Store, key experiment.UnitKey, snap *experiment.Snapshot, requests []experiment.ExposureRequest, skipCache bool,
) (state unitState, current bool, err error) {
	// Another node may have enrolled the unit in an overriding experiment since the unit was cached.
	mayBeOverridden := slices.ContainsFunc(requests, func(r experiment.ExposureRequest) bool { return snap.HasRivals(r.Experiment) })
	if !snap.Aliased() && !mayBeOverridden {
		return unitState{}, true, nil
	}
	isArchived := func(r experiment.ExposureRequest) bool {
		run, _ := snap.Run(r.Experiment)
		return run != 0 && !slices.Contains(snap.RunsInUse(), run)
	}
	if slices.ContainsFunc(requests, isArchived) { // The cache does not have the assignments of archived experiments.
		found, err := lookUpUnits(ctx, s.db, snap, allRuns, []experiment.UnitKey{key}, nil)
		if err != nil {
			return unitState{}, false, err
		}
		return found[0].unitState, found[0].version == snap.Version(), nil
	}
	return s.loadUnit(ctx, key, cachePeriod{snap.Version(), snap.Generation(s.now())}, skipCache || mayBeOverridden)
}

// toExposeSQL selects the requested exposures that have an assignment, with a time no earlier than the assignment. LIMIT
// forces one index lookup per row, which a plain join would not guarantee.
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

// insertOverriddenSQL is insertExposuresSQL, and also excludes from reports the units in $4 and $5, for which another
// experiment overrides a parameter. Only the first exposure decides whether a unit is excluded, because whether a user
// returns may depend on the treatment.
const insertOverriddenSQL = `
WITH exposed AS (` + insertExposuresSQL + `
), left_out AS (
	INSERT INTO assignment_conflict (run_id, unit_key, overridden)
	SELECT run_id, unit_key, true FROM exposed WHERE (unit_key, run_id) IN (SELECT * FROM unnest($4::uuid[], $5::int4[]))
	ORDER BY run_id, unit_key
	ON CONFLICT DO NOTHING
)
SELECT unit_key, run_id FROM exposed`

// readOwnExposuresSQL finds the rows that an earlier attempt of the same insert has stored, by their exposure time. A retry
// can then still report these rows as newly confirmed.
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
func (s *Store) flushExposures(ctx context.Context, requests []exposureRequest) ([]exposureResult, error) {
	earliest := map[rowKey]time.Time{}
	var overridden []rowKey
	for _, e := range requests {
		overridden = append(overridden, e.overridden...)
		for i, k := range e.rows {
			if at, ok := earliest[k]; !ok || e.times[i].Before(at) {
				earliest[k] = e.times[i]
			}
		}
	}
	written, err := insertExposures(ctx, s.db, earliest, overridden)
	if err != nil {
		return nil, err
	}
	results := make([]exposureResult, len(requests))
	for i, e := range requests {
		results[i].version = written.version
		for _, k := range e.rows {
			at, ok := written.stored[k]
			o := runExposure{experiment.ExposureNotAssigned, at}
			switch {
			case written.inserted[k]:
				o.outcome = experiment.ExposureConfirmed
				delete(written.inserted, k) // Only the first request gets "confirmed", and the others get "already".
			case ok:
				o.outcome = experiment.ExposureAlready
			}
			results[i].runs = append(results[i].runs, o)
		}
	}
	return results, nil
}

// exposureRows holds the stored exposures of some units after an insert.
type exposureRows struct {
	version  int64                // of the definitions
	inserted map[rowKey]bool      // the rows that this call has inserted
	stored   map[rowKey]time.Time // the exposure times of all rows, whether new or not
}

// insertExposures stores the exposures in earliest, which holds the earliest reported time of each row. Reports exclude
// the units in overridden, if this exposure is their first.
func insertExposures(ctx context.Context, db DB, earliest map[rowKey]time.Time, overridden []rowKey) (exposureRows, error) {
	keys := make([]rowKey, 0, len(earliest))
	for k := range earliest {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, compareRowKeys)
	units, runs, times := make([][16]byte, len(keys)), make([]int32, len(keys)), make([]time.Time, len(keys))
	for i, k := range keys {
		units[i], runs[i], times[i] = k.unit, k.run, earliest[k]
	}
	insert, args := insertExposuresSQL, []any{units, runs, times}
	if len(overridden) > 0 {
		overriddenUnits, overriddenRuns := make([][16]byte, len(overridden)), make([]int32, len(overridden))
		for i, k := range overridden {
			overriddenUnits[i], overriddenRuns[i] = k.unit, k.run
		}
		insert, args = insertOverriddenSQL, append(args, overriddenUnits, overriddenRuns)
	}
	var written exposureRows
	tries := 0
	err := db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		written = exposureRows{inserted: map[rowKey]bool{}, stored: map[rowKey]time.Time{}}
		var b pgx.Batch
		b.Queue(tables.GenericPlanSQL)
		b.Queue(versionSQL).QueryRow(func(r pgx.Row) error { return r.Scan(&written.version) })
		inserted := func(r pgx.Rows) error {
			var k rowKey
			_, err := pgx.ForEachRow(r, []any{(*[16]byte)(&k.unit), &k.run}, func() error {
				written.inserted[k] = true
				return nil
			})
			return err
		}
		b.Queue(insert, args...).Query(inserted)
		b.Queue(tables.AwaitStandbysIfUnwrittenSQL)
		if tries++; tries > 1 {
			b.Queue(readOwnExposuresSQL, units, runs, times).Query(inserted)
		}
		b.Queue(readExposuresSQL, units).Query(func(r pgx.Rows) error {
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
