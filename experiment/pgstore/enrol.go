package pgstore

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// enrolment asks to store what was decided for a unit under one version.
type enrolment struct {
	unit    experiment.Unit
	key     experiment.UnitKey
	version int64
	fresh   []experiment.Assignment
	ids     idState
}

// idState tells which ids a person had when it was decided. It is nil while nobody has
// several, which nothing is asked of the database for.
type idState *int64

func newEnrolment(u experiment.Unit, key experiment.UnitKey, snap *experiment.Snapshot, p *person, fresh []experiment.Assignment) enrolment {
	e := enrolment{unit: u, key: key, version: snap.Version(), fresh: fresh}
	if snap.Aliased() {
		e.ids = new(int64)
		if p != nil {
			e.ids = &p.changed
		}
	}
	return e
}

// enrolled is what the database holds for the runs of an enrolment. It is stale,
// and nothing was stored, if the version was not in force any more, and joined, and nothing
// was stored either, if another id came to the person.
type enrolled struct {
	rows          []experiment.Assignment
	stale, joined bool
}

// rowKey is the primary key of assignments and exposures.
type rowKey struct {
	unit experiment.UnitKey
	run  int32
}

func compareRowKeys(a, b rowKey) int {
	return cmp.Or(bytes.Compare(a.unit[:], b.unit[:]), cmp.Compare(a.run, b.run))
}

const checkDefinitionsSQL = `SELECT check_definitions($1)`

// Rows come sorted by key, here and in every other insert, so that transactions
// which share keys meet in one order and cannot deadlock.
const insertUnitsSQL = `
INSERT INTO unit (key, type, id)
SELECT key, type, id FROM unnest($1::uuid[], $2::text[], $3::text[]) AS u (key, type, id)
ON CONFLICT DO NOTHING`

const insertAssignmentsSQL = `
INSERT INTO assignment (unit_key, run_id, treatment, version, assigned_at)
SELECT unit_key, run_id, treatment, version, assigned_at
FROM unnest($1::uuid[], $2::int4[], $3::int2[], $4::int8[], $5::timestamptz[])
	AS a (unit_key, run_id, treatment, version, assigned_at)
ON CONFLICT DO NOTHING
RETURNING unit_key, run_id`

// A statement of its own: the insert does not see what was committed while it
// ran, this one does.
const readAssignmentsSQL = `
SELECT unit_key, run_id, treatment, version, assigned_at
FROM assignment
WHERE unit_key = ANY ($1::uuid[])`

// enrol stores the enrolments of the newest version among es; those of an older
// one are stale. Requests for one unit share its rows.
func (s *Store) enrol(ctx context.Context, es []enrolment) ([]enrolled, error) {
	var newest int64
	for _, e := range es {
		newest = max(newest, e.version)
	}
	all := newEnrolling(es, newest)
	db, err := all.store(ctx, s.db)
	if err != nil {
		return nil, err
	}
	s.metrics.experiments.enrolled(db.inserted...)
	answers := make([]enrolled, len(es))
	for i, e := range es {
		switch {
		case db.stale || e.version != all.version:
			answers[i].stale = true
			continue
		case e.ids != nil && (db.joined[e.key] || *e.ids != all.ids[e.key]):
			answers[i].joined = true
			continue
		}
		for _, a := range e.fresh {
			answers[i].rows = append(answers[i].rows, db.stored[rowKey{e.key, a.RunID}])
		}
	}
	return answers, nil
}

// enrolling is what one transaction is to store.
type enrolling struct {
	version int64
	units   map[experiment.UnitKey]experiment.Unit
	wanted  map[rowKey]experiment.Assignment
	ids     map[experiment.UnitKey]int64 // as idState has them; none while nobody has several
}

// newEnrolling takes those of es that are of a version.
func newEnrolling(es []enrolment, version int64) enrolling {
	all := enrolling{
		version: version, units: map[experiment.UnitKey]experiment.Unit{}, wanted: map[rowKey]experiment.Assignment{},
		ids: map[experiment.UnitKey]int64{},
	}
	for _, e := range es {
		if e.version != version {
			continue
		}
		all.units[e.key] = e.unit
		if e.ids != nil {
			all.ids[e.key] = max(all.ids[e.key], *e.ids)
		}
		for _, a := range e.fresh {
			k := rowKey{e.key, a.RunID}
			if _, ok := all.wanted[k]; !ok {
				all.wanted[k] = a
			}
		}
	}
	return all
}

// enrolledRows are what the database holds after that.
type enrolledRows struct {
	stored map[rowKey]experiment.Assignment
	joined map[experiment.UnitKey]bool // got another id: nothing was stored for them
	stale  bool                        // nothing was stored at all

	inserted []experiment.Assignment // those of stored that were not there before
}

// store stores what is wanted in one transaction and one round trip, a second one only for
// rows that were there before. It returns what the database holds.
func (e enrolling) store(ctx context.Context, on DB) (db enrolledRows, err error) {
	units, rows := newUnitColumns(e.units), newAssignmentColumns(e.wanted)
	err = on.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		db = enrolledRows{stored: make(map[rowKey]experiment.Assignment, len(e.wanted))}
		insert, args := insertAssignmentsSQL, []any{rows.units, rows.runs, rows.treatments, rows.versions, rows.ats}
		// Statements up to the end of a batch are one transaction, which commits there.
		var b pgx.Batch
		b.Queue(plannedOnceSQL)
		b.Queue(checkDefinitionsSQL, e.version)
		if len(e.ids) > 0 {
			db.joined = map[experiment.UnitKey]bool{}
			e.queueIDs(&b, units.keys, db.joined)
			insert, args = insertUnjoinedSQL, append(args, e.idsOf(rows.units))
		}
		b.Queue(insertUnitsSQL, units.keys, units.types, units.ids)
		b.Queue(insert, args...).Query(func(r pgx.Rows) error {
			var k rowKey
			_, err := pgx.ForEachRow(r, []any{(*[16]byte)(&k.unit), &k.run}, func() error {
				db.stored[k] = e.wanted[k]
				db.inserted = append(db.inserted, db.stored[k])
				return nil
			})
			return err
		})
		err := c.SendBatch(ctx, &b).Close()
		if hasCode(err, codeStale) {
			db.stale = true
			return nil
		}
		if err != nil || len(db.stored) == len(e.wanted) {
			return err
		}
		return readAssignments(ctx, c, e.wanted, db.stored)
	})
	return db, err
}

// readAssignments adds those of wanted that are not in stored yet, which are somebody
// else's and so have to be proven.
func readAssignments(ctx context.Context, c *pgx.Conn, wanted, stored map[rowKey]experiment.Assignment) error {
	var units [][16]byte
	for k := range wanted {
		if _, ok := stored[k]; !ok { // also of people who got another id, whom nobody asks for
			units = append(units, k.unit)
		}
	}
	var b pgx.Batch
	b.Queue(plannedOnceSQL)
	b.Queue(proveSQL)
	b.Queue(readAssignmentsSQL, units).Query(func(r pgx.Rows) error {
		var k rowKey
		var a experiment.Assignment
		_, err := pgx.ForEachRow(r, []any{(*[16]byte)(&k.unit), &a.RunID, &a.Treatment, &a.Version, &a.At}, func() error {
			k.run = a.RunID
			stored[k] = a
			return nil
		})
		return err
	})
	return c.SendBatch(ctx, &b).Close()
}

// unitColumns are units in the form of arrays, sorted by key.
type unitColumns struct {
	keys       [][16]byte
	types, ids []string
}

func newUnitColumns(units map[experiment.UnitKey]experiment.Unit) unitColumns {
	keys := make([]experiment.UnitKey, 0, len(units))
	for k := range units {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, func(a, b experiment.UnitKey) int { return bytes.Compare(a[:], b[:]) })
	c := unitColumns{keys: uuids(keys), types: make([]string, len(keys)), ids: make([]string, len(keys))}
	for i, k := range keys {
		c.types[i], c.ids[i] = units[k].Type, units[k].ID
	}
	return c
}

// assignmentColumns are assignments in the form of arrays, sorted by unit and run.
type assignmentColumns struct {
	units      [][16]byte
	runs       []int32
	treatments []int16
	versions   []int64
	ats        []time.Time
}

func newAssignmentColumns(wanted map[rowKey]experiment.Assignment) assignmentColumns {
	keys := make([]rowKey, 0, len(wanted))
	for k := range wanted {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, compareRowKeys)
	var c assignmentColumns
	for _, k := range keys {
		a := wanted[k]
		c.units = append(c.units, k.unit)
		c.runs = append(c.runs, k.run)
		c.treatments = append(c.treatments, a.Treatment)
		c.versions = append(c.versions, a.Version)
		c.ats = append(c.ats, a.At)
	}
	return c
}

// uuids returns the keys as the driver knows them.
func uuids(keys []experiment.UnitKey) [][16]byte {
	out := make([][16]byte, len(keys))
	for i, k := range keys {
		out[i] = k
	}
	return out
}
