package eventsql

import (
	"cmp"
	"context"
	"fmt"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// amountAboveSQL returns a condition that is true if an amount of a purchase exceeds bound in magnitude. It avoids abs,
// which overflows for the smallest bigint.
func amountAboveSQL(bound int64) string {
	return fmt.Sprintf(`(greatest(items_total, discounts, 0) > %d OR least(items_total, discounts, 0) < -%[1]d)`, bound)
}

func valueAboveSQL(bound float64) string { return fmt.Sprintf(`(abs(coalesce(value, 0)) > %g)`, bound) }

// outOfRangeSQL returns a condition that is true if the number that this kind of metric uses is out of range. Only
// older versions of xpd accepted such events.
func outOfRangeSQL(kind experiment.MetricTraits) string {
	switch {
	case kind.Money:
		return amountAboveSQL(experiment.MaxAmount)
	case kind.NeedsValue:
		return valueAboveSQL(experiment.MaxValue)
	}
	return `false`
}

// Outliers returns up to limit events whose amount or value is too large. It skips voided events, whose type is in
// parentheses.
func (v View) Outliers(ctx context.Context, query content.OutlierQuery, limit int) ([]content.Outlier, error) {
	q := v.postgresQuery()
	event, currency := q.Arg(query.Event, "text"), q.Arg(query.Currency, "text")
	senders := []string{experiment.SenderServer.String(), experiment.SenderSignedPage.String(), experiment.SenderUnsignedPage.String()}
	return collect[content.Outlier](ctx, q, "list the events with outlier values", `
SELECT id::text, type, occurred_at, value, items_total, discounts, coalesce(currency::text, '') AS currency,
	coalesce(order_id, '') AS order_id, coalesce((`+q.Arg(senders, "text[]")+`)[sender], '') AS sender
FROM event
WHERE type NOT LIKE '(%' AND `+event+` IN ('', type) AND `+currency+` IN ('', currency::text)
	AND (`+amountAboveSQL(cmp.Or(query.Amount, experiment.MaxAmount))+` OR `+valueAboveSQL(cmp.Or(query.Value, experiment.MaxValue))+`)
ORDER BY occurred_at, id
LIMIT `+q.Arg(limit, "bigint"))
}
