package imports

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// findErasedRowsSQL is tables.FindErasedSQL for many old rows, for which calling the function erased_at is too slow.
const findErasedRowsSQL = `
SELECT ARRAY(
	SELECT i - 1 FROM unnest($1::uuid[], $2::timestamptz[]) WITH ORDINALITY AS u (key, at, i)
	CROSS JOIN unnest((SELECT other_secrets || secret FROM erasure_state WHERE one)) secret
	JOIN erasure ON unit_hash = erasure_hash(secret, key) AND at < erased_at
)`

// skipErased removes the rows that precede their user's erasure. The user may be in the run anonymously, and would count twice.
func (im *assignmentImport) skipErased(ctx context.Context, conn *pgx.Conn) error {
	var latest time.Time
	if err := conn.QueryRow(ctx, `SELECT greatest(`+tables.LatestErasureSQL+`, 'epoch')`).Scan(&latest); err != nil {
		return fmt.Errorf("read the time of the latest erasure: %w", err)
	}
	var keys [][16]byte
	var times []time.Time
	var positions []int
	for i, r := range im.rows {
		if at := im.assignedAt(&im.Rows[r.row]); at.Before(latest) {
			keys, times, positions = append(keys, r.key), append(times, at), append(positions, i)
		}
	}
	if len(keys) == 0 {
		return nil
	}
	var erased []int
	if err := conn.QueryRow(ctx, findErasedRowsSQL, keys, times).Scan(&erased); err != nil {
		return fmt.Errorf("look for erased users: %w", err)
	} else if len(erased) == 0 {
		return nil
	}
	isErased := make([]bool, len(im.rows))
	for _, i := range erased {
		isErased[positions[i]] = true
	}
	var kept []loadRow
	for i, r := range im.rows {
		if !isErased[i] {
			kept = append(kept, r)
		}
	}
	im.rows = kept
	im.remarks = append(im.remarks, "some assignments were skipped and are counted as already stored, because their users were erased after the time of the assignment")
	return nil
}
