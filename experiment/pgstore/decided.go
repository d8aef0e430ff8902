package pgstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// Write stores what processes have decided by themselves, whether their leases have ended or not.
// What is stored stands: a unit that has another treatment already keeps it, and no report counts it.
//
// Nearly all of it is what any node would have drawn, and is written beside their enrolments. What
// comes after an edit or after its unit was joined with another is written while nobody else enrols.
func (l Leases) Write(ctx context.Context, all []experiment.Decided) (experiment.Written, error) {
	var sum experiment.Written
	for alone := false; len(all) > 0; {
		snap, err := l.s.definitions(ctx)
		if err != nil {
			return sum, err
		}
		w, err := l.write(ctx, snap, all, alone)
		if errors.Is(err, errStale) {
			if _, err = l.s.refresh(ctx, snap.Version()); err == nil {
				continue
			}
		}
		if err != nil {
			return sum, fmt.Errorf("store decisions: %w", err)
		}
		l.s.metrics.experiments.enrolled(w.inserted...)
		sum.Stored, sum.Present, sum.Conflicts = sum.Stored+len(w.inserted), sum.Present+w.Present, sum.Conflicts+w.Conflicts
		sum.Rejected = append(sum.Rejected, w.Rejected...)
		all, alone = w.later, true
	}
	return sum, nil
}

var errStale = errors.New("the definitions have changed")

// write holds no lock between two round trips unless it is alone, so that a node which hangs holds nobody up.
func (l Leases) write(ctx context.Context, snap *experiment.Snapshot, all []experiment.Decided, alone bool) (*writing, error) {
	begin := func(db DB) *writing {
		return &writing{
			db: db, snap: snap, now: l.s.stamp(), alone: alone, enrolling: newEnrolling(nil, snap.Version()),
			known: map[experiment.UnitKey]experiment.Known{}, spoiled: map[rowKey]experiment.Assignment{}, strays: map[string][]byte{},
			runs: map[experiment.RunOf]int32{},
		}
	}
	if !alone {
		w := begin(l.s.db)
		return w, w.run(ctx, all)
	}
	var w *writing
	err := l.s.change(ctx, func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		w = begin(within{tx})
		err = w.run(ctx, all)
		return !w.late, err
	})
	if err != nil {
		return nil, err
	}
	return w, nil
}

// writing is one try to store decisions.
type writing struct {
	experiment.Written
	enrolling

	db    DB
	snap  *experiment.Snapshot
	now   time.Time
	alone bool // it holds the definitions alone

	known   map[experiment.UnitKey]experiment.Known // by the id that speaks, with what is wanted
	spoiled map[rowKey]experiment.Assignment        // only the keys count
	strays  map[string][]byte                       // by layer
	people  [][16]byte                              // who get rows
	late    bool
	runs    map[experiment.RunOf]int32 // earlier ones

	inserted []experiment.Assignment
	later    []experiment.Decided // need the definitions alone
}

// within is the DB of a transaction that is under way.
type within struct{ tx pgx.Tx }

func (w within) Do(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	return fn(ctx, w.tx.Conn())
}

func (w within) Read(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	return w.Do(ctx, fn)
}

func (w *writing) run(ctx context.Context, all []experiment.Decided) error {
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
	return w.note(ctx)
}

func (w *writing) earlierRun(ctx context.Context, in experiment.RunOf) (id int32, err error) {
	if id, ok := w.runs[in]; ok {
		return id, nil
	}
	err = w.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, `SELECT id FROM run WHERE experiment_id = $1 AND no = $2`, in.Experiment, in.No).Scan(&id)
	})
	w.runs[in] = id
	return id, err
}

// plan finds out what becomes of the treatments of one unit, whose rows go under key.
func (w *writing) plan(ctx context.Context, d experiment.Decided, key experiment.UnitKey, known experiment.Known) error {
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
			w.spoiled[rowKey{key, run}] = row
		}
		switch {
		case fit.Present:
			w.Present++
		case fit.Beaten:
			w.Conflicts++
		case !w.alone && (fit.Late || known.Person != nil):
			later.Treatments = append(later.Treatments, g)
		default:
			w.units[key], w.wanted[rowKey{key, row.RunID}] = known.Speaker(d.Unit), row
			known.Assignments = append(known.Assignments, row)
			w.want(key, w.snap.LayerOf(g.Experiment), fit, known.Person != nil)
		}
	}
	if w.known[key] = known; len(later.Treatments) > 0 {
		w.later = append(w.later, later)
	}
	return nil
}

// want notes who has to hear of a new row.
func (w *writing) want(key experiment.UnitKey, layer string, fit experiment.Fit, person bool) {
	w.late = w.late || fit.Late
	if fit.Stray {
		w.strays[layer] = append(w.strays[layer], key[:experiment.PrintBytes]...)
	}
	if w.snap.Aliased() && !w.alone {
		w.ids[key] = 0 // it has no other so far
	}
	if person {
		w.people = append(w.people, key)
	}
}

// insert stores what is wanted. What others have stored since the look-up is of the same
// definitions, and so the same, unless a process draws wrongly.
func (w *writing) insert(ctx context.Context, all []experiment.Decided) error {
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
			w.spoiled[k] = row
			w.Conflicts++
		}
	}
	if len(db.joined) > 0 {
		w.later = append(w.later, slices.DeleteFunc(slices.Clone(all), func(d experiment.Decided) bool { return !db.joined[d.Unit.Key()] })...)
	}
	return nil
}

// note tells reports, filters and nodes what they have to know.
func (w *writing) note(ctx context.Context) error {
	if len(w.spoiled)+len(w.strays)+len(w.people) == 0 {
		return nil
	}
	return w.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		var b pgx.Batch
		rows := newAssignmentColumns(w.spoiled)
		b.Queue(`INSERT INTO assignment_conflict (unit_key, run_id) SELECT * FROM unnest($1::uuid[], $2::int4[]) ON CONFLICT DO NOTHING`, rows.units, rows.runs)
		for layer, prints := range w.strays {
			b.Queue(`INSERT INTO lease_print (filter, stray, prints) SELECT id, true, $2 FROM lease_filter WHERE layer = $1`, layer, prints)
		}
		// As if another id had come, so that all who remember these people forget them.
		b.Queue(`UPDATE alias SET changed = pg_current_xact_id()::text::bigint WHERE unit_key = ANY ($1::uuid[])`, w.people)
		b.Queue(proveUnwrittenSQL)
		return c.SendBatch(ctx, &b).Close()
	})
}
