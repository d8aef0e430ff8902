package imports

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// knownOrder is a total of a batch, with the totals that servers have stored for its order at about the same time. The lists are in the order
// of the timestamps.
type knownOrder struct {
	row       eventRow
	at        time.Time // the time that the row is to have
	timeOfDay time.Time // if the row has only a date, the time on that day at which the application has reported the order
	isOnlyRow bool      // the batch has no other total of the order
	otherAt   time.Time // the earliest time of those other totals
	isStored  bool      // an earlier batch has stored the row, which is not among the totals below

	sent     []twin // from the API
	versions []twin
	rows     []twin // plain rows of earlier batches
	voided   []twin

	hasTotals bool // the order has a total that is not voided, at any time that was read
}

// listKnownOrders returns the totals of the batch whose orders have stored events.
func (b eventBatch) listKnownOrders(twins storedTwins) (orders []knownOrder) {
	var rows []eventRow
	byOrder := map[orderKey][]eventRow{}
	for _, r := range b.rows {
		if key := (orderKey{r.unit, r.event.Order}); tables.IsOrderTotal(r.event) && twins.byOrder[key] != nil {
			rows = append(rows, r)
			byOrder[key] = append(byOrder[key], r)
		}
	}
	for _, ofOrder := range byOrder {
		slices.SortFunc(ofOrder, func(a, b eventRow) int { return a.event.OccurredAt.Compare(b.event.OccurredAt) })
	}
	for _, r := range rows {
		key := orderKey{r.unit, r.event.Order}
		o := knownOrder{row: r, at: r.event.OccurredAt, isOnlyRow: true, isStored: twins.isCounted[r.id], hasTotals: twins.isCounted[r.id]}
		if i := slices.IndexFunc(byOrder[key], func(other eventRow) bool { return other.event != r.event }); i >= 0 {
			o.isOnlyRow, o.otherAt = false, byOrder[key][i].event.OccurredAt
		}
		o.sortTotals(twins.byOrder[key])
		orders = append(orders, o)
	}
	return orders
}

// sortTotals fills the lists from the order's stored purchases. A table often has the time of the checkout, or only the date, while the
// application reports the payment. A row that precedes the order's first reported total therefore takes the time of that total, unless
// another row of the batch is that early too.
func (o *knownOrder) sortTotals(stored []twin) {
	totals := slices.DeleteFunc(slices.Clone(stored), func(t twin) bool { return t.fields.itemsTotal < 0 || t.isFromBrowser })
	slices.SortFunc(totals, func(a, b twin) int { return a.at.Compare(b.at) })
	if i := o.findFirstReported(totals); i >= 0 && (o.isOnlyRow || o.otherAt.Sub(totals[i].at) > experiment.ClockSkew) && totals[i].fields.itemsTotal > 0 {
		if lead := totals[i].at.Sub(o.at); lead > experiment.ClockSkew && lead <= sameDayWithin {
			o.at = totals[i].at
		}
	}
	if i := slices.IndexFunc(totals, twin.isFromAPI); i >= 0 && !isPrecise(o.row.event.OccurredAt) && totals[i].fields.itemsTotal > 0 {
		if lead := totals[i].at.Sub(o.row.event.OccurredAt); lead > experiment.ClockSkew && lead <= sameDayWithin {
			o.timeOfDay = totals[i].at
		}
	}
	for _, t := range totals {
		isVoided := t.fields.eventType == voidedType
		o.hasTotals = o.hasTotals || !isVoided
		switch {
		case t.at.Sub(o.at).Abs() > experiment.ClockSkew, t.fields.eventType == movedType:
		case isVoided:
			o.voided = append(o.voided, t)
		case t.isVersion:
			o.versions = append(o.versions, t)
		case t.isFromAPI():
			o.sent = append(o.sent, t)
		default:
			o.rows = append(o.rows, t)
		}
	}
}

// findFirstReported returns the index of the total whose time the row must not precede, or -1. totals is in the order of the timestamps. A
// file's total does not count if the row can be the original purchase: the row is already stored, or has another amount and a precise time.
func (o *knownOrder) findFirstReported(totals []twin) int {
	if i := slices.IndexFunc(totals, func(t twin) bool { return t.isVersion || t.isFromAPI() }); i >= 0 {
		return i
	}
	i := slices.IndexFunc(totals, func(t twin) bool { return t.fields.eventType == experiment.EventPurchase })
	if o.isStored || i >= 0 && isPrecise(o.at) && !totals[i].fields.matchAmountsOf(o.row.event) {
		return -1
	}
	return i
}

const voidedType = "(" + experiment.EventPurchase + ")"

// isVoided reports whether the row would bring back an order whose totals were all voided.
func (o *knownOrder) isVoided() bool {
	return !o.hasTotals && slices.ContainsFunc(o.voided, func(t twin) bool {
		t.fields.eventType = experiment.EventPurchase
		return t.fields.matchAmountsOf(o.row.event)
	})
}

// isRepeated reports whether the row repeats a total of the application.
func (o *knownOrder) isRepeated() bool {
	return slices.ContainsFunc(o.sent, func(t twin) bool { return t.fields.matchAmountsOf(o.row.event) })
}

// findDiscounts returns the discounts of the last stored total that the row repeats, and those of the last stored total.
func (o *knownOrder) findDiscounts() (repeated, last int64) {
	totals := slices.Concat(o.sent, o.versions, o.rows)
	slices.SortStableFunc(totals, func(a, b twin) int { return a.receivedAt.Compare(b.receivedAt) })
	for _, t := range totals {
		if last = t.fields.discounts; t.fields.matchAmountsOf(o.row.event) {
			repeated = last
		}
	}
	return repeated, last
}

// isCurrent reports whether the row repeats the application's effective total. The application must have sent a total.
func (o *knownOrder) isCurrent() bool {
	totals := make([]experiment.OrderTotal, len(o.sent))
	for i, t := range o.sent {
		totals[i] = experiment.OrderTotal{ItemsTotal: t.fields.itemsTotal, Discounts: t.fields.discounts, OccurredAt: t.at, ReceivedAt: t.receivedAt, CreatedAt: t.createdAt}
	}
	return o.sent[slices.Index(totals, experiment.Standing(totals))].fields.matchAmountsOf(o.row.event)
}
