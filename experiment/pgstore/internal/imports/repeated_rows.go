package imports

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/words"
)

// Many applications give a visitor's rows to the account at the sign-in, and an erased user's rows to a pseudonym. The next export then
// repeats these rows under another unit, and so with other event IDs.

// coarsestStep divides every date in any time zone, and every full hour. Separate events often share such a timestamp.
const coarsestStep = 15 * time.Minute

// findTwinsSQL pairs the zero-based index of each new row with the equal events that files have stored under other IDs of the row's
// identity. The refund of an anonymous order is compared with the order's other refunds instead.
const findTwinsSQL = `
SELECT i - 1, e.id
FROM unnest($1::uuid[], $2::uuid[], $3::text[], $4::timestamptz[], $5::text[], $6::float8[], $7::bigint[], $8::bigint[], $9::text[], $10::text[], $11::boolean[])
	WITH ORDINALITY batch (id, unit_key, type, occurred_at, order_id, value, items_total, discounts, currency, item, is_anonymous, i)
CROSS JOIN LATERAL (
	SELECT other.unit_key FROM alias own JOIN alias other USING (person) WHERE own.unit_key = batch.unit_key AND other.unit_key <> batch.unit_key
	UNION ALL
	SELECT batch.unit_key WHERE batch.is_anonymous
) other
CROSS JOIN LATERAL (SELECT * FROM event e WHERE e.unit_key = other.unit_key AND e.occurred_at = batch.occurred_at OFFSET 0) e
WHERE ` + fromFileSQL + ` AND NOT EXISTS (SELECT FROM event WHERE id = batch.id OFFSET 0)
	AND (e.type, coalesce(e.order_id, ''), e.value, e.items_total, coalesce(e.discounts, 0), coalesce(e.currency::text, ''))
		IS NOT DISTINCT FROM (batch.type, batch.order_id, batch.value, batch.items_total, batch.discounts, batch.currency)
	AND (batch.item = '' OR e.properties ->> 'item' = batch.item)
ORDER BY i, e.id`

// skipRepeatedRows removes the rows that an earlier load has stored under another ID of their user, and returns notes on these rows.
// A row with its own ID or with only a date may be a separate event. Unless such a row refunds an order, the row stays and gets a warning.
func skipRepeatedRows(ctx context.Context, tx pgx.Tx, origin experiment.IDOrigin, rows []eventRow) (rest []eventRow, notes []string, err error) {
	twins, err := findTwins(ctx, tx, rows)
	if err != nil {
		return nil, nil, fmt.Errorf("compare rows with the events under other IDs of their users: %w", err)
	} else if len(twins) == 0 {
		return rows, nil, nil
	}
	var skipped, kept []eventRow
	isSkipped := map[experiment.EventID]bool{}
	for _, r := range twins {
		if at := r.event.OccurredAt; isOrderRefund(r.event) || origin == experiment.IDsFromContent && !at.Truncate(coarsestStep).Equal(at) {
			skipped, isSkipped[r.id] = append(skipped, r), true
		} else {
			kept = append(kept, r)
		}
	}
	notes = slices.Concat(
		describeTwins("skipped", skipped, ""),
		describeTwins("stored", kept, "; if the source has given a visitor's rows to the account, these events count twice: void them, and export the original user ID"),
	)
	return slices.DeleteFunc(slices.Clone(rows), func(r eventRow) bool { return isSkipped[r.id] }), notes, nil
}

func describeTwins(verb string, rows []eventRow, advice string) []string {
	if len(rows) == 0 {
		return nil
	}
	first := slices.MinFunc(rows, func(a, b eventRow) int { return a.row - b.row })
	return []string{fmt.Sprintf("%s %s that xpd already has under another ID of the same user (first: event %s, %s at %s)%s",
		verb, words.CountNoun(len(rows), "event"), first.id, first.event.Type, first.event.OccurredAt.UTC().Format(time.RFC3339), advice)}
}

// findTwins returns the rows that repeat a stored event. Each event stands for one row, and for none if the batch also has the event's
// own row. The totals of orders are omitted, because their order IDs identify them.
func findTwins(ctx context.Context, tx pgx.Tx, all []eventRow) ([]eventRow, error) {
	isMerged, err := findStoredKeys(ctx, tx, `SELECT unit_key FROM alias WHERE unit_key = ANY ($1::uuid[])`, unitsOf(all).Keys)
	if err != nil {
		return nil, err
	}
	var rows []eventRow
	for _, r := range all {
		if (isMerged[r.unit] || r.isAnonymous) && !tables.IsOrderTotal(r.event) {
			rows = append(rows, r)
		}
	}
	if len(rows) == 0 {
		return nil, nil
	}
	isTaken := make(map[[16]byte]bool, len(rows))
	var ids, units [][16]byte
	var types, orders, currencies, items []string
	var times []time.Time
	var values []*float64
	var totals []*int64
	var discounts []int64
	var areAnonymous []bool
	for _, r := range rows {
		e := r.event
		item, _ := e.Properties["item"].Any().(string)
		ids, units, types, times = append(ids, r.id), append(units, r.unit), append(types, e.Type), append(times, e.OccurredAt)
		orders, values, totals = append(orders, e.Order), append(values, e.Value), append(totals, e.ItemsTotal)
		discounts, currencies, items = append(discounts, valueOrZero(e.Discounts)), append(currencies, e.Currency), append(items, item)
		areAnonymous, isTaken[r.id] = append(areAnonymous, r.isAnonymous), true
	}
	var twins []eventRow
	var i int
	var twin [16]byte
	last := -1
	found, _ := tx.Query(ctx, findTwinsSQL, ids, units, types, times, orders, values, totals, discounts, currencies, items, areAnonymous) //nolint:rowserrcheck // ForEachRow returns the errors.
	_, err = pgx.ForEachRow(found, []any{&i, &twin}, func() error {
		if i != last && !isTaken[twin] {
			twins, isTaken[twin], last = append(twins, rows[i]), true, i
		}
		return nil
	})
	return twins, err
}
