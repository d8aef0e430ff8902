package eventsql

import (
	"cmp"
	"context"
	"fmt"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// amountAboveSQL is whether a purchase has an amount beyond a bound, with either sign. The least
// bigint has no abs.
func amountAboveSQL(bound int64) string {
	return fmt.Sprintf(`(greatest(items_total, discounts, 0) > %d OR least(items_total, discounts, 0) < -%[1]d)`, bound)
}

func valueAboveSQL(bound float64) string { return fmt.Sprintf(`(abs(coalesce(value, 0)) > %g)`, bound) }

// outOfRangeSQL is whether an event has a number that a kind of metric uses, and that only an
// older xpd accepted.
func outOfRangeSQL(kind experiment.MetricTraits) string {
	switch {
	case kind.Money:
		return amountAboveSQL(experiment.MaxAmount)
	case kind.NeedsValue:
		return valueAboveSQL(experiment.MaxValue)
	}
	return `false`
}

// Outliers returns some of the events that have too large a number and were not taken back.
func (v View) Outliers(ctx context.Context, of content.OutlierQuery, limit int) ([]content.Outlier, error) {
	q := &Query{tx: v.Tx}
	event, currency := q.Arg(of.Event, "text"), q.Arg(of.Currency, "text")
	senders := []string{experiment.SenderServer.String(), experiment.SenderSignedPage.String(), experiment.SenderUnsignedPage.String()}
	return Collect[content.Outlier](ctx, q, "look for outliers", `
SELECT id::text, type, occurred_at, value, items_total, discounts, coalesce(currency::text, '') AS currency,
	coalesce(order_id, '') AS order_id, coalesce((`+q.Arg(senders, "text[]")+`)[sender], '') AS sender
FROM event
WHERE type NOT LIKE '(%' AND `+event+` IN ('', type) AND `+currency+` IN ('', currency::text)
	AND (`+amountAboveSQL(cmp.Or(of.Amount, experiment.MaxAmount))+` OR `+valueAboveSQL(cmp.Or(of.Value, experiment.MaxValue))+`)
ORDER BY occurred_at, id
LIMIT `+q.Arg(limit, "bigint"))
}
