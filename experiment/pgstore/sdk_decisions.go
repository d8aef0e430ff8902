package pgstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// writeDecisions stores the assignments that SDKs made by local evaluation, and returns how many were new, already stored or
// conflicting. A unit that already has another treatment keeps that treatment, and reports exclude the unit. If the treatments
// are equal, the earlier time is kept. An assignment from before the unit's erasure is rejected.
//
// Most decisions match what a node would have assigned, and are written concurrently with other enrollments.
// Decisions that arrive after an edit or an identity merge are written under the exclusive definitions lock.
func (s *Store) writeDecisions(ctx context.Context, decisions []experiment.Decided) (experiment.Written, error) {
	return s.writeDecisionsWith(ctx, decisions, encodeKeptAttributes)
}

// attributeEncoder returns the JSON object to store with an assignment, or an empty string.
type attributeEncoder func(*experiment.Snapshot, experiment.Given) string

// encodeKeptAttributes selects the attributes that the experiment keeps now, also for an assignment of an earlier run.
func encodeKeptAttributes(snap *experiment.Snapshot, g experiment.Given) string {
	currentRun, _ := snap.Run(g.Experiment)
	return snap.EncodeKeptAttributes(currentRun, *cmp.Or(g.Attributes, new(experiment.KeptAttributes)))
}

func (s *Store) writeDecisionsWith(ctx context.Context, decisions []experiment.Decided, encode attributeEncoder) (experiment.Written, error) {
	var sum experiment.Written
	for exclusive := false; len(decisions) > 0; {
		snap, err := s.Definitions(ctx)
		if err != nil {
			return sum, err
		}
		w, err := s.tryWriteDecisions(ctx, snap, decisions, encode, exclusive)
		if errors.Is(err, errStale) {
			if _, err = s.refresh(ctx, snap.Version()); err == nil {
				continue
			}
		}
		if err != nil {
			return sum, fmt.Errorf("cannot store the assignments of an SDK: %w", err)
		}
		s.metrics.experiments.countEnrollments(w.inserted...)
		sum.Stored, sum.Present, sum.Conflicts = sum.Stored+len(w.inserted), sum.Present+w.Present, sum.Conflicts+w.Conflicts
		sum.Rejected = append(sum.Rejected, w.Rejected...)
		decisions, exclusive = w.deferred, true
	}
	return sum, nil
}

var errStale = errors.New("the experiment definitions have changed")

// tryWriteDecisions makes one attempt to store the decisions. If exclusive is set, it runs under the exclusive definitions
// lock. Otherwise it holds no lock between round trips, so that a hung node blocks no other node.
func (s *Store) tryWriteDecisions(
	ctx context.Context, snap *experiment.Snapshot, decisions []experiment.Decided, encode attributeEncoder, exclusive bool,
) (*decisionWriter, error) {
	begin := func(db DB) *decisionWriter {
		return &decisionWriter{
			db: db, snap: snap, now: s.timestamp(), exclusive: exclusive, enrollBatch: newEnrollBatch(nil, snap.Version()),
			known: map[experiment.UnitKey]experiment.Known{}, conflictRows: map[rowKey]experiment.Assignment{}, strays: map[string][]byte{},
			runs: map[experiment.RunOf]experiment.Run{}, overridden: map[rowKey]*time.Time{}, wasRewound: s.rewindMark() > 0,
			versions: map[int32][]int64{}, mergedRepeats: map[rowKey]experiment.Assignment{}, encode: encode,
		}
	}
	if !exclusive {
		w := begin(s.db)
		return w, w.run(ctx, decisions)
	}
	var w *decisionWriter
	err := s.change(ctx, func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		w = begin(txDB{tx})
		err = w.run(ctx, decisions)
		return !w.needsNewVersion, err
	})
	if err != nil {
		return nil, err
	}
	return w, nil
}

// decisionWriter holds the state of one attempt to store SDK decisions. A stray is a unit with an assignment that the
// current slots and weights would not give. An identity is a set of merged IDs, which its canonical ID represents.
type decisionWriter struct {
	experiment.Written // the counts of the result
	enrollBatch

	db         DB
	snap       *experiment.Snapshot
	now        time.Time
	encode     attributeEncoder
	exclusive  bool // the transaction holds the exclusive definitions lock
	wasRewound bool // runs and versions may have been lost

	known            map[experiment.UnitKey]experiment.Known // by canonical ID, including the planned rows
	versions         map[int32][]int64                       // the stored versions, by experiment ID
	conflictRows     map[rowKey]experiment.Assignment        // the conflicts to record; only the keys are used
	mergedRepeats    map[rowKey]experiment.Assignment        // the stored assignments of merged identities that a decision repeats; only the keys are used
	strays           map[string][]byte                       // by layer, the concatenated fingerprints (key prefixes) of the strays
	mergedIdentities [][16]byte                              // the merged identities that get new rows
	needsNewVersion  bool                                    // a node would not make one of the assignments now, so the unit caches are stale
	runs             map[experiment.RunOf]experiment.Run     // caches the results of findRun
	overridden       map[rowKey]*time.Time                   // the results of overriddenSince for the pending rows

	inserted []experiment.Assignment
	deferred []experiment.Decided // the decisions that need the exclusive definitions lock
}

// txDB adapts an open transaction to the DB interface.
type txDB struct{ tx pgx.Tx }

func (w txDB) Do(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	return fn(ctx, w.tx.Conn())
}

func (w txDB) Read(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	return w.Do(ctx, fn)
}

// run looks up the units, classifies their decisions and stores the new rows. It returns errStale if the definitions have changed.
func (w *decisionWriter) run(ctx context.Context, decisions []experiment.Decided) error {
	keys, times := make([]experiment.UnitKey, len(decisions)), make([]time.Time, len(decisions))
	for i, d := range decisions {
		keys[i], times[i] = d.Unit.Key(), w.timeOf(d)
	}
	var erased []int // An erasure changes the version of the definitions, so the insert fails after a later erasure.
	found, err := lookUpUnits(ctx, w.db, w.snap, allRuns, keys, func(b *pgx.Batch) {
		b.Queue(tables.FindErasedSQL, tables.UUIDs(keys), times).QueryRow(func(r pgx.Row) error { return r.Scan(&erased) })
	})
	if err != nil {
		return err
	}
	if found[0].version != w.version {
		return errStale
	}
	for i, d := range decisions {
		if slices.Contains(erased, i) {
			w.Rejected = append(w.Rejected, slices.Repeat([]string{"the unit was erased after the assignment was made"}, len(d.Treatments))...)
		} else if err := w.plan(ctx, d, found[i].unitState); err != nil {
			return err
		}
	}
	if err := w.insert(ctx, decisions); err != nil {
		return err
	}
	if err := w.exposeMergedRepeats(ctx); err != nil {
		return err
	}
	return w.writeSideEffects(ctx)
}

// exposeMergedRepeats stores the early exposures of the IDs whose assignment a merge has overtaken, if another ID already holds that assignment.
func (w *decisionWriter) exposeMergedRepeats(ctx context.Context) error {
	if len(w.mergedRepeats) == 0 {
		return nil
	}
	return w.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		var b pgx.Batch
		b.Queue(tables.GenericPlanSQL)
		b.Queue(tables.ShareErasuresSQL)
		w.queueEarlyExposures(&b, newAssignmentColumns(w.mergedRepeats))
		b.Queue(tables.AwaitStandbysIfUnwrittenSQL)
		return c.SendBatch(ctx, &b).Close()
	})
}

// timeOf returns the time to store for d. A time in the future comes from a wrong clock.
func (w *decisionWriter) timeOf(d experiment.Decided) time.Time {
	return slices.MinFunc([]time.Time{d.At.UTC().Truncate(time.Microsecond), w.now}, time.Time.Compare)
}

// maxRunClockSkew is how long before the start of its run an assignment may be dated after a restore or a forced site promotion.
// SDKs date assignments by the nodes' clock, so an earlier assignment belongs to a lost run with the same number.
const maxRunClockSkew = time.Minute

// rejectIfLost rejects an assignment from the time at, if a restore or a forced site promotion has lost its run or its version.
func (w *decisionWriter) rejectIfLost(ctx context.Context, g experiment.Given, at time.Time, experimentID int32, run experiment.Run) (lost bool, _ error) {
	if !w.wasRewound {
		return false, nil
	}
	if w.versions[experimentID] == nil {
		var versions []int64
		err := w.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
			return c.QueryRow(ctx, `SELECT array_agg(version) FROM experiment_version WHERE experiment_id = $1`, experimentID).Scan(&versions)
		})
		if err != nil {
			return false, err
		}
		w.versions[experimentID] = versions
	}
	switch {
	case run.StartedAt.Sub(at) > maxRunClockSkew:
		w.Rejected = append(w.Rejected, fmt.Sprintf("run %d of experiment %s started after the assignment was made", g.Run, g.Experiment))
	case !slices.Contains(w.versions[experimentID], g.Version):
		w.Rejected = append(w.Rejected, fmt.Sprintf("experiment %s has no version %d", g.Experiment, g.Version))
	default:
		return false, nil
	}
	return true, nil
}

// findRun returns the ID and the start of a run. Only a run that is no longer running needs a query.
func (w *decisionWriter) findRun(ctx context.Context, ref experiment.RunOf) (run experiment.Run, err error) {
	if len(w.runs) == 0 {
		for _, e := range w.snap.Running() {
			w.runs[experiment.RunOf{Experiment: e.ID, No: e.Run.No}] = *e.Run
		}
	}
	if run, ok := w.runs[ref]; ok {
		return run, nil
	}
	err = w.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, `SELECT id, started_at FROM run WHERE experiment_id = $1 AND no = $2`, ref.Experiment, ref.No).Scan(&run.ID, &run.StartedAt)
	})
	w.runs[ref] = run
	return run, err
}

// plan classifies each treatment of one unit as present, conflicting, rejected, deferred, earlier than the stored row, or new. It adds
// the earlier and the new rows to w.pending, and updates the counts and conflicts in w.
func (w *decisionWriter) plan(ctx context.Context, d experiment.Decided, state unitState) error {
	key := state.canonical(d.Unit.Key())
	known, seen := w.known[key]
	if !seen {
		known = state.known
	}
	deferred := experiment.Decided{Unit: d.Unit, At: d.At}
	for _, g := range d.Treatments {
		row, runRef, err := w.snap.Row(d.Unit, g, w.timeOf(d))
		if err != nil {
			w.Rejected = append(w.Rejected, err.Error())
			continue
		}
		run, err := w.findRun(ctx, runRef)
		if err != nil {
			return err
		}
		if lost, err := w.rejectIfLost(ctx, g, d.At, runRef.Experiment, run); err != nil {
			return err
		} else if lost {
			continue
		}
		row.RunID = run.ID
		fit := w.snap.Fit(d.Unit, runRef.Experiment, row, known, w.now)
		for _, spoiled := range fit.Spoils { // the runs whose reports must exclude the unit
			w.conflictRows[rowKey{key, spoiled}] = row
		}
		switch k := (rowKey{state.decisionKey(d.Unit.Key(), row.RunID), row.RunID}); {
		case fit.Present && !fit.Earlier:
			w.trackRepeat(k, row, known.Person != nil)
		case fit.Beaten: // A conflicting assignment was stored first.
			w.Conflicts++
		case !w.exclusive && (fit.Late || known.Person != nil): // A node would not make this assignment now, or the unit has merged IDs.
			deferred.Treatments = append(deferred.Treatments, g)
		default:
			if _, isRepeat := w.pending[k]; isRepeat {
				w.Present++
			}
			w.units[key] = known.Speaker(d.Unit)
			w.add(k, row, w.encode(w.snap, g))
			known.Assignments = append(slices.DeleteFunc(slices.Clone(known.Assignments), func(a experiment.Assignment) bool { return a.RunID == row.RunID }), row)
			w.trackNewRow(key, w.snap.LayerOf(g.Experiment), fit, known.Person != nil)
		}
	}
	if w.known[key] = known; len(deferred.Treatments) > 0 {
		w.deferred = append(w.deferred, deferred)
	}
	w.trackOverridden(d, state, known)
	return nil
}

// trackRepeat records a decision that repeats the assignment k. isMerged is true if the unit has several IDs.
func (w *decisionWriter) trackRepeat(k rowKey, row experiment.Assignment, isMerged bool) {
	if w.Present++; isMerged {
		w.mergedRepeats[k] = row
	}
}

// trackOverridden records in which experiments of d another experiment overrides a parameter. known includes the planned rows.
func (w *decisionWriter) trackOverridden(d experiment.Decided, state unitState, known experiment.Known) {
	for _, g := range d.Treatments {
		if since := overriddenSince(w.snap, g.Experiment, d.Unit, known, w.now); since != nil {
			run, _ := w.snap.Run(g.Experiment)
			w.overridden[rowKey{state.decisionKey(d.Unit.Key(), run), run}] = since
		}
	}
}

// trackNewRow records whether a new row adds a stray or makes caches stale. fit compares the row with the current definitions
// and the stored assignments. isMerged is true if the unit has several IDs.
func (w *decisionWriter) trackNewRow(key experiment.UnitKey, layer string, fit experiment.Fit, isMerged bool) {
	w.needsNewVersion = w.needsNewVersion || fit.Late
	if fit.Stray {
		w.strays[layer] = append(w.strays[layer], key[:experiment.PrintBytes]...)
	}
	if w.snap.Aliased() && !w.exclusive {
		w.aliasVersions[key] = 0 // 0 stands for no aliases, so that the insert detects a merge since the lookup.
	}
	if isMerged {
		w.mergedIdentities = append(w.mergedIdentities, key)
	}
}

// insert stores the planned rows. Rows that others have stored since the lookup come from the same definitions, so they
// match unless an SDK buckets incorrectly. insert counts a mismatch as a conflict, and defers the decisions of units that
// were merged with another ID in the meantime.
func (w *decisionWriter) insert(ctx context.Context, decisions []experiment.Decided) error {
	if len(w.pending) == 0 {
		return nil
	}
	w.afterInsert = w.queueReordering
	written, err := w.store(ctx, w.db)
	switch {
	case err != nil:
		return err
	case written.stale:
		return errStale
	}
	w.inserted = written.inserted
	w.Present -= len(written.inserted)
	for k, row := range w.pending {
		switch {
		case written.merged[k.unit]:
		case written.stored[k].Treatment == row.Treatment:
			w.Present++
		default:
			w.conflictRows[k] = row
			w.Conflicts++
		}
	}
	if len(written.merged) > 0 {
		w.deferred = append(w.deferred, slices.DeleteFunc(slices.Clone(decisions), func(d experiment.Decided) bool { return !written.merged[d.Unit.Key()] })...)
	}
	return nil
}

// moveAssignmentsSQL gives stored assignments the time, version and attributes of an earlier assignment with the same treatment. The time
// decides which assignment of a merged identity applies, so merged IDs are changed only under the exclusive definitions lock ($6).
const moveAssignmentsSQL = `
UPDATE assignment a SET assigned_at = e.assigned_at, version = e.version, attributes = nullif(e.attributes, '')::jsonb
FROM unnest($1::uuid[], $2::int4[], $3::int2[], $4::int8[], $5::timestamptz[], $7::text[])
	AS e (unit_key, run_id, treatment, version, assigned_at, attributes)
WHERE a.unit_key = ANY ($1) AND a.unit_key = e.unit_key AND a.run_id = e.run_id AND a.treatment = e.treatment AND a.assigned_at > e.assigned_at
	AND ($6::bool OR NOT EXISTS (SELECT FROM alias m WHERE m.unit_key = e.unit_key OFFSET 0))
RETURNING a.unit_key, a.run_id`

// queueReordering queues the statements that undo the effects of a late arrival: the assignments replace the times of later
// assignments, and get the exposures that have overtaken them.
func (w *decisionWriter) queueReordering(b *pgx.Batch, rows assignmentColumns, stored map[rowKey]experiment.Assignment) {
	b.Queue(moveAssignmentsSQL, rows.units, rows.runs, rows.treatments, rows.versions, rows.times, w.exclusive, w.listAttributes(rows)).Query(func(r pgx.Rows) error {
		moved := map[rowKey]bool{}
		err := collectRowKeys(moved)(r)
		for k := range moved {
			stored[k] = w.pending[k]
		}
		return err
	})
	w.queueEarlyExposures(b, rows)
}

// queueEarlyExposures queues the statements that store the exposures that have waited for the assignments in rows.
func (w *decisionWriter) queueEarlyExposures(b *pgx.Batch, rows assignmentColumns) {
	overrideTimes := make([]*time.Time, len(rows.units))
	for i := range overrideTimes {
		overrideTimes[i] = w.overridden[rowKey{rows.units[i], rows.runs[i]}]
	}
	b.Queue(shareEarlySQL)
	b.Queue(applyEarlyExposuresSQL, rows.units, rows.runs, overrideTimes)
}

// writeSideEffects records conflicts for reports, and invalidates cached identities. It also adds the strays to the lease
// filters, which tell SDKs which units they cannot evaluate locally.
func (w *decisionWriter) writeSideEffects(ctx context.Context) error {
	if len(w.conflictRows)+len(w.strays)+len(w.mergedIdentities) == 0 {
		return nil
	}
	return w.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		var b pgx.Batch
		rows := newAssignmentColumns(w.conflictRows)
		b.Queue(`INSERT INTO assignment_conflict (unit_key, run_id) SELECT * FROM unnest($1::uuid[], $2::int4[]) ON CONFLICT DO NOTHING`, rows.units, rows.runs)
		for layer, fingerprints := range w.strays {
			b.Queue(`INSERT INTO lease_print (filter, stray, prints) SELECT id, true, $2 FROM lease_filter WHERE layer = $1`, layer, fingerprints)
		}
		// Mark the aliases as changed, so that all nodes drop these identities from their caches.
		b.Queue(`UPDATE alias SET changed = pg_current_xact_id()::text::bigint WHERE unit_key = ANY ($1::uuid[])`, w.mergedIdentities)
		b.Queue(tables.AwaitStandbysIfUnwrittenSQL)
		return c.SendBatch(ctx, &b).Close()
	})
}
