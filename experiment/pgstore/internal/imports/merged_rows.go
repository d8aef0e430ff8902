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

// Many applications give a visitor's rows to the account at the sign-in. The next export then repeats these rows under another unit, and
// so with other event IDs.

// coarsestStep divides every date in any time zone, and every full hour. Separate events often share such a timestamp.
const coarsestStep = 15 * time.Minute

// findMergedTwinsSQL returns the zero-based indexes of the new rows that equal a file's event under another ID of their identity.
const findMergedTwinsSQL = `
SELECT ARRAY(
	SELECT i - 1
	FROM unnest($1::uuid[], $2::uuid[], $3::text[], $4::timestamptz[], $5::text[], $6::float8[], $7::bigint[], $8::bigint[], $9::text[], $10::text[])
		WITH ORDINALITY batch (id, unit_key, type, occurred_at, order_id, value, items_total, discounts, currency, item, i)
	WHERE EXISTS (
		SELECT FROM alias own
		JOIN alias other ON other.person = own.person AND other.unit_key <> own.unit_key
		CROSS JOIN LATERAL (SELECT * FROM event e WHERE e.unit_key = other.unit_key AND e.occurred_at = batch.occurred_at OFFSET 0) e
		WHERE own.unit_key = batch.unit_key AND ` + fromFileSQL + ` AND NOT EXISTS (SELECT FROM event WHERE id = batch.id OFFSET 0)
			AND (e.type, coalesce(e.order_id, ''), e.value, e.items_total, coalesce(e.discounts, 0), coalesce(e.currency::text, ''))
				IS NOT DISTINCT FROM (batch.type, batch.order_id, batch.value, batch.items_total, batch.discounts, batch.currency)
			AND (batch.item = '' OR e.properties ->> 'item' = batch.item)
		OFFSET 0)
	ORDER BY i)`

// skipMergedRows removes the rows that an earlier load has stored under a merged ID, and returns notes on these rows. If a row may be a
// separate event, because the row has its own ID or only a date, the row stays and gets a warning.
func skipMergedRows(ctx context.Context, tx pgx.Tx, origin experiment.IDOrigin, rows []eventRow) (rest []eventRow, notes []string, err error) {
	twins, err := findMergedTwins(ctx, tx, rows)
	if err != nil {
		return nil, nil, fmt.Errorf("compare rows with the events of merged IDs: %w", err)
	} else if len(twins) == 0 {
		return rows, nil, nil
	}
	var skipped, kept []eventRow
	isSkipped := map[experiment.EventID]bool{}
	for _, r := range twins {
		if at := r.event.OccurredAt; origin == experiment.IDsFromContent && !at.Truncate(coarsestStep).Equal(at) {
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
	return []string{fmt.Sprintf("%s %s that a merged ID of the same user already has (first: event %s, %s at %s)%s",
		verb, words.CountNoun(len(rows), "event"), first.id, first.event.Type, first.event.OccurredAt.UTC().Format(time.RFC3339), advice)}
}

// findMergedTwins omits the totals of orders, whose order IDs identify them.
func findMergedTwins(ctx context.Context, tx pgx.Tx, rows []eventRow) ([]eventRow, error) {
	isMerged, err := findStoredKeys(ctx, tx, `SELECT unit_key FROM alias WHERE unit_key = ANY ($1::uuid[])`, unitsOf(rows).Keys)
	if err != nil || len(isMerged) == 0 {
		return nil, err
	}
	rows = slices.DeleteFunc(slices.Clone(rows), func(r eventRow) bool { return !isMerged[r.unit] || tables.IsOrderTotal(r.event) })
	var ids, units [][16]byte
	var types, orders, currencies, items []string
	var times []time.Time
	var values []*float64
	var totals []*int64
	var discounts []int64
	for _, r := range rows {
		e := r.event
		item, _ := e.Properties["item"].Any().(string)
		ids, units, types, times = append(ids, r.id), append(units, r.unit), append(types, e.Type), append(times, e.OccurredAt)
		orders, values, totals = append(orders, e.Order), append(values, e.Value), append(totals, e.ItemsTotal)
		discounts, currencies, items = append(discounts, valueOrZero(e.Discounts)), append(currencies, e.Currency), append(items, item)
	}
	var indexes []int
	if err := tx.QueryRow(ctx, findMergedTwinsSQL, ids, units, types, times, orders, values, totals, discounts, currencies, items).Scan(&indexes); err != nil {
		return nil, err
	}
	twins := make([]eventRow, len(indexes))
	for i, index := range indexes {
		twins[i] = rows[index]
	}
	return twins, nil
}
