package imports

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
)

// countPastImportSQL counts a batch for the run $1, so that a removal of events that is under way checks the run again. It returns
// the months since the time $2 that lack events, and whether the run has a final result.
const countPastImportSQL = `
INSERT INTO run_need AS stored (run_id) VALUES ($1) ON CONFLICT (run_id) DO UPDATE SET revision = stored.revision + 1
RETURNING ARRAY(SELECT month FROM incomplete_month WHERE is_restorable AND last_at >= $2 ORDER BY month), EXISTS (SELECT FROM frozen_result WHERE run_id = $1)`

// checkRemovedEvents handles a batch that precedes the start of its run, or whose run has stopped. It adds a warning if archiving or
// retention has removed events that the assignments need.
func (im *assignmentImport) checkRemovedEvents(ctx context.Context, tx pgx.Tx) error {
	earliest := *im.target.StartedAt
	for _, r := range im.rows {
		if at := im.assignedAt(&im.Rows[r.row]); at.Before(earliest) {
			earliest = at
		}
	}
	if im.target.State.Live() && earliest.Equal(*im.target.StartedAt) {
		return nil
	}
	var months []string
	var hasFinalResult bool
	if err := tx.QueryRow(ctx, countPastImportSQL, *im.target.RunID, earliest).Scan(&months, &hasFinalResult); err != nil {
		return fmt.Errorf("cannot check whether the assignments need removed events: %w", err)
	}
	if len(months) == 0 {
		return nil
	}
	effect := "the report has no verdict"
	if hasFinalResult {
		effect = "the report keeps its final result and ignores new assignments"
	}
	im.remarks = append(im.remarks, "the events of "+strings.Join(months, ", ")+" were archived or deleted, so "+effect+" until you restore those events")
	return nil
}
