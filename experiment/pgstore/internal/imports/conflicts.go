package imports

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/inputs"
)

const insertConflictsSQL = `
INSERT INTO assignment_conflict (run_id, unit_key, imported_at)
SELECT DISTINCT $1::integer, unit_key, $3::timestamptz
FROM unnest($2::uuid[]) AS c (unit_key)
ORDER BY unit_key
ON CONFLICT DO NOTHING`

// storeConflicts records the units whose imported treatment differs from their stored treatment. Reports
// exclude these units, because their behavior cannot be attributed to either treatment. A row from after the stop
// says nothing about the run.
func (im *assignmentImport) storeConflicts(ctx context.Context, tx pgx.Tx, conflicts []experiment.Rejection) error {
	var units [][16]byte
	for _, c := range conflicts {
		if row, stop := im.Rows[c.Row], im.target.StoppedAt; stop == nil || !row.At.After(*stop) {
			units = append(units, row.Unit.Key())
		}
	}
	if len(units) == 0 {
		return nil
	}
	if _, err := tx.Exec(ctx, insertConflictsSQL, *im.target.RunID, units, im.now); err != nil {
		return fmt.Errorf("record conflicting assignments: %w", err)
	}
	return nil
}

// excludeTestersSQL excludes the testers of the experiment $2, and the IDs that are merged with them, from the reports of the run $1.
const excludeTestersSQL = `
INSERT INTO assignment_conflict (run_id, unit_key, imported_at)
SELECT DISTINCT $1::integer, a.unit_key, $3::timestamptz
FROM forced f
CROSS JOIN LATERAL (SELECT f.unit_key UNION SELECT o.unit_key FROM alias m JOIN alias o ON o.person = m.person WHERE m.unit_key = f.unit_key) id
CROSS JOIN LATERAL (SELECT unit_key FROM assignment WHERE unit_key = id.unit_key AND run_id = $1 LIMIT 1) a
WHERE f.experiment_id = $2
ORDER BY a.unit_key
ON CONFLICT DO NOTHING`

// finish excludes the testers among the stored units, and outdates the run's results.
func (im *assignmentImport) finish(ctx context.Context, tx pgx.Tx) error {
	if _, err := tx.Exec(ctx, excludeTestersSQL, *im.target.RunID, im.target.ID, im.now); err != nil {
		return fmt.Errorf("exclude the imported testers: %w", err)
	}
	return inputs.RecordAssignments(ctx, tx, *im.target.RunID)
}

const (
	// rejectMergedSQL deletes and returns the staged rows whose unit was merged with an ID that is enrolled in the run ($1), or in
	// another running or paused experiment of the layer ($2). The column "had" names that experiment and treatment. A merged
	// identity, which is a set of IDs of one user, keeps its treatment even if the imported assignment is earlier. The statement
	// skips IDs that already have their own assignment in the run.
	rejectMergedSQL = `
DELETE FROM import_assignment i
USING (
    SELECT m.unit_key, min(x.key || ', ' || t.key) AS had
    FROM alias m
    JOIN alias o ON o.person = m.person AND o.unit_key <> m.unit_key
    CROSS JOIN LATERAL (SELECT run_id, treatment FROM assignment WHERE unit_key = o.unit_key OFFSET 0) a
    JOIN run r ON r.id = a.run_id
    JOIN experiment x ON x.id = r.experiment_id
    JOIN treatment t ON t.experiment_id = x.id AND t.no = a.treatment
    WHERE m.unit_key IN (SELECT unit_key FROM import_assignment)
        AND (a.run_id = $1 OR x.run_id = a.run_id AND x.layer_id = $2 AND x.state IN ('running', 'paused'))
        AND NOT EXISTS (SELECT FROM assignment own WHERE own.unit_key = m.unit_key AND own.run_id = $1)
    GROUP BY m.unit_key
) person
WHERE person.unit_key = i.unit_key
RETURNING i.row, person.had`

	// excludeMergedSQL excludes an ID from reports if its merged identity has a treatment other than the imported treatment, before the stop $3.
	excludeMergedSQL = `
INSERT INTO assignment_conflict (run_id, unit_key, imported_at)
SELECT DISTINCT $1::integer, i.unit_key, $2::timestamptz
FROM import_assignment i
JOIN alias m ON m.unit_key = i.unit_key
JOIN alias o ON o.person = m.person
CROSS JOIN LATERAL (SELECT treatment, assigned_at FROM assignment WHERE unit_key = o.unit_key AND run_id = $1 LIMIT 1) a
WHERE a.treatment <> i.treatment AND (greatest(i.assigned_at, a.assigned_at) > $3::timestamptz) IS NOT TRUE
ORDER BY i.unit_key
ON CONFLICT DO NOTHING`
)

func (im *assignmentImport) excludeMerged(ctx context.Context, tx pgx.Tx) error {
	if _, err := tx.Exec(ctx, excludeMergedSQL, *im.target.RunID, im.now, im.target.StoppedAt); err != nil {
		return fmt.Errorf("cannot record conflicting assignments of merged IDs: %w", err)
	}
	return nil
}

// rejectMerged rejects the IDs whose merged identity has a treatment under another ID. If that treatment is in the same run
// and differs from the imported treatment, rejectMerged also excludes the ID from reports.
func (im *assignmentImport) rejectMerged(ctx context.Context, tx pgx.Tx) error {
	if err := im.excludeMerged(ctx, tx); err != nil {
		return err
	}
	rows, err := tx.Query(ctx, rejectMergedSQL, *im.target.RunID, im.target.LayerID)
	if err != nil {
		return fmt.Errorf("cannot check for assignments of merged IDs: %w", err)
	}
	if err := im.rejectAll(rows, "conflict: an ID that was merged with the unit is already enrolled (experiment, treatment): "); err != nil {
		return fmt.Errorf("cannot check for assignments of merged IDs: %w", err)
	}
	return nil
}
