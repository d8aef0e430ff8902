package pgstore

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// enrollRequest is a request to store the new assignments of a unit, computed under one version of the definitions.
type enrollRequest struct {
	unit         experiment.Unit
	key          experiment.UnitKey
	version      int64
	fresh        []experiment.Assignment
	aliasVersion aliasVersion
}

// aliasVersion is the alias.changed value of the unit's identity when the assignments were computed. It is nil while no
// aliases exist, which skips the check in the database.
type aliasVersion *int64

func newEnrollRequest(u experiment.Unit, key experiment.UnitKey, snap *experiment.Snapshot, p *identity, fresh []experiment.Assignment) enrollRequest {
	e := enrollRequest{unit: u, key: key, version: snap.Version(), fresh: fresh}
	if snap.Aliased() {
		e.aliasVersion = new(int64)
		if p != nil {
			e.aliasVersion = &p.changed
		}
	}
	return e
}

// enrollResult holds the stored rows for the runs of an enrollRequest. Nothing was stored if stale is set (the
// definitions have changed) or joined is set (the identity has gained an ID).
type enrollResult struct {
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

const insertAssignmentsSQL = `
INSERT INTO assignment (unit_key, run_id, treatment, version, assigned_at)
SELECT unit_key, run_id, treatment, version, assigned_at
FROM unnest($1::uuid[], $2::int4[], $3::int2[], $4::int8[], $5::timestamptz[])
	AS a (unit_key, run_id, treatment, version, assigned_at)
ON CONFLICT DO NOTHING
RETURNING unit_key, run_id`

// This must be a separate statement, because the insert does not see rows that were committed while it ran.
const readAssignmentsSQL = `
SELECT unit_key, run_id, treatment, version, assigned_at
FROM assignment
WHERE unit_key = ANY ($1::uuid[])`

// flushEnrollments stores the requests that have the newest version in es. Requests with an older version are stale.
// Requests for the same unit share its rows.
func (s *Store) flushEnrollments(ctx context.Context, es []enrollRequest) ([]enrollResult, error) {
	var newest int64
	for _, e := range es {
		newest = max(newest, e.version)
	}
	all := newEnrollBatch(es, newest)
	db, err := all.store(ctx, s.db)
	if err != nil {
		return nil, err
	}
	s.metrics.experiments.countEnrollments(db.inserted...)
	answers := make([]enrollResult, len(es))
	for i, e := range es {
		switch {
		case db.stale || e.version != all.version:
			answers[i].stale = true
			continue
		case e.aliasVersion != nil && (db.joined[e.key] || *e.aliasVersion != all.aliasVersions[e.key]):
			answers[i].joined = true
			continue
		}
		for _, a := range e.fresh {
			answers[i].rows = append(answers[i].rows, db.stored[rowKey{e.key, a.RunID}])
		}
	}
	return answers, nil
}

// enrollBatch holds the rows that one transaction stores.
type enrollBatch struct {
	version       int64
	units         map[experiment.UnitKey]experiment.Unit
	wanted        map[rowKey]experiment.Assignment
	aliasVersions map[experiment.UnitKey]int64 // the aliasVersion of each unit; empty while no aliases exist
}

// newEnrollBatch collects the requests in es that have the given version.
func newEnrollBatch(es []enrollRequest, version int64) enrollBatch {
	all := enrollBatch{
		version: version, units: map[experiment.UnitKey]experiment.Unit{}, wanted: map[rowKey]experiment.Assignment{},
		aliasVersions: map[experiment.UnitKey]int64{},
	}
	for _, e := range es {
		if e.version != version {
			continue
		}
		all.units[e.key] = e.unit
		if e.aliasVersion != nil {
			all.aliasVersions[e.key] = max(all.aliasVersions[e.key], *e.aliasVersion)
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

// enrollBatchResult describes the stored rows after an enrollBatch has been written.
type enrollBatchResult struct {
	stored map[rowKey]experiment.Assignment
	joined map[experiment.UnitKey]bool // units whose identity has gained an ID; nothing was stored for them
	stale  bool                        // the definitions have changed; nothing was stored

	inserted []experiment.Assignment // the rows in stored that this transaction inserted
}

// store inserts the batch in one transaction and one round trip, and returns the stored rows. It needs a second round
// trip only to read rows that already existed.
func (e enrollBatch) store(ctx context.Context, on DB) (db enrollBatchResult, err error) {
	units, rows := tables.NewUnits(e.units), newAssignmentColumns(e.wanted)
	err = on.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		db = enrollBatchResult{stored: make(map[rowKey]experiment.Assignment, len(e.wanted))}
		insert, args := insertAssignmentsSQL, []any{rows.units, rows.runs, rows.treatments, rows.versions, rows.ats}
		// The statements of a batch form one transaction, which commits at the end of the batch.
		var b pgx.Batch
		b.Queue(tables.GenericPlanSQL)
		b.Queue(tables.CheckDefinitionsSQL, e.version)
		if len(e.aliasVersions) > 0 {
			db.joined = map[experiment.UnitKey]bool{}
			e.queueAliasCheck(&b, units.Keys, db.joined)
			insert, args = insertUnjoinedSQL, append(args, e.aliasVersionsOf(rows.units))
		}
		b.Queue(tables.InsertUnitsSQL, units.Keys, units.Types, units.IDs)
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
		if tables.HasCode(err, tables.CodeStale) {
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

// readAssignments reads the rows of wanted that are missing from stored and adds them. Another transaction wrote those
// rows, so the read also waits until the standbys have them.
func readAssignments(ctx context.Context, c *pgx.Conn, wanted, stored map[rowKey]experiment.Assignment) error {
	var units [][16]byte
	for k := range wanted {
		if _, ok := stored[k]; !ok { // This includes identities that gained an ID, whose rows are then ignored.
			units = append(units, k.unit)
		}
	}
	var b pgx.Batch
	b.Queue(tables.GenericPlanSQL)
	b.Queue(tables.AwaitStandbysSQL)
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

// assignmentColumns holds assignments as column arrays, sorted by unit and run.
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
