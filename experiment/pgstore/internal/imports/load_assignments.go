package imports

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// LoadAssignments stores one part of a large import.
//
// If no other experiment of the layer enrolls units, the transaction only shares the definitions lock. The
// shared lock keeps other experiments from starting, and the primary key resolves concurrent enrollments in
// the same run. Otherwise, LoadAssignments stores the part in batches, as ImportAssignments does.
func (imp *Importer) LoadAssignments(
	ctx context.Context, part experiment.ImportPart, in experiment.AssignmentImport,
) (experiment.ImportResult, error) {
	result, err := imp.loadAssignments(ctx, part, in)
	if err != nil {
		return experiment.ImportResult{}, fmt.Errorf("load assignments: %w", err)
	}
	return result, nil
}

func (imp *Importer) loadAssignments(
	ctx context.Context, part experiment.ImportPart, in experiment.AssignmentImport,
) (experiment.ImportResult, error) {
	if !imp.parts.TryAcquire(1) {
		return experiment.ImportResult{}, experiment.ErrOverloaded
	}
	defer imp.parts.Release(1)
	rows := sortByUnit(in)
	load := func() *assignmentLoad {
		return &assignmentLoad{assignmentImport{AssignmentImport: in, rows: rows, now: imp.now()}, &imp.newAssignments, part}
	}
	units, err := imp.storeUnits(ctx, part, func(ctx context.Context, c *pgx.Conn) (tables.Units, error) { return load().readUnits(ctx, c) })
	if err != nil {
		return experiment.ImportResult{}, err
	}
	if err := imp.assigning.Acquire(ctx, 1); err != nil {
		return experiment.ImportResult{}, err
	}
	defer imp.assigning.Release(1)
	result, err := imp.storeOnce(ctx, part, units, func(ctx context.Context, tx pgx.Tx) (experiment.ImportResult, error) {
		l := load()
		if err := l.run(ctx, tx); err != nil {
			return experiment.ImportResult{}, err
		}
		if l.inserted > 0 && l.target.State.Live() {
			imp.cachesStale.Store(true)
		}
		return l.result(), l.finish(ctx, tx)
	})
	if errors.Is(err, errNeedsExclusiveLock) {
		if result, err = imp.importInBatches(ctx, in); err == nil {
			_, err = imp.storeOnce(ctx, part, units, func(context.Context, pgx.Tx) (experiment.ImportResult, error) { return result, nil })
		}
		return result, err
	}
	if err != nil {
		return experiment.ImportResult{}, err
	}
	if part.Last || imp.now().Sub(imp.invalidatedAt) >= invalidateEvery {
		err = imp.invalidateCaches(ctx)
	}
	return result, err
}

// importInBatches splits a part into batches, so that each batch holds the exclusive definitions lock only
// briefly.
func (imp *Importer) importInBatches(ctx context.Context, in experiment.AssignmentImport) (experiment.ImportResult, error) {
	const batch = 5000
	var total experiment.ImportResult
	for from := 0; from < len(in.Rows) || from == 0; from += batch {
		if err := imp.cooldown.wait(ctx); err != nil {
			return total, err
		}
		part := in
		part.Rows = in.Rows[from:min(from+batch, len(in.Rows))]
		r, err := imp.importAssignments(ctx, part)
		if err != nil {
			return total, err
		}
		total.Inserted, total.Present = total.Inserted+r.Inserted, total.Present+r.Present
		total.Remarks = slices.Compact(slices.Sorted(slices.Values(append(total.Remarks, r.Remarks...))))
		for _, x := range r.Rejected {
			total.Rejected = append(total.Rejected, experiment.Rejection{Row: from + x.Row, Reason: x.Reason})
		}
	}
	return total, nil
}

// assignmentLoad is an assignmentImport that shares the definitions lock and copies new rows directly into the
// tables.
type assignmentLoad struct {
	assignmentImport

	guess *allNewGuess // predicts whether all rows are new
	part  experiment.ImportPart
}

// readUnits returns the units of the rows that have a known treatment. These units are stored even if the part later
// rejects their rows for another reason.
func (l *assignmentLoad) readUnits(ctx context.Context, c *pgx.Conn) (tables.Units, error) {
	err := l.readTarget(ctx, c)
	return l.unitsOfRows(), err
}

// errNeedsExclusiveLock means that the part cannot be stored under the shared definitions lock.
var errNeedsExclusiveLock = errors.New("the part needs the exclusive definitions lock, because its units may get other assignments concurrently")

const hasLeaseFilterSQL = `SELECT EXISTS (SELECT FROM lease_filter f JOIN layer l ON l.key = f.layer WHERE l.id = $1)`

// otherExperimentsSQL counts the other running or paused experiments of a layer, and reports whether any of them enrolls units.
const otherExperimentsSQL = `
SELECT count(*), coalesce(bool_or(o.state = 'running' AND jsonb_array_length(v.definition -> 'slots') > 0), false)
FROM experiment o
JOIN experiment_version v ON v.experiment_id = o.id AND v.version = o.version
WHERE o.layer_id = $1 AND o.id <> $2 AND o.state IN ('running', 'paused')`

// run stores the part under the shared definitions lock, or returns errNeedsExclusiveLock.
func (l *assignmentLoad) run(ctx context.Context, tx pgx.Tx) error {
	if _, err := tx.Exec(ctx, tables.LockChangesSQL); err != nil {
		return fmt.Errorf("failed while waiting for changes of the experiment definitions: %w", err)
	}
	if _, err := tx.Exec(ctx, tables.ShareDefinitionsSQL); err != nil {
		return fmt.Errorf("cannot take the definitions lock in shared mode: %w", err)
	}
	if err := l.readTarget(ctx, tx.Conn()); err != nil {
		return err
	}
	var others int
	var exclusive bool
	if l.target.State.Live() {
		if err := tx.QueryRow(ctx, otherExperimentsSQL, l.target.LayerID, l.target.ID).Scan(&others, &exclusive); err != nil {
			return fmt.Errorf("cannot check for other experiments in the layer: %w", err)
		}
	}
	if !exclusive { // a merged identity may have a treatment under another ID
		if err := tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM alias WHERE unit_key = ANY ($1::uuid[]))`, l.keys()).Scan(&exclusive); err != nil {
			return fmt.Errorf("check for merged IDs: %w", err)
		}
	}
	if !exclusive { // SDKs with a lease may enroll the units locally
		if err := tx.QueryRow(ctx, hasLeaseFilterSQL, l.target.LayerID).Scan(&exclusive); err != nil {
			return fmt.Errorf("check for SDK leases: %w", err)
		}
	}
	if exclusive {
		return errNeedsExclusiveLock
	}
	if err := l.checkRemovedEvents(ctx, tx); err != nil {
		return err
	}
	if others == 0 { // no other experiment of the layer can have one of the units
		if err := l.copyNew(ctx, tx); err != nil || len(l.rows) == 0 {
			return err
		}
	}
	if err := l.stage(ctx, tx); err != nil {
		return err
	}
	return l.insert(ctx, tx, others > 0)
}

func (l *assignmentLoad) keys() [][16]byte {
	keys := make([][16]byte, len(l.rows))
	for i, r := range l.rows {
		keys[i] = r.key
	}
	return keys
}

// copyNew stores the rows of the units that are new in the run, and leaves the other rows in l.rows. It stores nothing unless all rows
// get the current version.
func (l *assignmentLoad) copyNew(ctx context.Context, tx pgx.Tx) error {
	if has, err := l.hasWeightChanges(ctx, tx); has || err != nil {
		return err
	}
	var rest []loadRow
	findStored := func() (map[[16]byte]bool, error) {
		return findStoredKeys(ctx, tx, `SELECT unit_key FROM assignment WHERE unit_key = ANY ($1::uuid[]) AND run_id = $2`, l.keys(), *l.target.RunID)
	}
	write := func(stored map[[16]byte]bool) func(conn *pgx.Conn) error {
		var assignments, exposures *copyBuffer
		assignments, exposures, rest = l.encodeNewRows(stored)
		return func(conn *pgx.Conn) error {
			err := assignments.copyTo(ctx, conn, "assignment (unit_key, run_id, treatment, version, assigned_at, imported_at)")
			if err != nil || !l.Exposed {
				return err
			}
			return exposures.copyTo(ctx, conn, "exposure (unit_key, run_id, exposed_at, imported_at)")
		}
	}
	copied, err := l.guess.copyNew(ctx, tx, l.part, findStored, write)
	if copied {
		l.inserted, l.rows = int64(len(l.rows)-len(rest)), rest
	}
	return err
}

// encodeNewRows encodes the assignments and exposures of the units that are not stored, and returns the other
// rows.
func (l *assignmentLoad) encodeNewRows(stored map[[16]byte]bool) (assignments, exposures *copyBuffer, rest []loadRow) {
	assignments, exposures = newCopyBuffer(len(l.rows)*74), newCopyBuffer(len(l.rows)*58) // the encoded row sizes, in bytes
	for i, r := range l.rows {
		if stored[r.key] || i > 0 && l.rows[i-1].key == r.key {
			rest = append(rest, r)
			continue
		}
		a := &l.Rows[r.row]
		assignments.beginRow(6)
		assignments.bytes(r.key[:])
		assignments.int32(*l.target.RunID)
		assignments.int16(l.numbers[a.Treatment])
		assignments.int64(l.target.Version)
		assignments.time(l.assignedAt(a))
		assignments.time(l.now)
		exposures.beginRow(4)
		exposures.bytes(r.key[:])
		exposures.int32(*l.target.RunID)
		exposures.time(l.assignedAt(a))
		exposures.time(l.now)
	}
	return assignments, exposures, rest
}
