package imports

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/rowid"
)

// countShiftedSQL counts the staged units that the run $1 has from an import, and those of them whose rows are later by the offset of a time
// zone, which is at most $3. $2 is the default time.
const countShiftedSQL = `
SELECT count(*), count(*) FILTER (WHERE i.at > a.assigned_at AND i.at <= a.assigned_at + $3::interval AND extract(epoch FROM i.at - a.assigned_at) % 900 = 0)
FROM ` + earliestRowsSQL + `
CROSS JOIN LATERAL (SELECT assigned_at, imported_at FROM assignment WHERE unit_key = i.unit_key AND run_id = $1 LIMIT 1) a
WHERE a.imported_at IS NOT NULL AND isfinite(a.assigned_at)`

// warnOfShiftedTimes adds a note if most rows seem to correct the time zone of an earlier import, which they cannot do.
func (im *assignmentImport) warnOfShiftedTimes(ctx context.Context, tx pgx.Tx) error {
	var units, shifted int64
	if err := tx.QueryRow(ctx, countShiftedSQL, *im.target.RunID, *im.target.StartedAt, rowid.MaxZoneOffset).Scan(&units, &shifted); err != nil {
		return fmt.Errorf("compare the rows with the times of the stored assignments: %w", err)
	}
	if 2*shifted > units {
		im.remarks = append(im.remarks, "the rows are later than the stored assignments by the offset of a time zone, but the earliest time of a unit wins; "+
			"if the earlier import had a wrong time zone, start a new run and import the file into that run")
	}
	return nil
}
