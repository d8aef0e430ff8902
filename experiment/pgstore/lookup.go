package pgstore

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// lookedUp is what is stored about a unit, with the version of the definitions under which
// it was complete.
type lookedUp struct {
	kept

	version int64
	lists   int64 // the version whose lists were looked through
}

// One statement sees one moment: version and rows belong together. The proof is written
// once, when the first row is found; a unit without rows, which most that are looked up
// are, costs no commit.
const lookUpSQL = `
SELECT d.version, a.unit_key, a.run_id, a.treatment, a.version, a.assigned_at,
	CASE WHEN a.unit_key IS NOT NULL THEN (` + proveSQL + `) END
FROM definitions d LEFT JOIN assignment a ON a.unit_key = ANY ($1::uuid[])
WHERE d.one`

// Lists and forced treatments change with the version only, so that it need not be the
// same moment.
const lookUpListsSQL = `SELECT unit_key, list FROM segment_unit WHERE list = ANY ($2::int4[]) AND unit_key = ANY ($1::uuid[])`

const lookUpForcedSQL = `SELECT unit_key, experiment_id, treatment FROM forced WHERE unit_key = ANY ($1::uuid[])`

// lookUp reads what is stored about many units.
func (s *Store) lookUp(ctx context.Context, keys []experiment.UnitKey) ([]lookedUp, error) {
	return lookUpAfter(ctx, s.db, s.snapshot.Load(), keys, nil)
}

// lookUpAfter reads in the transaction of what first queues. Both first and snap may be nil.
func lookUpAfter(ctx context.Context, db DB, snap *experiment.Snapshot, keys []experiment.UnitKey, first func(*pgx.Batch)) ([]lookedUp, error) {
	var by reading
	var of int64
	if snap != nil {
		by.lists, by.forced = snap.Lists()
		by.aliased = snap.Aliased()
		of = snap.Version()
	}
	var found reading
	err := db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		found = by
		found.byUnit = make(map[experiment.UnitKey]*experiment.Known, len(keys))
		found.people = map[experiment.UnitKey]*foundPerson{}
		if err := found.read(ctx, c, keys, first); err != nil {
			return err
		}
		others := found.others(keys)
		if len(others) == 0 {
			return nil
		}
		found.aliased = false // all their ids are known by now
		return found.read(ctx, c, others, nil)
	})
	if err != nil {
		return nil, err
	}
	out := make([]lookedUp, len(keys))
	for i, k := range keys {
		out[i] = lookedUp{kept: found.of(k), version: found.version(), lists: of}
	}
	return out, nil
}

// reading is one try to look units up.
type reading struct {
	lists   []int32 // of segments, that matter
	forced  bool
	aliased bool

	versions []int64 // of the definitions, before and after each part
	byUnit   map[experiment.UnitKey]*experiment.Known
	people   map[experiment.UnitKey]*foundPerson // by each id that was asked for
}

// version returns that of the definitions, or 0, which none has, if it changed in between.
func (r *reading) version() int64 {
	for _, v := range r.versions {
		if v != r.versions[0] {
			return 0
		}
	}
	return r.versions[0]
}

func (r *reading) known(unit [16]byte) *experiment.Known {
	k := r.byUnit[unit]
	if k == nil {
		k = &experiment.Known{}
		r.byUnit[unit] = k
	}
	return k
}

// of returns what was found about a unit, or about the person whose id it is.
func (r *reading) of(key experiment.UnitKey) kept {
	if p := r.people[key]; p != nil {
		return p.known(r.byUnit)
	}
	if k := r.byUnit[key]; k != nil {
		return kept{known: *k}
	}
	return kept{}
}

// others returns the ids of people that are not among keys.
func (r *reading) others(keys []experiment.UnitKey) []experiment.UnitKey {
	if len(r.people) == 0 {
		return nil
	}
	read := make(map[experiment.UnitKey]bool, len(keys))
	for _, k := range keys {
		read[k] = true
	}
	var out []experiment.UnitKey
	for _, p := range r.people {
		for _, id := range p.ids {
			if !read[id] {
				read[id] = true
				out = append(out, id)
			}
		}
	}
	return out
}

func (r *reading) read(ctx context.Context, c *pgx.Conn, keys []experiment.UnitKey, first func(*pgx.Batch)) error {
	var b pgx.Batch
	var version, after int64
	b.Queue(plannedOnceSQL)
	if first != nil {
		first(&b)
	}
	if r.aliased { // before the rows: who gets another id after this is found out when something is written
		queuePeople(&b, keys, r.people)
	}
	queueAssignments(&b, keys, &version, r.known)
	if r.lists != nil {
		queueLists(&b, keys, r.lists, r.known)
	}
	if r.forced {
		queueForced(&b, keys, r.known)
	}
	if r.lists != nil || r.forced {
		b.Queue(versionSQL).QueryRow(func(r pgx.Row) error { return r.Scan(&after) })
	}
	if first != nil {
		b.Queue(guessedSQL)
	}
	if err := c.SendBatch(ctx, &b).Close(); err != nil {
		return err
	}
	r.versions = append(r.versions, version)
	if r.lists != nil || r.forced {
		r.versions = append(r.versions, after)
	}
	return nil
}

func queueAssignments(b *pgx.Batch, keys []experiment.UnitKey, version *int64, known func([16]byte) *experiment.Known) {
	b.Queue(lookUpSQL, uuids(keys)).Query(func(r pgx.Rows) error {
		// All but the version are null if no unit has a row.
		var unit *[16]byte
		var run *int32
		var treatment *int16
		var drawnBy *int64
		var assignedAt *time.Time
		_, err := pgx.ForEachRow(r, []any{version, &unit, &run, &treatment, &drawnBy, &assignedAt, nil}, func() error {
			if unit != nil {
				k := known(*unit)
				k.Assignments = append(k.Assignments, experiment.Assignment{
					RunID: *run, Treatment: *treatment, Version: *drawnBy, At: *assignedAt,
				})
			}
			return nil
		})
		return err
	})
}

func queueLists(b *pgx.Batch, keys []experiment.UnitKey, lists []int32, known func([16]byte) *experiment.Known) {
	b.Queue(lookUpListsSQL, uuids(keys), lists).Query(func(r pgx.Rows) error {
		var unit [16]byte
		var list int32
		_, err := pgx.ForEachRow(r, []any{&unit, &list}, func() error {
			k := known(unit)
			k.Lists = append(k.Lists, list)
			return nil
		})
		return err
	})
}

func queueForced(b *pgx.Batch, keys []experiment.UnitKey, known func([16]byte) *experiment.Known) {
	b.Queue(lookUpForcedSQL, uuids(keys)).Query(func(r pgx.Rows) error {
		var unit [16]byte
		var f experiment.Forced
		_, err := pgx.ForEachRow(r, []any{&unit, &f.Experiment, &f.Treatment}, func() error {
			k := known(unit)
			k.Forced = append(k.Forced, f)
			return nil
		})
		return err
	})
}
