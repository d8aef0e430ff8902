package pgstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// ImportAssignments stores assignments of one experiment that were made
// elsewhere, all that can be accepted of a batch in one transaction. It is
// write-once like any other assignment: a unit that has another treatment, or is
// in another live experiment of the layer, is rejected.
//
// The transaction holds the definitions lock alone and raises their version. So no
// node enrols one of the units at the same time where the layer forbids it, and
// what nodes have cached about the units no longer counts: this node answers with
// the imported rows when ImportAssignments has returned, the others within the time
// that a change of definitions takes.
//
// That stops enrolments for as long as a batch takes, and makes those under way
// start again. So the next batch on this node lets as much time pass before it
// begins; one after the other they would keep new units out to the end of the file.
//
// Sending a batch again changes nothing; its rows are then Present. It returns an
// *experiment.InvalidError if the experiment has no run that could take them, and
// experiment.ErrOverloaded at once if too many batches wait for their turn.
func (s *Store) ImportAssignments(ctx context.Context, in experiment.AssignmentImport) (experiment.ImportResult, error) {
	select {
	case s.imports <- struct{}{}:
		defer func() { <-s.imports }()
	default:
		return experiment.ImportResult{}, fmt.Errorf("import assignments: %w", experiment.ErrOverloaded)
	}
	if err := s.importing.take(ctx); err != nil {
		return experiment.ImportResult{}, fmt.Errorf("import assignments: %w", err)
	}
	defer s.importing.end()
	if err := s.imported.wait(ctx); err != nil {
		return experiment.ImportResult{}, fmt.Errorf("import assignments: %w", err)
	}
	result, err := s.importAssignments(ctx, in)
	if err != nil {
		return experiment.ImportResult{}, fmt.Errorf("import assignments: %w", err)
	}
	return result, nil
}

// importAssignments is ImportAssignments for a caller whose turn it is.
func (s *Store) importAssignments(ctx context.Context, in experiment.AssignmentImport) (experiment.ImportResult, error) {
	var (
		result  experiment.ImportResult
		matters bool
	)
	rows := sortByUnit(in)
	start := time.Now()
	err := changing{s: s, imports: in.Experiment, fn: func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		im := assignmentImport{AssignmentImport: in, rows: rows, now: s.now()}
		if err := im.run(ctx, tx); err != nil {
			return false, err
		}
		result = im.result()
		// Nodes answer the same as before if nothing came in, or nobody is answered.
		matters = im.inserted > 0 && im.target.State.Live()
		return !matters, nil
	}}.run(ctx)
	if err != nil {
		return experiment.ImportResult{}, err
	}
	if matters {
		s.imported.begin(time.Since(start))
	}
	return result, nil
}

// maxImports bounds the batches of assignments that wait for their turn, one of
// which is being stored.
const maxImports = 16

// maxCooldown keeps one slow batch from stopping the next.
const maxCooldown = time.Second

// cooldown is a time in which something must not be done again. The zero value is over.
type cooldown struct {
	until atomic.Pointer[time.Time]
}

func (b *cooldown) begin(d time.Duration) {
	until := time.Now().Add(min(d, maxCooldown))
	b.until.Store(&until)
}

// wait returns when the time is over, or the error of ctx.
func (b *cooldown) wait(ctx context.Context) error {
	until := b.until.Load()
	if until == nil {
		return nil
	}
	timer := time.NewTimer(time.Until(*until))
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// assignmentImport is one try to store a batch or a part.
type assignmentImport struct {
	experiment.AssignmentImport

	rows     []loadRow // still to be stored, sorted by unit
	now      time.Time
	target   importTarget
	numbers  map[string]int16 // of the treatments, by key
	inserted int64
	rejected []experiment.Rejection
}

// importTarget is the experiment that a batch is for.
type importTarget struct {
	ID        int32
	State     experiment.State
	Version   int64
	LayerID   int32
	UnitType  string
	RunID     *int32
	StartedAt *time.Time
}

func (im *assignmentImport) result() experiment.ImportResult {
	slices.SortFunc(im.rejected, func(a, b experiment.Rejection) int { return cmp.Compare(a.Row, b.Row) })
	return experiment.ImportResult{
		Inserted: int(im.inserted),
		Present:  len(im.Rows) - len(im.rejected) - int(im.inserted),
		Rejected: im.rejected,
	}
}

// run stores the rows while the definitions are locked exclusively.
func (im *assignmentImport) run(ctx context.Context, tx pgx.Tx) error {
	// The rows of a batch are looked up by their keys, however large the tables are.
	if _, err := tx.Exec(ctx, byKeySQL); err != nil {
		return fmt.Errorf("set up the planner: %w", err)
	}
	if err := im.readTarget(ctx, tx); err != nil {
		return err
	}
	u := im.unitsOfRows()
	if _, err := tx.Exec(ctx, insertUnitsSQL, u.keys, u.types, u.ids); err != nil {
		return fmt.Errorf("insert units: %w", err)
	}
	if err := im.stage(ctx, tx); err != nil {
		return err
	}
	if err := im.rejectJoined(ctx, tx); err != nil {
		return err
	}
	return im.insert(ctx, tx, im.target.State.Live())
}

const importTargetSQL = `
SELECT e.id, e.state, e.version, e.layer_id, l.unit_type, e.run_id, r.started_at
FROM experiment e
JOIN layer l ON l.id = e.layer_id
LEFT JOIN run r ON r.id = e.run_id
WHERE e.key = $1`

// readTarget reads the experiment, and rejects the rows that do not fit it.
func (im *assignmentImport) readTarget(ctx context.Context, q querier) error {
	rows, err := q.Query(ctx, importTargetSQL, im.Experiment)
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
	if im.numbers, err = treatmentNumbers(ctx, q, im.target.ID); err != nil {
		return err
	}
	im.rejectUnknown()
	return nil
}

func (t importTarget) check(unitType string) error {
	switch {
	case t.RunID == nil:
		return &experiment.InvalidError{
			Field:  "experiment",
			Reason: "has not run yet; start it, and pause it if it must not enrol units by itself, then import",
		}
	case t.State == experiment.StateArchived:
		return &experiment.InvalidError{Field: "experiment", Reason: "is archived and stays as it is"}
	case t.UnitType != unitType:
		return &experiment.InvalidError{
			Field: "unit_type", Reason: fmt.Sprintf("is %q, but the experiment assigns units of type %q", unitType, t.UnitType),
		}
	}
	return nil
}

// rejectUnknown leaves out the rows whose treatment the experiment does not have.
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

func (im *assignmentImport) timeOf(a *experiment.ImportedAssignment) time.Time {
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

// stage copies the rows, by unit, into a table of the transaction.
func (im *assignmentImport) stage(ctx context.Context, tx pgx.Tx) error {
	if _, err := tx.Exec(ctx, importAssignmentTableSQL); err != nil {
		return fmt.Errorf("make a table for the rows: %w", err)
	}
	out := newCopyText(len(im.rows) * 48)
	for _, r := range im.rows {
		a := &im.Rows[r.row]
		out.begin(4)
		out.int32(r.row)
		out.bytes(r.key[:])
		out.int16(im.numbers[a.Treatment])
		out.time(im.timeOf(a))
	}
	if err := out.copyTo(ctx, tx.Conn(), "import_assignment (row, unit_key, treatment, assigned_at)"); err != nil {
		return err
	}
	return im.analyse(ctx, tx)
}

// The rows were copied in the order in which they have to be written, so of two for one
// unit the first counts.
const importAssignmentsSQL = `
INSERT INTO assignment (unit_key, run_id, treatment, version, assigned_at, imported_at)
SELECT unit_key, $1::integer, treatment, $2::bigint, assigned_at, $3::timestamptz
FROM import_assignment
ON CONFLICT DO NOTHING`

// unitsOfRows returns the units of the rows that are left.
func (im *assignmentImport) unitsOfRows() (u unitColumns) {
	for _, r := range im.rows {
		u.keys, u.types, u.ids = append(u.keys, r.key), append(u.types, im.UnitType), append(u.ids, im.Rows[r.row].Unit.ID)
	}
	return u
}

// analyse keeps the planner from taking the batch for a handful of rows.
func (im *assignmentImport) analyse(ctx context.Context, tx pgx.Tx) error {
	if _, err := tx.Exec(ctx, "ANALYZE import_assignment"); err != nil {
		return fmt.Errorf("analyse the batch: %w", err)
	}
	return nil
}

func treatmentNumbers(ctx context.Context, q querier, experimentID int32) (map[string]int16, error) {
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

// Here and below, what the units of a batch have is looked up unit by unit, for which OFFSET
// and LIMIT make sure. After a load the planner takes the table of assignments for a small
// one, and would read all of it for each of them.
const rejectClaimedSQL = `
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

// rejectClaimed takes out the units that are in another live experiment of the
// layer, which no unit may be in two of.
func (im *assignmentImport) rejectClaimed(ctx context.Context, tx pgx.Tx) error {
	rows, err := tx.Query(ctx, rejectClaimedSQL, im.target.LayerID, im.target.ID)
	if err != nil {
		return fmt.Errorf("look for claims of the layer: %w", err)
	}
	if err := im.rejectAll(rows, "conflict: is in experiment "); err != nil {
		return fmt.Errorf("look for claims of the layer: %w", err)
	}
	return nil
}

const (
	importExposuresSQL = `
INSERT INTO exposure (unit_key, run_id, exposed_at, imported_at)
SELECT a.unit_key, a.run_id, a.assigned_at, $2::timestamptz
FROM import_assignment i
CROSS JOIN LATERAL (SELECT * FROM assignment WHERE unit_key = i.unit_key AND run_id = $1 LIMIT 1) a
WHERE a.treatment = i.treatment
ORDER BY a.unit_key
ON CONFLICT DO NOTHING`

	// A statement of its own, which sees what the one before left in place.
	importConflictsSQL = `
SELECT i.row, t.key
FROM import_assignment i
CROSS JOIN LATERAL (SELECT treatment FROM assignment WHERE unit_key = i.unit_key AND run_id = $1 LIMIT 1) a
JOIN treatment t ON t.experiment_id = $2 AND t.no = a.treatment
WHERE a.treatment <> i.treatment`
)

// insert stores the staged rows. claims: other experiments of the layer may have the units.
func (im *assignmentImport) insert(ctx context.Context, tx pgx.Tx, claims bool) error {
	if claims {
		if err := im.rejectClaimed(ctx, tx); err != nil {
			return err
		}
	}
	tag, err := tx.Exec(ctx, importAssignmentsSQL, *im.target.RunID, im.target.Version, im.now)
	if err != nil {
		return fmt.Errorf("insert assignments: %w", err)
	}
	im.inserted += tag.RowsAffected()
	return im.compare(ctx, tx)
}

const (
	// Without a time in an import, a unit counts as assigned when the run started. Another
	// import may tell when it was. Of people with several ids the earliest one stands, and has to.
	correctAssignedAtSQL = `
UPDATE assignment a SET assigned_at = i.assigned_at
FROM import_assignment i
WHERE a.unit_key = i.unit_key AND a.run_id = $1 AND a.treatment = i.treatment AND a.assigned_at = $2 AND i.assigned_at <> $2
    AND NOT EXISTS (SELECT FROM alias m WHERE m.unit_key = a.unit_key)`

	correctExposedAtSQL = `
UPDATE exposure x SET exposed_at = a.assigned_at
FROM import_assignment i JOIN assignment a ON a.unit_key = i.unit_key AND a.run_id = $1 AND a.treatment = i.treatment
WHERE x.unit_key = i.unit_key AND x.run_id = $1 AND x.exposed_at = $2 AND a.assigned_at <> $2`
)

// compare makes the exposures, and finds where the batch conflicts with the database.
func (im *assignmentImport) compare(ctx context.Context, tx pgx.Tx) error {
	runID := *im.target.RunID
	for _, sql := range []string{correctAssignedAtSQL, correctExposedAtSQL} {
		if int(im.inserted)+len(im.rejected) == len(im.Rows) {
			break // no unit was there before
		}
		if _, err := tx.Exec(ctx, sql, runID, *im.target.StartedAt); err != nil {
			return fmt.Errorf("correct times: %w", err)
		}
	}
	if im.Exposed {
		if _, err := tx.Exec(ctx, importExposuresSQL, runID, im.now); err != nil {
			return fmt.Errorf("insert exposures: %w", err)
		}
	}
	before := len(im.rejected)
	rows, err := tx.Query(ctx, importConflictsSQL, runID, im.target.ID)
	if err != nil {
		return fmt.Errorf("look for conflicts: %w", err)
	}
	if err := im.rejectAll(rows, "conflict: has "); err != nil {
		return fmt.Errorf("look for conflicts: %w", err)
	}
	return im.keepConflicts(ctx, tx, im.rejected[before:])
}

// rejectAll rejects each row, whose number and cause rows hold.
func (im *assignmentImport) rejectAll(rows pgx.Rows, reason string) error {
	var (
		row   int
		cause string
	)
	_, err := pgx.ForEachRow(rows, []any{&row, &cause}, func() error {
		im.reject(row, reason+cause)
		return nil
	})
	return err
}

func (im *assignmentImport) reject(row int, reason string) {
	im.rejected = append(im.rejected, experiment.Rejection{Row: row, Reason: reason})
}
