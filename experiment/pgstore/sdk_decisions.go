package pgstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// writeDecisions stores the assignments that SDKs made locally. A unit that already has another treatment
// keeps that treatment, and reports exclude the unit.
//
// Most decisions match what a node would have assigned, and are written concurrently with other enrollments.
// Decisions that arrive after an edit or an identity merge are written under the exclusive definitions lock.
func (s *Store) writeDecisions(ctx context.Context, all []experiment.Decided) (experiment.Written, error) {
	var sum experiment.Written
	for exclusive := false; len(all) > 0; {
		snap, err := s.Definitions(ctx)
		if err != nil {
			return sum, err
		}
		w, err := s.tryWriteDecisions(ctx, snap, all, exclusive)
		if errors.Is(err, errStale) {
			if _, err = s.refresh(ctx, snap.Version()); err == nil {
				continue
			}
		}
		if err != nil {
			return sum, fmt.Errorf("store decisions: %w", err)
		}
		s.metrics.experiments.countEnrollments(w.inserted...)
		sum.Stored, sum.Present, sum.Conflicts = sum.Stored+len(w.inserted), sum.Present+w.Present, sum.Conflicts+w.Conflicts
		sum.Rejected = append(sum.Rejected, w.Rejected...)
		all, exclusive = w.deferred, true
	}
	return sum, nil
}

var errStale = errors.New("the definitions have changed")

// tryWriteDecisions makes one attempt to store the decisions. Unless exclusive is set, it holds no lock between round
// trips, so that a hung node blocks no other node.
func (s *Store) tryWriteDecisions(ctx context.Context, snap *experiment.Snapshot, all []experiment.Decided, exclusive bool) (*decisionWriter, error) {
	begin := func(db DB) *decisionWriter {
		return &decisionWriter{
			db: db, snap: snap, now: s.timestamp(), exclusive: exclusive, enrollBatch: newEnrollBatch(nil, snap.Version()),
			known: map[experiment.UnitKey]experiment.Known{}, conflictRows: map[rowKey]experiment.Assignment{}, strays: map[string][]byte{},
			runs: map[experiment.RunOf]int32{},
		}
	}
	if !exclusive {
		w := begin(s.db)
		return w, w.run(ctx, all)
	}
	var w *decisionWriter
	err := s.change(ctx, func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		w = begin(txDB{tx})
		err = w.run(ctx, all)
		return !w.late, err
	})
	if err != nil {
		return nil, err
	}
	return w, nil
}

// decisionWriter holds the state of one attempt to store SDK decisions.
type decisionWriter struct {
	experiment.Written
	enrollBatch

	db        DB
	snap      *experiment.Snapshot
	now       time.Time
	exclusive bool // the transaction holds the exclusive definitions lock

	known        map[experiment.UnitKey]experiment.Known // by canonical ID, including the planned rows
	conflictRows map[rowKey]experiment.Assignment        // the conflicts to record; only the keys are used
	strays       map[string][]byte                       // fingerprints by layer
	people       [][16]byte                              // the merged identities that get new rows
	late         bool
	runs         map[experiment.RunOf]int32 // the IDs of earlier runs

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

func (w *decisionWriter) run(ctx context.Context, all []experiment.Decided) error {
	keys := make([]experiment.UnitKey, len(all))
	for i, d := range all {
		keys[i] = d.Unit.Key()
	}
	found, err := lookUpAfter(ctx, w.db, w.snap, keys, nil)
	if err != nil {
		return err
	}
	if found[0].version != w.version {
		return errStale
	}
	for i, d := range all {
		if err := w.plan(ctx, d, found[i].canonical(keys[i]), found[i].known); err != nil {
			return err
		}
	}
	if err := w.insert(ctx, all); err != nil {
		return err
	}
	return w.writeSideEffects(ctx)
}

func (w *decisionWriter) earlierRun(ctx context.Context, in experiment.RunOf) (id int32, err error) {
	if id, ok := w.runs[in]; ok {
		return id, nil
	}
	err = w.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, `SELECT id FROM run WHERE experiment_id = $1 AND no = $2`, in.Experiment, in.No).Scan(&id)
	})
	w.runs[in] = id
	return id, err
}

// plan classifies each treatment of one unit as present, conflicting, rejected, deferred or new. key is the unit's
// canonical key.
func (w *decisionWriter) plan(ctx context.Context, d experiment.Decided, key experiment.UnitKey, known experiment.Known) error {
	if k, again := w.known[key]; again {
		known = k
	}
	later := experiment.Decided{Unit: d.Unit, At: d.At}
	at := slices.MinFunc([]time.Time{d.At.UTC().Truncate(time.Microsecond), w.now}, time.Time.Compare)
	for _, g := range d.Treatments {
		row, in, err := w.snap.Row(d.Unit, g, at)
		if err != nil {
			w.Rejected = append(w.Rejected, err.Error())
			continue
		}
		if row.RunID == 0 {
			if row.RunID, err = w.earlierRun(ctx, in); err != nil {
				return err
			}
		}
		fit := w.snap.Fit(d.Unit, in.Experiment, row, known, w.now)
		for _, run := range fit.Spoils {
			w.conflictRows[rowKey{key, run}] = row
		}
		switch {
		case fit.Present:
			w.Present++
		case fit.Beaten:
			w.Conflicts++
		case !w.exclusive && (fit.Late || known.Person != nil):
			later.Treatments = append(later.Treatments, g)
		default:
			w.units[key], w.wanted[rowKey{key, row.RunID}] = known.Speaker(d.Unit), row
			known.Assignments = append(known.Assignments, row)
			w.trackNewRow(key, w.snap.LayerOf(g.Experiment), fit, known.Person != nil)
		}
	}
	if w.known[key] = known; len(later.Treatments) > 0 {
		w.deferred = append(w.deferred, later)
	}
	return nil
}

// trackNewRow records which filters and caches a new row affects.
func (w *decisionWriter) trackNewRow(key experiment.UnitKey, layer string, fit experiment.Fit, person bool) {
	w.late = w.late || fit.Late
	if fit.Stray {
		w.strays[layer] = append(w.strays[layer], key[:experiment.PrintBytes]...)
	}
	if w.snap.Aliased() && !w.exclusive {
		w.aliasVersions[key] = 0 // The unit has no aliases so far.
	}
	if person {
		w.people = append(w.people, key)
	}
}

// insert stores the planned rows. Rows that others have stored since the lookup come from the same definitions, so they
// match unless an SDK buckets incorrectly.
func (w *decisionWriter) insert(ctx context.Context, all []experiment.Decided) error {
	if len(w.wanted) == 0 {
		return nil
	}
	db, err := w.store(ctx, w.db)
	switch {
	case err != nil:
		return err
	case db.stale:
		return errStale
	}
	w.inserted = db.inserted
	w.Present -= len(db.inserted)
	for k, row := range w.wanted {
		switch {
		case db.joined[k.unit]:
		case db.stored[k].Treatment == row.Treatment:
			w.Present++
		default:
			w.conflictRows[k] = row
			w.Conflicts++
		}
	}
	if len(db.joined) > 0 {
		w.deferred = append(w.deferred, slices.DeleteFunc(slices.Clone(all), func(d experiment.Decided) bool { return !db.joined[d.Unit.Key()] })...)
	}
	return nil
}

// writeSideEffects records conflicts for reports, adds strays to the lease filters, and invalidates cached identities.
func (w *decisionWriter) writeSideEffects(ctx context.Context) error {
	if len(w.conflictRows)+len(w.strays)+len(w.people) == 0 {
		return nil
	}
	return w.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		var b pgx.Batch
		rows := newAssignmentColumns(w.conflictRows)
		b.Queue(`INSERT INTO assignment_conflict (unit_key, run_id) SELECT * FROM unnest($1::uuid[], $2::int4[]) ON CONFLICT DO NOTHING`, rows.units, rows.runs)
		for layer, prints := range w.strays {
			b.Queue(`INSERT INTO lease_print (filter, stray, prints) SELECT id, true, $2 FROM lease_filter WHERE layer = $1`, layer, prints)
		}
		// Mark the aliases as changed, so that all nodes drop these identities from their caches.
		b.Queue(`UPDATE alias SET changed = pg_current_xact_id()::text::bigint WHERE unit_key = ANY ($1::uuid[])`, w.people)
		b.Queue(tables.AwaitStandbysIfUnwrittenSQL)
		return c.SendBatch(ctx, &b).Close()
	})
}
