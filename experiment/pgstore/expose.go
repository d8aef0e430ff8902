package pgstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// exposing asks to confirm that a unit saw its treatments of some runs.
type exposing struct {
	rows []rowKey // run 0 for an experiment without one, as far as the caller knows
	ats  []time.Time

	overridden []rowKey // those of rows of which the unit is shown another experiment's value
}

func newExposing(u experiment.Unit, k kept, snap *experiment.Snapshot, requests []experiment.ExposureRequest, now time.Time) exposing {
	var work exposing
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

// hasRunsOf reports whether e is about the runs that snap has for the requests.
func (e exposing) hasRunsOf(snap *experiment.Snapshot, requests []experiment.ExposureRequest) bool {
	return slices.EqualFunc(e.rows, requests, func(k rowKey, r experiment.ExposureRequest) bool {
		run, _ := snap.Run(r.Experiment)
		return k.run == run
	})
}

// exposed are the outcomes for the runs of an exposing, and the version of the definitions
// that was in force.
type exposed struct {
	version int64
	runs    []exposedRun
}

type exposedRun struct {
	outcome experiment.ExposureOutcome
	at      time.Time
}

// Expose confirms that u saw its treatments and returns one result per request,
// in their order. The first confirmation fixes the time, which is never taken to be in
// the future or before the assignment: the clock that says so is wrong. Without an assignment in
// the current run nothing is stored; a stopped experiment still takes
// confirmations, as they may arrive late.
//
// A run may have been started a moment ago, and the unit assigned on another node. So it asks
// again whenever the definitions turn out to have other runs.
func (s *Store) Expose(
	ctx context.Context, u experiment.Unit, requests []experiment.ExposureRequest,
) ([]experiment.ExposureResult, error) {
	results, err := s.exposeUnit(ctx, u, requests)
	if err != nil {
		return nil, fmt.Errorf("confirm exposures: %w", err)
	}
	for _, r := range results {
		s.metrics.experiments.exposed(r)
	}
	return results, nil
}

func (s *Store) exposeUnit(
	ctx context.Context, u experiment.Unit, requests []experiment.ExposureRequest,
) ([]experiment.ExposureResult, error) {
	snap, err := s.definitions(ctx)
	if err != nil || len(requests) == 0 {
		return nil, err
	}
	return exposeBy(ctx, s, snap, u, requests)
}

// exposeBy begins with snap, and goes on with newer definitions where the database has such.
func exposeBy(
	ctx context.Context, s *Store, snap *experiment.Snapshot, u experiment.Unit, requests []experiment.ExposureRequest,
) ([]experiment.ExposureResult, error) {
	results := make([]experiment.ExposureResult, len(requests))
	now := s.stamp()
	afresh := false
	for {
		k, current, err := heldBy(ctx, s, u.Key(), snap, requests, afresh)
		if err != nil {
			return nil, err
		}
		if !current {
			if snap, err = s.refresh(ctx, snap.Version()); err != nil {
				return nil, err
			}
			continue
		}
		work := newExposing(u, k, snap, requests, now)
		found, err := s.exposures.do(ctx, work, len(requests))
		if err != nil {
			return nil, err
		}
		found.fill(results, snap, requests)
		if snap.Aliased() && !afresh && slices.ContainsFunc(results, notAssigned) {
			afresh = true // another node may just have heard that somebody else's assignment is this unit's
			continue
		}
		if found.version == snap.Version() {
			return results, nil
		}
		if snap, err = s.refresh(ctx, snap.Version()); err != nil {
			return nil, err
		}
		if work.hasRunsOf(snap, requests) {
			return results, nil
		}
	}
}

// fill fills in results, but for those that a try before has confirmed.
func (found exposed) fill(results []experiment.ExposureResult, snap *experiment.Snapshot, requests []experiment.ExposureRequest) {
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

func notAssigned(r experiment.ExposureResult) bool {
	return r.Outcome == experiment.ExposureNotAssigned
}

// heldBy returns what is stored about a unit where that matters: its assignments may be those of
// another id of the same person, or override each other; afresh does not take it from the cache.
func heldBy(
	ctx context.Context, s *Store, key experiment.UnitKey, snap *experiment.Snapshot, requests []experiment.ExposureRequest, afresh bool,
) (k kept, current bool, err error) {
	// Another node may have enrolled the unit in a rival since this one has read it.
	rivals := slices.ContainsFunc(requests, func(r experiment.ExposureRequest) bool { return snap.HasRivals(r.Experiment) })
	if !snap.Aliased() && !rivals {
		return kept{}, true, nil
	}
	return s.knownOf(ctx, key, period{snap.Version(), snap.Generation(s.now())}, afresh || rivals)
}

// The assignment is looked up row by row, for which LIMIT makes sure: a join might not be.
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

// Only the first exposure decides whether a unit is left out: who comes back may depend on the treatment.
const insertOverriddenSQL = `
WITH exposed AS (` + insertExposuresSQL + `
), left_out AS (
	INSERT INTO assignment_conflict (run_id, unit_key, overridden)
	SELECT run_id, unit_key, true FROM exposed WHERE (unit_key, run_id) IN (SELECT * FROM unnest($4::uuid[], $5::int4[]))
	ORDER BY run_id, unit_key
	ON CONFLICT DO NOTHING
)
SELECT unit_key, run_id FROM exposed`

// A second try tells what the first one may have stored by its time.
const readOwnExposuresSQL = `
SELECT unit_key, run_id
FROM exposure
WHERE (unit_key, run_id, exposed_at) IN (` + toExposeSQL + `)`

const readExposuresSQL = `
SELECT unit_key, run_id, exposed_at
FROM exposure
WHERE unit_key = ANY ($1::uuid[])`

// expose stores the confirmations in one transaction and reads all of them back,
// since most of them were confirmed before. That a unit is not assigned has to be proven
// as well: it must come from the primary of this moment, not from one that was replaced
// and does not know yet, for nobody asks again after that answer.
func (s *Store) expose(ctx context.Context, es []exposing) ([]exposed, error) {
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
	answers := make([]exposed, len(es))
	for i, e := range es {
		answers[i].version = db.version
		for _, k := range e.rows {
			at, ok := db.stored[k]
			o := exposedRun{experiment.ExposureNotAssigned, at}
			switch {
			case db.inserted[k]:
				o.outcome = experiment.ExposureConfirmed
				delete(db.inserted, k) // one request confirms, the others find it done
			case ok:
				o.outcome = experiment.ExposureAlready
			}
			answers[i].runs = append(answers[i].runs, o)
		}
	}
	return answers, nil
}

// exposureRows are what the database holds for some units after an insert.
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
		b.Queue(plannedOnceSQL)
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
		b.Queue(proveUnwrittenSQL)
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
