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
	unit           experiment.Unit
	key            experiment.UnitKey
	newAssignments []experiment.Assignment // the assignments to store
	attributes     map[string]any          // of the request; each experiment keeps some of them with its assignment
	snap           *experiment.Snapshot
	aliasVersion   aliasVersion
}

// aliasVersion is the ID of the last transaction that had changed the unit's identity (the set of its merged IDs) when the
// assignments were computed, or 0 for an unmerged ID. It is nil while no unit has aliases, which skips the check in the database.
type aliasVersion *int64

// newEnrollRequest returns the request to store newAssignments under key. p is the unit's merged identity, or nil without aliases.
func (d decideAttempt) newEnrollRequest(u experiment.Unit, key experiment.UnitKey, p *identity, newAssignments []experiment.Assignment) enrollRequest {
	e := enrollRequest{unit: u, key: key, snap: d.snap, newAssignments: newAssignments, attributes: d.q.Attributes}
	if d.snap.Aliased() {
		e.aliasVersion = new(int64)
		if p != nil {
			e.aliasVersion = &p.aliasVersion
		}
	}
	return e
}

// enrollResult is the response to an enrollRequest. Nothing was stored if stale or merged is set.
type enrollResult struct {
	rows   []experiment.Assignment // the stored assignments for the runs of the request
	stale  bool                    // the definitions have changed
	merged bool                    // the unit's identity has gained an ID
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
INSERT INTO assignment (unit_key, run_id, treatment, version, assigned_at, attributes)
SELECT unit_key, run_id, treatment, version, assigned_at, nullif(attributes, '')::jsonb
FROM unnest($1::uuid[], $2::int4[], $3::int2[], $4::int8[], $5::timestamptz[], $6::text[])
	AS a (unit_key, run_id, treatment, version, assigned_at, attributes)
ON CONFLICT DO NOTHING
RETURNING unit_key, run_id`

// readAssignmentsSQL reads all assignments of the units in $1. It cannot be a part of insertAssignmentsSQL, because that
// statement does not see rows that were committed while it ran.
const readAssignmentsSQL = `
SELECT unit_key, run_id, treatment, version, assigned_at
FROM assignment
WHERE unit_key = ANY ($1::uuid[])`

// flushEnrollments stores the requests that were computed under the newest version of the definitions in the batch.
// Requests with an older version are stale. Requests for the same unit share its rows.
func (s *Store) flushEnrollments(ctx context.Context, requests []enrollRequest) ([]enrollResult, error) {
	var newest int64
	for _, e := range requests {
		newest = max(newest, e.snap.Version())
	}
	batch := newEnrollBatch(requests, newest)
	written, err := batch.store(ctx, s.db)
	if err != nil {
		return nil, err
	}
	s.metrics.experiments.countEnrollments(written.inserted...)
	results := make([]enrollResult, len(requests))
	for i, e := range requests {
		switch {
		case written.stale || e.snap.Version() != batch.version:
			results[i].stale = true
			continue
		case e.aliasVersion != nil && (written.merged[e.key] || *e.aliasVersion != batch.aliasVersions[e.key]):
			results[i].merged = true
			continue
		}
		for _, a := range e.newAssignments {
			results[i].rows = append(results[i].rows, written.stored[rowKey{e.key, a.RunID}])
		}
	}
	return results, nil
}

// enrollBatch holds the rows that one transaction stores.
type enrollBatch struct {
	version       int64 // the version of the definitions under which the rows were computed
	units         map[experiment.UnitKey]experiment.Unit
	pending       map[rowKey]experiment.Assignment // the rows to insert
	attributes    map[rowKey]string                // the kept attributes of the pending rows, in JSON; nil if no row has any
	aliasVersions map[experiment.UnitKey]int64     // the aliasVersion of each unit; empty while no aliases exist

	// afterInsert, if set, queues further statements of the transaction. It may add existing rows to stored, which saves reading them.
	afterInsert func(b *pgx.Batch, rows assignmentColumns, stored map[rowKey]experiment.Assignment)
}

// newEnrollBatch collects the requests that were computed under the given version of the definitions.
func newEnrollBatch(requests []enrollRequest, version int64) enrollBatch {
	batch := enrollBatch{
		version: version, units: map[experiment.UnitKey]experiment.Unit{}, pending: map[rowKey]experiment.Assignment{},
		aliasVersions: map[experiment.UnitKey]int64{},
	}
	for _, e := range requests {
		if e.snap.Version() != version {
			continue
		}
		batch.units[e.key] = e.unit
		if e.aliasVersion != nil {
			batch.aliasVersions[e.key] = max(batch.aliasVersions[e.key], *e.aliasVersion)
		}
		for _, a := range e.newAssignments {
			k := rowKey{e.key, a.RunID}
			if _, ok := batch.pending[k]; !ok {
				batch.add(k, a, e.snap.EncodeKeptAttributes(a.RunID, e.attributes))
			}
		}
	}
	return batch
}

// add adds or replaces a row to insert. attributes is the result of Snapshot.EncodeKeptAttributes.
func (e *enrollBatch) add(k rowKey, a experiment.Assignment, attributes string) {
	if e.pending[k] = a; attributes == "" {
		delete(e.attributes, k)
		return
	}
	if e.attributes == nil {
		e.attributes = map[rowKey]string{}
	}
	e.attributes[k] = attributes
}

// listAttributes returns the kept attributes in the order of rows. The result is nil if no row has any, which unnest pads with nulls.
func (e *enrollBatch) listAttributes(rows assignmentColumns) (column []string) {
	if e.attributes != nil {
		for i, unit := range rows.units {
			column = append(column, e.attributes[rowKey{unit, rows.runs[i]}])
		}
	}
	return column
}

// enrollBatchResult describes the stored rows after an enrollBatch has been written.
type enrollBatchResult struct {
	stored map[rowKey]experiment.Assignment
	merged map[experiment.UnitKey]bool // units whose identity has gained an ID; nothing was stored for them
	stale  bool                        // the definitions have changed; nothing was stored

	inserted []experiment.Assignment // the rows in stored that this transaction inserted
}

// store inserts the batch in one transaction and one round trip, and returns the stored rows. It needs a second round
// trip only to read rows that already existed.
func (e *enrollBatch) store(ctx context.Context, db DB) (written enrollBatchResult, err error) {
	units, rows := tables.NewUnits(e.units), newAssignmentColumns(e.pending)
	err = db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		written = enrollBatchResult{stored: make(map[rowKey]experiment.Assignment, len(e.pending))}
		insert, args := insertAssignmentsSQL, []any{rows.units, rows.runs, rows.treatments, rows.versions, rows.times, e.listAttributes(rows)}
		// The statements of a batch form one transaction, which commits at the end of the batch.
		var b pgx.Batch
		b.Queue(tables.GenericPlanSQL)
		b.Queue(tables.CheckDefinitionsSQL, e.version)
		if len(e.aliasVersions) > 0 {
			written.merged = map[experiment.UnitKey]bool{}
			e.queueAliasCheck(&b, units.Keys, written.merged)
			insert, args = insertIfUnchangedSQL, append(args, e.aliasVersionsOf(rows.units))
		}
		b.Queue(tables.InsertUnitsSQL, units.Keys, units.Types, units.IDs)
		b.Queue(insert, args...).Query(func(r pgx.Rows) error {
			var k rowKey
			_, err := pgx.ForEachRow(r, []any{(*[16]byte)(&k.unit), &k.run}, func() error {
				written.stored[k] = e.pending[k]
				written.inserted = append(written.inserted, written.stored[k])
				return nil
			})
			return err
		})
		if e.afterInsert != nil {
			e.afterInsert(&b, rows, written.stored)
		}
		err := c.SendBatch(ctx, &b).Close()
		if tables.HasCode(err, tables.CodeStale) {
			written.stale = true
			return nil
		}
		if err != nil || len(written.stored) == len(e.pending) {
			return err
		}
		return readAssignments(ctx, c, e.pending, written.stored)
	})
	return written, err
}

// readAssignments reads the rows of pending that are missing from stored, and adds them to stored. Another transaction
// wrote those rows, so the read also waits until the standbys have them.
func readAssignments(ctx context.Context, c *pgx.Conn, pending, stored map[rowKey]experiment.Assignment) error {
	var units [][16]byte
	for k := range pending {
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
	times      []time.Time
}

func newAssignmentColumns(pending map[rowKey]experiment.Assignment) assignmentColumns {
	keys := make([]rowKey, 0, len(pending))
	for k := range pending {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, compareRowKeys)
	var c assignmentColumns
	for _, k := range keys {
		a := pending[k]
		c.units = append(c.units, k.unit)
		c.runs = append(c.runs, k.run)
		c.treatments = append(c.treatments, a.Treatment)
		c.versions = append(c.versions, a.Version)
		c.times = append(c.times, a.At)
	}
	return c
}
