package clickhouse

import (
	"context"
	"fmt"
	"math"
	"strconv"

	"github.com/xpd-platform/xpd/pipeline"
)

// ListEvents returns the events in one range of key_hash, which is part of the table's sorting key. The cursor is the
// start of the range.
func (w *writer) ListEvents(ctx context.Context, q pipeline.EventQuery) (page pipeline.EventPage, err error) {
	var first uint64
	if q.Cursor != "" {
		if first, err = strconv.ParseUint(q.Cursor, 10, 64); err != nil {
			return page, fmt.Errorf("%.40q is not a cursor of a ClickHouse sink", q.Cursor)
		}
	}
	session, end, err := w.Session(ctx) // A session is exempt from the query cache and from limits that truncate results.
	if err != nil {
		return page, err
	}
	defer end(ctx)
	from := fmt.Sprintf(`FROM %s WHERE generation = %d`, w.Versions("events"), q.Generation)
	rows, err := session.Number(ctx, `SELECT count() `+from)
	if err != nil {
		return page, err
	}
	width := math.MaxUint64 / (uint64(max(rows, 0))/pipeline.EventPageSize + 1)
	last := first + min(width, math.MaxUint64-first)
	if last < math.MaxUint64 {
		page.Next = strconv.FormatUint(last+1, 10)
	}
	err = session.Query(ctx, fmt.Sprintf(`SELECT key, type, ifNull(unit_key, '') %s
AND key_hash >= toUInt64(%d) AND key_hash <= toUInt64(%d) AND deleted = 0 AND occurred_at_us >= %d AND occurred_at_us < %d`,
		from, first, last, q.From.UnixMicro(), q.To.UnixMicro()), func(fields []string) error {
		if len(fields) != 3 {
			return w.notClickHouseError()
		}
		page.Add(fields[0], fields[1], fields[2])
		return nil
	})
	return page, err
}
