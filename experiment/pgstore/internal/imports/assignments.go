package imports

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

// ImportAssignments stores the acceptable rows of a batch in one transaction.
//
// The transaction holds the exclusive definitions lock and increments the version of the definitions. No node can
// therefore enroll one of the units concurrently, and all nodes drop their cached units. Enrollment stops while the
// batch is stored, so the next batch on this node first waits for the same length of time. Otherwise,
// consecutive batches would block new units until the end of the file.
func (imp *Importer) ImportAssignments(ctx context.Context, in experiment.AssignmentImport) (experiment.ImportResult, error) {
	if !imp.batches.TryAcquire(1) {
		return experiment.ImportResult{}, fmt.Errorf("import assignments: %w", experiment.ErrOverloaded)
	}
	defer imp.batches.Release(1)
	if err := imp.assigning.Acquire(ctx, 1); err != nil {
		return experiment.ImportResult{}, fmt.Errorf("import assignments: %w", err)
	}
	defer imp.assigning.Release(1)
	if err := imp.cooldown.wait(ctx); err != nil {
		return experiment.ImportResult{}, fmt.Errorf("import assignments: %w", err)
	}
	result, err := imp.importAssignments(ctx, in)
	if err != nil {
		return experiment.ImportResult{}, fmt.Errorf("import assignments: %w", err)
	}
	return result, nil
}

// importAssignments stores one batch. The caller holds imp.assigning.
func (imp *Importer) importAssignments(ctx context.Context, in experiment.AssignmentImport) (experiment.ImportResult, error) {
	var (
		result         experiment.ImportResult
		affectsServing bool
	)
	rows := sortByUnit(in)
	start := time.Now()
	err := imp.change(ctx, tables.Change{ImportInto: in.Experiment, Apply: func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		im := assignmentImport{AssignmentImport: in, rows: rows, now: imp.now()}
		if err := im.run(ctx, tx); err != nil {
			return false, err
		}
		result = im.result()
		// Responses change only if rows were inserted into a live (running or paused) experiment.
		affectsServing = im.inserted > 0 && im.target.State.Live()
		return !affectsServing, nil
	}})
	if err != nil {
		return experiment.ImportResult{}, err
	}
	if affectsServing {
		imp.cooldown.begin(time.Since(start))
	}
	return result, nil
}

// assignmentImport is one attempt to store a batch of a small import, or one part of a large import.
type assignmentImport struct {
	experiment.AssignmentImport

	rows     []loadRow // the rows that are still to be stored, sorted by unit
	now      time.Time
	target   importTarget
	numbers  map[string]int16 // treatment numbers by key
	inserted int64
	rejected []experiment.Rejection
	remarks  []string
}

// importTarget is the experiment that a batch is for.
type importTarget struct {
	ID        int32
	State     experiment.State
	Version   int64
	LayerID   int32
	UnitType  string
	RunID     *int32     // nil if the experiment has not run yet
	StartedAt *time.Time // the start of the run
	StoppedAt *time.Time // the stop of the run; nil while the run continues
}

func (im *assignmentImport) result() experiment.ImportResult {
	slices.SortFunc(im.rejected, func(a, b experiment.Rejection) int { return cmp.Compare(a.Row, b.Row) })
	return experiment.ImportResult{
		Inserted: int(im.inserted),
		Present:  len(im.Rows) - len(im.rejected) - int(im.inserted),
		Rejected: im.rejected,
		Remarks:  im.remarks,
	}
}

// run stores the rows while the definitions are locked exclusively.
func (im *assignmentImport) run(ctx context.Context, tx pgx.Tx) error {
	// The rows are looked up by key, whatever the size of the tables.
	if _, err := tx.Exec(ctx, tables.ByKeySQL); err != nil {
		return fmt.Errorf("configure the query planner: %w", err)
	}
	if err := im.readTarget(ctx, tx.Conn()); err != nil {
		return err
	}
	if err := im.checkRemovedEvents(ctx, tx); err != nil {
		return err
	}
	u := im.unitsOfRows()
	if _, err := tx.Exec(ctx, tables.InsertUnitsSQL, u.Keys, u.Types, u.IDs); err != nil {
		return fmt.Errorf("insert units: %w", err)
	}
	if err := im.stage(ctx, tx); err != nil {
		return err
	}
	if err := im.rejectMerged(ctx, tx); err != nil {
		return err
	}
	if err := im.insert(ctx, tx, im.target.State.Live()); err != nil {
		return err
	}
	if err := im.excludeMerged(ctx, tx); err != nil { // The batch itself can give two IDs of a user different treatments.
		return err
	}
	return im.finish(ctx, tx)
}

const importTargetSQL = `
SELECT e.id, e.state, e.version, e.layer_id, l.unit_type, e.run_id, r.started_at, (
    SELECT min(v.at) FROM experiment_version v WHERE v.experiment_id = e.id AND v.state = 'stopped' AND v.at >= r.started_at
)
FROM experiment e
JOIN layer l ON l.id = e.layer_id
LEFT JOIN run r ON r.id = e.run_id
WHERE e.key = $1`

// readTarget reads the experiment into im.target and im.numbers, rejects the rows with unknown treatments, and
// skips the rows of erased users.
func (im *assignmentImport) readTarget(ctx context.Context, conn *pgx.Conn) error {
	rows, err := conn.Query(ctx, importTargetSQL, im.Experiment)
	if err != nil {
		return fmt.Errorf("read experiment: %w", err)
	}
	im.target, err = pgx.CollectExactlyOneRow(rows, pgx.RowToStructByPos[importTarget])
	if errors.Is(err, pgx.ErrNoRows) {
		return &experiment.InvalidError{Field: "experiment", Reason: "does not exist"}
	}
	if err != nil {
		return fmt.Errorf("read experiment: %w", err)
	}
	if err := im.target.check(im.UnitType); err != nil {
		return err
	}
	if im.numbers, err = readTreatmentNumbers(ctx, conn, im.target.ID); err != nil {
		return err
	}
	im.rejectUnknown()
	return im.skipErased(ctx, conn)
}

// check returns an *experiment.InvalidError if the experiment cannot take assignments of the given unit type.
func (t importTarget) check(unitType string) error {
	switch {
	case t.RunID == nil:
		return &experiment.InvalidError{
			Field:  "experiment",
			Reason: "has not run yet: start the experiment before you import, and pause it if it must not enroll units itself",
		}
	case t.State == experiment.StateArchived:
		return &experiment.InvalidError{Field: "experiment", Reason: "is archived, so no assignments can be imported"}
	case t.UnitType != unitType:
		return &experiment.InvalidError{
			Field: "unit_type", Reason: fmt.Sprintf("is %q, but the experiment assigns units of type %q", unitType, t.UnitType),
		}
	}
	return nil
}

// rejectUnknown rejects the rows whose treatment the experiment does not have.
func (im *assignmentImport) rejectUnknown() {
	known := make([]loadRow, 0, len(im.rows))
	for _, r := range im.rows {
		treatment := im.Rows[r.row].Treatment
		if _, ok := im.numbers[treatment]; !ok {
			im.reject(int(r.row), "unknown treatment "+treatment)
			continue
		}
		known = append(known, r)
	}
	im.rows = known
}

// assignedAt returns the time of an imported assignment. The default is the start of the run.
func (im *assignmentImport) assignedAt(a *experiment.ImportedAssignment) time.Time {
	if a.At.IsZero() {
		return *im.target.StartedAt
	}
	return a.At
}

const importAssignmentTableSQL = `
CREATE TEMPORARY TABLE import_assignment (
    row         integer     NOT NULL,
    unit_key    uuid        NOT NULL,
    treatment   smallint    NOT NULL,
    assigned_at timestamptz NOT NULL
) ON COMMIT DROP`

// stage copies the rows, sorted by unit, into a temporary table.
func (im *assignmentImport) stage(ctx context.Context, tx pgx.Tx) error {
	if _, err := tx.Exec(ctx, importAssignmentTableSQL); err != nil {
		return fmt.Errorf("cannot create the temporary table import_assignment: %w", err)
	}
	out := newCopyBuffer(len(im.rows) * 48) // the encoded size of a row, in bytes
	for _, r := range im.rows {
		a := &im.Rows[r.row]
		out.beginRow(4)
		out.int32(r.row)
		out.bytes(r.key[:])
		out.int16(im.numbers[a.Treatment])
		out.time(im.assignedAt(a))
	}
	if err := out.copyTo(ctx, tx.Conn(), "import_assignment (row, unit_key, treatment, assigned_at)"); err != nil {
		return err
	}
	return im.analyze(ctx, tx)
}

// importAssignmentsSQL inserts the staged rows. They were staged in sorted order, so the first of two rows for one unit is stored.
// $2 is the current version, and $4 is the default time.
const importAssignmentsSQL = withPeriodsSQL + `
INSERT INTO assignment (unit_key, run_id, treatment, version, assigned_at, imported_at)
SELECT unit_key, $1::integer, treatment, ` + versionAtSQL + `, assigned_at, $3::timestamptz
FROM (SELECT *, $2::bigint AS version FROM import_assignment) a
CROSS JOIN LATERAL (SELECT nullif(a.assigned_at, $4) AS at) i
ON CONFLICT DO NOTHING`

// unitsOfRows returns the units of the remaining rows.
func (im *assignmentImport) unitsOfRows() (u tables.Units) {
	for _, r := range im.rows {
		u.Append(r.key, im.UnitType, im.Rows[r.row].Unit.ID)
	}
	return u
}

// analyze gives the planner the real size of the batch.
func (im *assignmentImport) analyze(ctx context.Context, tx pgx.Tx) error {
	if _, err := tx.Exec(ctx, "ANALYZE import_assignment"); err != nil {
		return fmt.Errorf("cannot analyze the temporary table import_assignment: %w", err)
	}
	return nil
}

func readTreatmentNumbers(ctx context.Context, q tables.Querier, experimentID int32) (map[string]int16, error) {
	rows, err := q.Query(ctx, `SELECT key, no FROM treatment WHERE experiment_id = $1`, experimentID)
	if err != nil {
		return nil, fmt.Errorf("read treatments: %w", err)
	}
	type treatment struct {
		Key string
		No  int16
	}
	treatments, err := pgx.CollectRows(rows, pgx.RowToStructByPos[treatment])
	if err != nil {
		return nil, fmt.Errorf("read treatments: %w", err)
	}
	numbers := make(map[string]int16, len(treatments))
	for _, t := range treatments {
		numbers[t.Key] = t.No
	}
	return numbers, nil
}

// rejectInOtherExperimentSQL deletes and returns the staged rows whose unit is in another running or paused experiment of the layer.
// In this and the following statements, OFFSET and LIMIT force one index lookup per unit. After a load, the
// planner underestimates the table assignment and would otherwise scan the whole table for each unit.
const rejectInOtherExperimentSQL = `
DELETE FROM import_assignment i
USING (
    SELECT a.unit_key, min(o.key) AS experiment
    FROM import_assignment u
    CROSS JOIN LATERAL (SELECT unit_key, run_id FROM assignment WHERE unit_key = u.unit_key OFFSET 0) a
    JOIN experiment o ON o.run_id = a.run_id
    WHERE o.layer_id = $1 AND o.id <> $2 AND o.state IN ('running', 'paused')
    GROUP BY a.unit_key
) claim
WHERE claim.unit_key = i.unit_key
RETURNING i.row, claim.experiment`

// rejectInOtherExperiment rejects the units that are in another running or paused experiment of the layer.
func (im *assignmentImport) rejectInOtherExperiment(ctx context.Context, tx pgx.Tx) error {
	rows, err := tx.Query(ctx, rejectInOtherExperimentSQL, im.target.LayerID, im.target.ID)
	if err != nil {
		return fmt.Errorf("cannot check for assignments in other experiments of the layer: %w", err)
	}
	if err := im.rejectAll(rows, "conflict: the unit is already in another experiment of the layer: "); err != nil {
		return fmt.Errorf("cannot check for assignments in other experiments of the layer: %w", err)
	}
	return nil
}

const (
	// importExposuresSQL dates an exposure from the assignment if its rows have no time. A row with another treatment also counts, because
	// the treatments must not determine which conflicting units are exposed.
	importExposuresSQL = `
INSERT INTO exposure (unit_key, run_id, exposed_at, imported_at)
SELECT DISTINCT ON (a.unit_key) a.unit_key, a.run_id, coalesce(i.at, a.assigned_at) AS exposed_at, $3::timestamptz
FROM ` + earliestRowsSQL + `
CROSS JOIN LATERAL (SELECT * FROM assignment WHERE unit_key = i.unit_key AND run_id = $1 LIMIT 1) a
ORDER BY a.unit_key, a.treatment <> i.treatment, exposed_at
ON CONFLICT DO NOTHING`

	// importConflictsSQL returns the staged rows that differ from the stored treatment. It is a separate statement, so that it sees the stored rows.
	// $3 is the default time.
	importConflictsSQL = `
SELECT i.row, t.key || CASE WHEN nullif(i.assigned_at, $3) < nullif(a.assigned_at, $3)
    THEN ' from a later row, which --conflicting takes for the first treatment; a log must be sorted by time, oldest first' ELSE '' END
FROM import_assignment i
CROSS JOIN LATERAL (SELECT treatment, assigned_at FROM assignment WHERE unit_key = i.unit_key AND run_id = $1 LIMIT 1) a
JOIN treatment t ON t.experiment_id = $2 AND t.no = a.treatment
WHERE a.treatment <> i.treatment`
)

// insert stores the staged rows. If checkLayer is set, it first rejects units that are in other experiments of
// the layer.
func (im *assignmentImport) insert(ctx context.Context, tx pgx.Tx, checkLayer bool) error {
	if checkLayer {
		if err := im.rejectInOtherExperiment(ctx, tx); err != nil {
			return err
		}
	}
	tag, err := tx.Exec(ctx, importAssignmentsSQL, *im.target.RunID, im.target.Version, im.now, *im.target.StartedAt)
	if err != nil {
		return fmt.Errorf("insert assignments: %w", err)
	}
	im.inserted += tag.RowsAffected()
	return im.reconcileWithStored(ctx, tx)
}

const (
	// earliestRowsSQL selects the earliest time of each staged unit and treatment. It is null if the rows have only the default time, which is
	// the start of the run ($2).
	earliestRowsSQL = `(SELECT unit_key, treatment, min(nullif(assigned_at, $2)) AS at FROM import_assignment GROUP BY unit_key, treatment) i`

	// correctAssignedAtSQL replaces the default time or a later time. A merged identity is not corrected if another of its IDs has another
	// treatment in the run, or is in another live experiment of the layer, because the earliest assignment then determines the treatment.
	correctAssignedAtSQL = withPeriodsSQL + `
UPDATE assignment a SET assigned_at = i.at, version = ` + versionAtSQL + `,
    attributes = CASE WHEN i.at > a.assigned_at - interval '1 minute' THEN a.attributes END -- The treatment may have changed later values.
FROM ` + earliestRowsSQL + `
WHERE a.unit_key = i.unit_key AND a.run_id = $1 AND a.treatment = i.treatment AND (a.assigned_at > i.at OR a.assigned_at = $2 AND i.at IS NOT NULL)
    AND NOT EXISTS (
        SELECT FROM alias m JOIN alias o USING (person)
        CROSS JOIN LATERAL (SELECT run_id, treatment FROM assignment WHERE unit_key = o.unit_key OFFSET 0) other
        JOIN experiment x ON x.run_id = other.run_id
        WHERE m.unit_key = a.unit_key AND CASE WHEN other.run_id = $1 THEN other.treatment <> a.treatment
            ELSE x.state IN ('running', 'paused') AND x.layer_id = (SELECT layer_id FROM experiment WHERE run_id = $1) END
        OFFSET 0)`

	// correctExposedAtSQL replaces the default time, and a later time if the rows are exposures ($3).
	correctExposedAtSQL = `
UPDATE exposure x SET exposed_at = i.at, reported_key = NULL
FROM ` + earliestRowsSQL + ` JOIN assignment a ON a.unit_key = i.unit_key AND a.run_id = $1 AND a.treatment = i.treatment
WHERE x.unit_key = i.unit_key AND x.run_id = $1 AND ($3 AND x.exposed_at > i.at OR x.exposed_at = $2 AND a.assigned_at <> $2 AND i.at IS NOT NULL)`
)

// reconcileWithStored keeps the earliest of the stored and the imported times, inserts the exposures, and rejects the rows that
// conflict with stored assignments. The result therefore does not depend on the sequence of a log's rows.
func (im *assignmentImport) reconcileWithStored(ctx context.Context, tx pgx.Tx) error {
	runID, defaultTime := *im.target.RunID, *im.target.StartedAt
	if hasKnownUnits := int(im.inserted)+len(im.rejected) < len(im.Rows); hasKnownUnits {
		if _, err := tx.Exec(ctx, correctAssignedAtSQL, runID, defaultTime); err != nil {
			return fmt.Errorf("cannot correct the times of assignments: %w", err)
		}
		if _, err := tx.Exec(ctx, correctExposedAtSQL, runID, defaultTime, im.Exposed); err != nil {
			return fmt.Errorf("cannot correct the times of exposures: %w", err)
		}
		if err := im.warnOfShiftedTimes(ctx, tx); err != nil {
			return err
		}
	}
	if im.Exposed {
		if _, err := tx.Exec(ctx, importExposuresSQL, runID, defaultTime, im.now); err != nil {
			return fmt.Errorf("insert exposures: %w", err)
		}
	}
	before := len(im.rejected)
	rows, err := tx.Query(ctx, importConflictsSQL, runID, im.target.ID, defaultTime)
	if err != nil {
		return fmt.Errorf("check for conflicting assignments: %w", err)
	}
	if err := im.rejectAll(rows, "conflict: the unit already has the treatment "); err != nil {
		return fmt.Errorf("check for conflicting assignments: %w", err)
	}
	return im.storeConflicts(ctx, tx, im.rejected[before:])
}

// rejectAll rejects the rows that a query returns as pairs of row number and cause. The reason of each row is prefix followed by the cause.
func (im *assignmentImport) rejectAll(rows pgx.Rows, prefix string) error {
	var (
		row   int
		cause string
	)
	_, err := pgx.ForEachRow(rows, []any{&row, &cause}, func() error {
		im.reject(row, prefix+cause)
		return nil
	})
	return err
}

func (im *assignmentImport) reject(row int, reason string) {
	im.rejected = append(im.rejected, experiment.Rejection{Row: row, Reason: reason})
}
