package imports

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/internal/words"
)

// An order is a customer's purchase order. If several files state an order, the last load decides its total and buyer.
// Deduplication by event ID is not enough for that, because the ID of a row is derived from the row's content and unit:
//
//   - A row that returns to an earlier total has the ID of a stored event. xpd stores a copy of the row
//     under a new ID.
//   - A row with a corrected buyer starts a second order, because order IDs are scoped by unit. xpd
//     voids the totals of the earlier buyer, by setting their event type to movedType. Copies stay for reports with an earlier cutoff.

const (
	ambiguousBuyerWarning = "another unit has the same order ID, and reports include both orders unless the units are merged; " +
		"if the buyer was corrected, void the earlier purchase"
	outdatedRowWarning = "the row was skipped, because a trigger, a query or a file with times of change has changed the order after the row's time; " +
		"to correct the order, load the row with --changed-at-column"
	refundedTotalWarning = "the total changed, and the order's earlier refunds are still subtracted; if the new total already includes a refund, void that refund"
	// xpd cannot tell such a row from the restore of an archive by its original files.
	archivedOrderWarning = "the order is archived, so a row that equals an archived row counts as that row, and not as a correction; " +
		"if the order has changed back to an earlier total, load the file again after the restore"
	placingTimeWarning = "the row has the stored total with a later time, but the order keeps its time of placing; " +
		"if the earlier time was wrong, load the file again with the order's time as --changed-at-column, or as a feed's changed_at"
	earlierRowWarning = "the row is older than the order's stored total, so the stored total still applies, and the order counts from its earliest row; " +
		"if the row is a correction, load the file again with the order's time as --changed-at-column, or as a feed's changed_at"
	stoppedRunWarning = "the correction applies from now, so stopped experiments keep the earlier total and buyer; " +
		"if the earlier load was wrong, load the file again with the order's time as --changed-at-column, or as a feed's changed_at"
)

// orderTotal is a purchase that states the total of an order.
type orderTotal struct {
	experiment.OrderTotal

	id        experiment.EventID
	unit      experiment.UnitKey
	eventType string // the event's type, which is in parentheses if the event is voided
	currency  string
}

func newOrderTotal(e *experiment.Event, received time.Time) orderTotal {
	t := orderTotal{id: e.ID, eventType: e.Type, currency: e.Currency}
	t.ItemsTotal, t.OccurredAt, t.ReceivedAt = *e.ItemsTotal, e.OccurredAt.Truncate(time.Microsecond), received
	t.IsImported = ordertable.LooksDerived(e.ID)
	if e.Discounts != nil {
		t.Discounts = *e.Discounts
	}
	return t
}

// hasSameAmount reports whether both totals have the same items total, discounts and currency.
func (t orderTotal) hasSameAmount(other orderTotal) bool {
	return t.ItemsTotal == other.ItemsTotal && t.Discounts == other.Discounts && t.currency == other.currency
}

// findEffectiveTotal returns the total that reports use for the order. totals must not be empty.
func findEffectiveTotal(totals []orderTotal) orderTotal {
	plain := make([]experiment.OrderTotal, len(totals))
	for i, t := range totals {
		plain[i] = t.OrderTotal
	}
	return totals[slices.Index(plain, experiment.Standing(plain))]
}

// fileOrder is one unit's order in a batch.
type fileOrder struct {
	tables.OrderKey

	key           experiment.UnitKey
	rows          []*experiment.Event // by time, and then in the order of the file
	stored        []orderTotal        // this unit's stored totals; may omit a single row that is stored unchanged
	others        []orderTotal        // the totals that files have loaded for other units under the same order ID
	lastRowStored bool                // the last row's ID is stored; set only for a reload or if others is not empty
	moves         bool                // the order moves to this unit from the unit in others
}

func (o *fileOrder) lastRow() *experiment.Event { return o.rows[len(o.rows)-1] }

// findStoredType returns the type under which the last row is stored for this unit, or "".
func (o *fileOrder) findStoredType() string {
	if i := slices.IndexFunc(o.stored, func(t orderTotal) bool { return t.id == o.lastRow().ID }); i >= 0 {
		return o.stored[i].eventType
	}
	return ""
}

// groupOrders returns the orders of a batch, and the order IDs that appear with several units.
func groupOrders(events []experiment.Event) (orders []*fileOrder, duplicateIDs []string) {
	byKey, units := map[tables.OrderKey]*fileOrder{}, map[string]int{}
	for i := range events {
		e := &events[i]
		if !tables.IsOrderTotal(e) {
			continue
		}
		key := tables.OrderKey{Unit: e.Unit, Order: e.Order}
		if byKey[key] == nil {
			byKey[key] = &fileOrder{OrderKey: key, key: e.Unit.Key()}
			orders = append(orders, byKey[key])
			if units[e.Order]++; units[e.Order] == 2 {
				duplicateIDs = append(duplicateIDs, e.Order)
			}
		}
		byKey[key].rows = append(byKey[key].rows, e)
	}
	for _, o := range orders {
		slices.SortStableFunc(o.rows, func(a, b *experiment.Event) int { return a.OccurredAt.Compare(b.OccurredAt) })
	}
	return orders, duplicateIDs
}

// matchesOtherUnit reports whether exactly one other unit has the order, with the time and amount of a row, or with the
// time of a total that an earlier load moved away from this unit. An equal order ID alone is no proof, because two
// sources can use the same numbers.
func (o *fileOrder) matchesOtherUnit() bool {
	if slices.ContainsFunc(o.others, func(t orderTotal) bool { return t.unit != o.others[0].unit }) {
		return false
	}
	movedThere := slices.ContainsFunc(o.stored, func(own orderTotal) bool {
		return own.eventType == movedType && slices.ContainsFunc(o.others, func(t orderTotal) bool { return t.OccurredAt.Equal(own.OccurredAt) })
	})
	return movedThere || slices.ContainsFunc(o.rows, func(e *experiment.Event) bool {
		row := newOrderTotal(e, time.Time{})
		return slices.ContainsFunc(o.others, func(t orderTotal) bool { return t.OccurredAt.Equal(row.OccurredAt) && t.hasSameAmount(row) })
	})
}

// canTakeOrder reports whether the order may move to this unit, which requires that reports will use the last row.
// Reports ignore a row if an operator voided it or if its unit was erased, and the order must then stay with the other unit.
func (o *fileOrder) canTakeOrder(file EventFile) bool {
	storedType := o.findStoredType()
	return !o.lastRowStored || !file.Reload && (storedType == experiment.EventPurchase || storedType == movedType)
}

// findLaterVersion returns the order's last version, if a table has changed the order after the time of the rows. A file that moves an order
// also dates its totals, but from the load and without a stamp.
func (o *fileOrder) findLaterVersion() (last orderTotal, found bool) {
	row := newOrderTotal(o.lastRow(), time.Time{})
	totals := o.stored
	if slices.ContainsFunc(o.others, func(t orderTotal) bool { return isSameTime(t.OccurredAt, row.OccurredAt) }) {
		totals = slices.Concat(totals, o.others)
	}
	versions := slices.DeleteFunc(slices.Clone(totals), func(t orderTotal) bool { return t.ValidFrom.IsZero() || t.eventType != experiment.EventPurchase })
	if len(versions) == 0 || row.ItemsTotal == 0 {
		return last, false
	}
	last = findEffectiveTotal(versions)
	isFromTable := !last.CreatedAt.IsZero() || last.ReceivedAt.Sub(last.ValidFrom) > sameBatchWithin
	changedAt := last.ValidFrom
	if last.unit != o.key || !last.hasSameAmount(row) { // A first version applies from the placing, but describes the order as of its stamp or its load.
		changedAt = latestOf(changedAt, sequenceTime(storedTotal{orderTotal: last}))
	}
	return last, isFromTable && changedAt.Sub(row.OccurredAt) >= time.Second
}

// listTotals returns the order's totals that are not voided, before and after the rows of the batch are stored.
func (o *fileOrder) listTotals(now time.Time) (before, after []orderTotal) {
	seen := map[experiment.EventID]bool{}
	for _, t := range o.stored {
		if seen[t.id] = true; t.eventType == experiment.EventPurchase || o.moves && t.eventType == movedType {
			before = append(before, t)
		}
	}
	after = slices.Clone(before)
	for i, e := range o.rows {
		if !seen[e.ID] {
			seen[e.ID] = true
			after = append(after, newOrderTotal(e, now.Add(time.Duration(i)*time.Microsecond)))
		}
	}
	return before, after
}

// orderCorrection is the effect of a batch on the total of one order.
type orderCorrection struct {
	restated  *eventRow // a copy of the last row under a new ID, if the row would not become the effective total without the copy
	changed   bool      // the order had another total before the batch
	cancelled bool      // a stored cancellation of the order, from a file, overrules the last row
}

// correctTotal makes the last row the effective total if it loses only because it arrived earlier. It never overrules a
// total with a later timestamp, or a total that was sent through the API.
func (o *fileOrder) correctTotal(file EventFile, now time.Time) (c orderCorrection) {
	before, after := o.listTotals(now)
	if len(after) == 0 {
		return c
	}
	effective, row := findEffectiveTotal(after), newOrderTotal(o.lastRow(), now)
	isUnvoided := slices.ContainsFunc(after, func(t orderTotal) bool { return t.id == row.id })
	// A reloaded row that is already stored is outdated, and must not overrule a later load.
	mayCorrect := isUnvoided && file.IDs == experiment.IDsFromContent && (!file.Reload || !o.lastRowStored)
	if mayCorrect && !effective.hasSameAmount(row) && effective.IsImported && !row.OccurredAt.Before(effective.OccurredAt) {
		newest := slices.MaxFunc(after, func(a, b orderTotal) int { return a.ReceivedAt.Compare(b.ReceivedAt) })
		if !row.ReceivedAt.After(newest.ReceivedAt) {
			row.ReceivedAt = newest.ReceivedAt.Add(time.Microsecond)
		}
		if c.cancelled = !findEffectiveTotal(append(after, row)).hasSameAmount(row); !c.cancelled {
			event := *o.lastRow()
			event.ID = experiment.EventID(uuid.NewSHA1(uuid.UUID(effective.id), row.id[:]))
			c.restated, effective = &eventRow{id: event.ID, unit: o.key, event: &event, delay: row.ReceivedAt.Sub(now)}, row
		}
	}
	c.changed = len(before) > 0 && !findEffectiveTotal(before).hasSameAmount(effective)
	return c
}

// orderCorrections is the work that remains after correctOrders.
type orderCorrections struct {
	copies []eventRow   // to store with the batch
	moved  []*fileOrder // for dateMovedOrders

	outdated map[experiment.EventID]bool // the rows that are not to be stored
}

// skipOutdated marks the rows of the orders that a table has changed since. It returns the other orders, and the IDs of the skipped orders
// whose rows differ from the table.
func (c *orderCorrections) skipOutdated(orders []*fileOrder) (current []*fileOrder, differing []string) {
	c.outdated = map[experiment.EventID]bool{}
	for _, o := range orders {
		version, found := o.findLaterVersion()
		if !found {
			current = append(current, o)
			continue
		}
		for _, e := range o.rows {
			c.outdated[e.ID] = true
		}
		if version.unit != o.key || !version.hasSameAmount(newOrderTotal(o.lastRow(), time.Time{})) {
			differing = append(differing, o.Order)
		}
	}
	return current, differing
}

// repeatsStoredTime reports whether the last row has the timestamp of a stored total, so that the row does not say when the order changed.
func (o *fileOrder) repeatsStoredTime() bool {
	at := o.lastRow().OccurredAt.Truncate(time.Microsecond)
	return slices.ContainsFunc(o.stored, func(t orderTotal) bool { return t.OccurredAt.Equal(at) })
}

// changesOnlyTime reports whether the order's only row is new, and differs from the order's only stored total just by a later time.
func (o *fileOrder) changesOnlyTime() bool {
	if len(o.rows) != 1 || len(o.stored) != 1 || !o.stored[0].IsImported || !o.stored[0].ValidFrom.IsZero() {
		return false
	}
	row := newOrderTotal(o.lastRow(), time.Time{})
	return row.id != o.stored[0].id && row.hasSameAmount(o.stored[0]) && row.OccurredAt.Sub(o.stored[0].OccurredAt) > experiment.ClockSkew
}

// precedesStoredTotal reports whether the last row is new, and is too old to correct a stored total. xpd cannot tell such a correction from
// the original purchase, which a backfill can load after its correction.
func (o *fileOrder) precedesStoredTotal() bool {
	return o.findStoredType() == "" && slices.ContainsFunc(o.stored, func(t orderTotal) bool {
		return t.eventType == experiment.EventPurchase && t.OccurredAt.Sub(o.lastRow().OccurredAt) > experiment.ClockSkew
	})
}

// correctOrders moves orders to their corrected buyers. The result has the numbers of corrected orders and any warnings.
func correctOrders(
	ctx context.Context, tx pgx.Tx, events []experiment.Event, file EventFile, now time.Time,
) (rest orderCorrections, result experiment.ImportResult, err error) {
	orders, duplicateIDs := groupOrders(events)
	if len(orders) == 0 {
		return rest, result, nil
	}
	// If the batch itself has an order ID under two units, the ID does not identify an order in this source.
	if err := readStoredOrders(ctx, tx, orders, len(duplicateIDs) == 0, file.Reload); err != nil {
		return rest, result, err
	}
	var moved, changed, undated []*fileOrder
	var ambiguous, unrestorable, cancelled, retimed, earlier []string
	orders, outdated := rest.skipOutdated(orders)
	for _, o := range orders {
		switch {
		case len(o.others) == 0, !o.canTakeOrder(file):
		case o.matchesOtherUnit():
			o.moves, moved = true, append(moved, o)
		case o.findStoredType() == movedType:
			unrestorable = append(unrestorable, o.Order)
		default:
			ambiguous = append(ambiguous, o.Order)
		}
		c := o.correctTotal(file, now)
		if c.restated != nil {
			rest.copies = append(rest.copies, *c.restated)
		}
		if c.changed {
			changed = append(changed, o)
		}
		if o.moves || c.changed && o.repeatsStoredTime() {
			undated = append(undated, o)
		}
		switch {
		case c.cancelled:
			cancelled = append(cancelled, o.Order)
		case o.changesOnlyTime():
			retimed = append(retimed, o.Order)
		case !c.changed && o.precedesStoredTotal():
			earlier = append(earlier, o.Order)
		}
	}
	refunded, err := findRefundedOrders(ctx, tx, changed)
	if err != nil {
		return rest, result, fmt.Errorf("read the refunds of corrected orders: %w", err)
	}
	stopped, err := findOrdersOfStoppedRuns(ctx, tx, undated)
	if err != nil {
		return rest, result, err
	}
	archived, err := findArchivedOrders(ctx, tx, orders)
	if err != nil {
		return rest, result, err
	}
	leftBehind, err := moveOrders(ctx, tx, moved, now)
	rest.moved = moved
	result.Corrected, result.Moved, result.Remarks = len(changed), len(moved), slices.Concat(
		describeOrders(refunded, refundedTotalWarning), describeOrders(stopped, stoppedRunWarning), describeOrders(outdated, outdatedRowWarning),
		describeOrders(unrestorable, "reports ignore the row, because an earlier load moved the order to another buyer, and xpd cannot identify that buyer; "+
			"to restore the order, void the other buyer's purchase and give the row a later timestamp"),
		describeOrders(duplicateIDs, "the file has the order ID under several units, so each unit has its own order, and xpd corrected no buyers in this batch"),
		describeOrders(ambiguous, ambiguousBuyerWarning), describeOrders(archived, archivedOrderWarning), describeOrders(retimed, placingTimeWarning),
		describeOrders(earlier, earlierRowWarning),
		describeOrders(cancelled, "a cancellation with the same timestamp still applies; to undo the cancellation, give the row a later timestamp"),
		describeOrders(leftBehind, "the earlier buyer keeps refunds or purchases that were sent through the API; send the refunds again with the new buyer"),
	)
	return rest, result, err
}

// describeRepeatedRefunds returns a warning about the batch's refunds that may be subtracted twice. The amounts cannot show whether
// a larger refund includes a stored refund, so the user must decide.
func (b eventBatch) describeRepeatedRefunds(ctx context.Context, tx pgx.Tx) ([]string, error) {
	var refunds []experiment.Event
	for _, r := range b.rows {
		isOwnRefund := r.event.Order == "" && r.event.ItemsTotal != nil && *r.event.ItemsTotal < 0
		if b.file.IDs != experiment.IDsFromSender && (isOwnRefund || isOrderRefund(r.event)) {
			refunds = append(refunds, *r.event)
		}
	}
	repeated, err := findRepeatedRefunds(ctx, tx, refunds, b.file.IDs)
	if err != nil {
		return nil, fmt.Errorf("cannot compare refunds with the stored refunds: %w", err)
	}
	const text = "another refund with the same timestamp or amount is stored, and both refunds are subtracted; " +
		"if the new refund includes or corrects the earlier refund, void the earlier refund"
	if len(repeated) > 0 && repeated[0] == "" {
		return append(describeOrders(repeated[1:], text), "a refund that counts without an order: "+text), nil
	}
	return describeOrders(repeated, text), nil
}

// describeOrders returns one warning about some orders, or no warning if there are no orders.
func describeOrders(orders []string, text string) []string {
	switch len(orders) {
	case 0:
		return nil
	case 1:
		return []string{fmt.Sprintf("order %q: %s", orders[0], text)}
	}
	return []string{fmt.Sprintf("order %q and %s more: %s", orders[0], words.Count(len(orders)-1), text)}
}
