package clickhouse

import (
	"context"
	"fmt"

	"github.com/xpd-platform/xpd/pipeline"
)

// searchWindow is how many positions before an offset Shows searches. It exceeds the size of any batch after the
// backfill.
const searchWindow = 1_000_000

// Shows reports whether the sink has reached an offset (reached), and whether its row versions up to that offset match
// xpd's data at that time (complete). complete requires that the backfill was complete in the last batch at or before the
// offset. If no batch ends exactly at the offset, the backfill must also have been complete in the next batch.
// An offset (pipeline.Place) is a position within a generation, which is one numbering of the export stream.
func (c *Client) Shows(ctx context.Context, at pipeline.Place) (reached, complete bool, err error) {
	rows, err := c.Rows(ctx, fmt.Sprintf(`
SELECT countIf(position = %[1]d), countIf(position > %[1]d), argMaxIf(whole, batch, position <= %[1]d), argMinIf(whole, batch, position > %[1]d)
FROM %s WHERE generation = %d AND position > %d`, at.Position, c.Table("places"), at.Generation, at.Position-searchWindow))
	if err != nil || len(rows) == 0 || len(rows[0]) != 4 {
		return false, false, err
	}
	n := Numbers(rows[0])
	return n[0]+n[1] > 0, n[2] == 1 && (n[0] > 0 || n[3] == 1), nil
}
