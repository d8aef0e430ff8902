package loader

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed/convert"
	"github.com/xpd-platform/xpd/internal/ordertable"
)

// storedSumsSQL reads the totals that files have stored for the orders $1. A sum has the unit $2, the time $3, the total $4, the discounts $5 and
// the currency $6, and $7 says whether it has a history. The first column is a zero-based index into these arrays, and the other columns are
// those of storedSum.
const storedSumsSQL = `
SELECT batch.i - 1, own.*, batch.has_history AND own.latest IS NULL AND EXISTS (
	SELECT FROM event e WHERE ` + isStoredSumSQL + ` AND e.occurred_at = batch.at AND e.items_total = batch.total OFFSET 0)
FROM unnest($1::text[], $2::uuid[], $3::timestamptz[], $4::bigint[], $5::bigint[], $6::text[], $7::boolean[])
	WITH ORDINALITY batch (order_id, unit_key, at, total, discounts, currency, has_history, i)
CROSS JOIN LATERAL (
	SELECT min(occurred_at), max(occurred_at) AS latest,
		(array_agg(id ORDER BY occurred_at) FILTER (WHERE is_equal))[1], min(occurred_at) FILTER (WHERE is_equal)
	FROM (
		SELECT e.id, e.occurred_at, e.items_total = batch.total AND e.currency::text = batch.currency
			AND (batch.total = 0 OR coalesce(e.discounts, 0) = coalesce(batch.discounts, 0)) AS is_equal
		FROM event e WHERE ` + isStoredSumSQL + ` AND e.unit_key = batch.unit_key OFFSET 0
	) total
) own
WHERE batch.order_id IS NOT NULL`

const isStoredSumSQL = `e.order_id = batch.order_id AND ` + ordertable.IndexedSQL + ` AND e.type = 'purchase' AND e.items_total >= 0 AND NOT ` + ordertable.FromTableSQL

// storedSum describes the stored totals of a sum's order.
type storedSum struct {
	Index            int
	Earliest, Latest *time.Time // of the totals of the sum's unit
	TwinID           *[16]byte  // the unit's first total that has the sum's amounts
	TwinAt           *time.Time
	HasEqualTotal    bool // the sum has a history and is new for its unit, but another unit has a total with the sum's time and amount
}

// listTotals returns the events that represent a sum. The last event has the sum's amounts. An ID always stands for the same time, so that
// a new total cannot take the ID of an earlier or archived total.
func (s storedSum) listTotals(sum experiment.Event, history []experiment.Event, reload bool) []experiment.Event {
	later := slices.IndexFunc(history, func(e experiment.Event) bool {
		return s.Latest == nil || e.OccurredAt.Sub(*s.Latest) > experiment.ClockSkew
	})
	switch {
	case s.Latest == nil && s.HasEqualTotal: // The order can move from another buyer only if the totals match.
	case reload && s.TwinID != nil: // The sum was loaded before, and must not overrule a later file.
		sum.ID, sum.OccurredAt = *s.TwinID, s.TwinAt.UTC()
	case later >= 0:
		return history[later:]
	case s.Latest == nil || s.Latest.Equal(sum.OccurredAt.Truncate(time.Microsecond)):
	case len(history) > 0 && s.Latest.Equal(history[len(history)-1].OccurredAt):
		return history[len(history)-1:]
	default:
		sum.ID = experiment.EventID(uuid.NewSHA1(uuid.UUID(sum.ID), strconv.AppendInt(nil, s.Latest.UnixMicro(), 10)))
		sum.OccurredAt = s.Latest.UTC()
	}
	return []experiment.Event{sum}
}

// dateSums returns the events of a part, with the times that the sums of lines need, and remarks. A sum has the time of its earliest line.
//
// A sum is replaced by the part of its history that follows the order's stored totals. If there is no such part, the sum gets the latest time
// of those totals, and so applies from its load. If a file adds or removes the earliest line, the sum's own time would lose against the
// stored total, or would backdate the correction into a stopped run.
func (r *run) dateSums(ctx context.Context, part *convert.Part, reload bool) (events []experiment.Event, remarks []string, err error) {
	if e := r.To.Events; !e.SumLines || e.ChangedAt != "" {
		return part.Events, nil, nil
	}
	if err := r.splitRefunds(ctx, part); err != nil {
		return nil, nil, fmt.Errorf("look up the stored sums of returns: %w", err)
	}
	stored, err := r.readStoredSums(ctx, part)
	if err != nil {
		return nil, nil, fmt.Errorf("look up the times of summed orders: %w", err)
	}
	var shortened []string
	latest := map[[2]string]*time.Time{} // of the earlier sums in this part, by unit and order
	for i, e := range part.Events {
		if isOrderTotal(e) {
			s, key := stored[i], [2]string{e.Unit.ID, e.Order}
			if s.Earliest != nil && e.OccurredAt.Sub(*s.Earliest) >= time.Second {
				shortened = append(shortened, e.Order)
			}
			s.Latest = cmp.Or(latest[key], s.Latest)
			totals := s.listTotals(e, part.Histories[e.ID], reload)
			events, e = append(events, totals[:len(totals)-1]...), totals[len(totals)-1]
			if s.Latest == nil || e.OccurredAt.After(*s.Latest) {
				latest[key] = &e.OccurredAt
			}
		}
		events = append(events, e)
	}
	return events, describeIDs("order", shortened, "the file lacks the order's earliest line, and its sum replaces the stored total; "+
		"if the order's lines are in several files, load a file that has all of them"), nil
}

// splitRefunds replaces each sum of returns by its separate refunds, unless an earlier release has stored the sum.
func (r *run) splitRefunds(ctx context.Context, part *convert.Part) error {
	var ids [][16]byte
	for _, e := range part.Events {
		if part.Histories[e.ID] != nil && *e.ItemsTotal < 0 {
			ids = append(ids, e.ID)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	stored, err := queryRows[struct{ ID [16]byte }](ctx, r.o.Store.DB, `SELECT id FROM event WHERE id = ANY ($1::uuid[])`, ids)
	if err != nil {
		return err
	}
	for _, row := range stored {
		delete(part.Histories, row.ID)
	}
	var events []experiment.Event
	for _, e := range part.Events {
		if refunds := part.Histories[e.ID]; refunds != nil && *e.ItemsTotal < 0 {
			events = append(events, refunds...)
		} else {
			events = append(events, e)
		}
	}
	part.Events = events
	return nil
}

// readStoredSums returns the stored totals by the index of the event.
func (r *run) readStoredSums(ctx context.Context, part *convert.Part) (map[int]storedSum, error) {
	events, n := part.Events, len(part.Events)
	orders, units, times, hasHistory := make([]*string, n), make([][16]byte, n), make([]time.Time, n), make([]bool, n)
	totals, discounts, currencies := make([]*int64, n), make([]*int64, n), make([]string, n)
	for i, e := range events {
		if units[i], times[i], hasHistory[i] = e.Unit.Key(), e.OccurredAt, part.Histories[e.ID] != nil; isOrderTotal(e) {
			orders[i], totals[i], discounts[i], currencies[i] = &events[i].Order, e.ItemsTotal, e.Discounts, e.Currency
		}
	}
	rows, err := queryRows[storedSum](ctx, r.o.Store.DB, storedSumsSQL, orders, units, times, totals, discounts, currencies, hasHistory)
	stored := make(map[int]storedSum, len(rows))
	for _, s := range rows {
		stored[s.Index] = s
	}
	return stored, err
}
