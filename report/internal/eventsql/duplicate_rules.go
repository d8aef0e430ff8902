package eventsql

import (
	"cmp"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/rowid"
	"github.com/xpd-platform/xpd/report/content"
)

// isRow reports whether the event comes from a file or a table.
func (e *sampledEvent) isRow() bool { return e.IsFileRow || e.IsVersion }

// isTrackedTwice reports whether the event comes from xpd.track, and the event other from the HTTP API.
func (e *sampledEvent) isTrackedTwice(other *sampledEvent) bool {
	return e.IsFromSQL && !e.isRow() && !other.IsFromSQL && !other.isRow()
}

func (e *sampledEvent) distanceTo(other *sampledEvent) time.Duration {
	return e.OccurredAt.Sub(other.OccurredAt).Abs()
}

// mayBeReloaded reports whether two rows of different loads may be one row whose local time was read in two time zones.
func (e *sampledEvent) mayBeReloaded(other *sampledEvent) bool {
	isOtherLoad := e.ReceivedAt.Sub(other.ReceivedAt).Abs() > SentTogetherWithin
	return e.IsFileRow && other.IsFileRow && isOtherLoad && rowid.MayDifferByZone(e.OccurredAt, other.OccurredAt)
}

// mayRepeat reports whether a row, or an event from xpd.track, may be the event other, which has the same user and type. The events do not belong to one order.
func (e *sampledEvent) mayRepeat(other *sampledEvent) bool {
	isSameSecond := e.OccurredAt.Unix() == other.OccurredAt.Unix()
	switch {
	case e == other, !e.isRow() && !e.isTrackedTwice(other), e.ItemsTotal != other.ItemsTotal, e.Currency != other.Currency:
		return false
	case e.Item != "" && other.Item != "" && e.Item != other.Item, e.Value != nil && other.Value != nil && *e.Value != *other.Value:
		return false
	case e.OrderID != "" && other.OrderID != "": // Two sources can number one order differently.
		return e.OrderID != other.OrderID && e.ItemsTotal > 0 && !other.isRow() && e.distanceTo(other) <= experiment.ClockSkew
	case e.ItemsTotal < 0 && other.OrderID != "" && !other.isRow(): // A payment provider books a refund later, and often omits the order ID.
		return e.distanceTo(other) < 24*time.Hour
	case other.HasSkippedRow && e.Type != experiment.EventPurchase && !isSameSecond: // The file has another row for that event.
		return false
	case e.IsFileRow && other.IsFileRow: // One file can have equal events of one ID.
		return e.UnitKey != other.UnitKey && isSameSecond || e.mayBeReloaded(other)
	}
	return e.distanceTo(other) <= experiment.ClockSkew
}

// sampledOrder has the events of one order.
type sampledOrder []*sampledEvent

func (o sampledOrder) has(matches func(*sampledEvent) bool) bool {
	return slices.ContainsFunc(o, matches)
}

// hasOtherBuyer reports whether a table or a file has the order under another buyer, and the application has not cancelled it.
func (o sampledOrder) hasOtherBuyer() bool {
	return o.has(func(e *sampledEvent) bool { return e.HasOtherBuyer }) && !o.has(func(e *sampledEvent) bool { return e.ItemsTotal == 0 })
}

// lacksDiscounts reports whether a row repeats a total that has discounts, although no row has any.
func (o sampledOrder) lacksDiscounts() bool {
	isRepeated := func(sent *sampledEvent) bool {
		return sent.Discounts > 0 && o.has(func(e *sampledEvent) bool { return e.isRow() && e.ItemsTotal == sent.ItemsTotal })
	}
	return o.has(isRepeated) && !o.has(func(e *sampledEvent) bool { return e.isRow() && e.Discounts > 0 })
}

// listTotals returns the order's totals, and those of them that are versions.
func (o sampledOrder) listTotals() (totals, versions []experiment.OrderTotal) {
	for _, e := range o {
		t := experiment.OrderTotal{
			ItemsTotal: e.ItemsTotal, Discounts: e.Discounts, OccurredAt: e.OccurredAt, ReceivedAt: e.ReceivedAt,
			CreatedAt: *cmp.Or(e.CreatedAt, new(time.Time)), ValidFrom: *cmp.Or(e.ValidFrom, new(time.Time)), IsImported: e.isRow(),
		}
		if e.ItemsTotal >= 0 {
			totals = append(totals, t)
		}
		if e.ItemsTotal >= 0 && e.IsVersion {
			versions = append(versions, t)
		}
	}
	return totals, versions
}

// hasNetTotal reports whether the effective total is a row that equals another total less the order's refunds.
func (o sampledOrder) hasNetTotal() bool {
	var refunds int64
	for _, e := range o {
		refunds += min(0, e.ItemsTotal)
	}
	totals, _ := o.listTotals()
	if refunds == 0 || len(totals) == 0 {
		return false
	}
	net := experiment.Standing(totals)
	return net.IsImported && net.ItemsTotal > 0 && o.has(func(e *sampledEvent) bool { return e.ItemsTotal+refunds == net.ItemsTotal })
}

// overrulesTable reports whether the effective total is a purchase event with other amounts than the order's last version. An application
// cancels the orders whose rows it has deleted, so a cancellation is no disagreement.
func (o sampledOrder) overrulesTable() bool {
	totals, versions := o.listTotals()
	if len(versions) == 0 {
		return false
	}
	effective, table := experiment.Standing(totals), experiment.Standing(versions)
	return !effective.IsImported && effective.ItemsTotal > 0 && (effective.ItemsTotal != table.ItemsTotal || effective.Discounts != table.Discounts)
}

// repeatsRefund reports whether a file's refund may be another refund of the order. That refund comes from the API and has no row of its own,
// or has the same amount, and a time on the day that the row gives or in another time zone. An equal refund from
// xpd.track and from the HTTP API counts too.
func (o sampledOrder) repeatsRefund() bool {
	refunds := slices.DeleteFunc(slices.Clone(o), func(e *sampledEvent) bool { return e.ItemsTotal >= 0 })
	return refunds.has(func(row *sampledEvent) bool {
		return refunds.has(func(other *sampledEvent) bool {
			isEqual := other != row && other.ItemsTotal == row.ItemsTotal
			if !row.IsFileRow {
				return isEqual && row.isTrackedTwice(other) && row.distanceTo(other) < 24*time.Hour
			} else if !other.IsFileRow {
				return !other.HasSkippedRow || isEqual && row.distanceTo(other) < time.Second
			}
			isOnThatDay := rowid.MayBeDate(row.OccurredAt) && !rowid.MayBeDate(other.OccurredAt) && other.OccurredAt.After(row.OccurredAt) && row.distanceTo(other) < 24*time.Hour
			return isEqual && (isOnThatDay || row.mayBeReloaded(other) || row.UnitKey != other.UnitKey && row.distanceTo(other) < time.Second)
		})
	})
}

// duplicateCounts describes the sampled events of one type.
type duplicateCounts struct {
	content.SuspectedDuplicates

	rows   int64
	likely int64 // the pairs of purchases, and the pairs within one second
	near   int64 // the other pairs
}

// addUser counts the events that one user has of one type.
func (c *duplicateCounts) addUser(events []*sampledEvent) {
	orders := map[string]sampledOrder{}
	for _, e := range events {
		if e.OrderID != "" {
			orders[e.OrderID] = append(orders[e.OrderID], e)
		}
	}
	count := func(n *int64, condition bool) {
		if condition {
			*n++
		}
	}
	hasBothSources := map[string]bool{}
	for id, o := range orders {
		count(&c.OtherBuyer, o.hasOtherBuyer())
		count(&c.Undiscounted, o.lacksDiscounts() && !o.overrulesTable())
		count(&c.Overruled, o.overrulesTable())
		count(&c.Refunded, o.repeatsRefund() || o.hasNetTotal())
		hasBothSources[id] = o.has(func(sent *sampledEvent) bool {
			return !sent.isRow() && sent.ItemsTotal >= 0 && o.has(func(e *sampledEvent) bool { return e.isRow() || e.isTrackedTwice(sent) })
		})
	}
	c.addPairs(events, hasBothSources)
}

// addPairs puts each event into at most one pair. Two orders are no pair if both sources know one of them.
func (c *duplicateCounts) addPairs(events []*sampledEvent, hasBothSources map[string]bool) {
	isPaired := map[*sampledEvent]bool{}
	for _, row := range events {
		if !row.isRow() && !row.IsFromSQL {
			continue
		}
		c.rows++
		others := slices.DeleteFunc(slices.Clone(events), func(e *sampledEvent) bool {
			areSeparateOrders := row.OrderID != "" && e.OrderID != "" && (hasBothSources[row.OrderID] || hasBothSources[e.OrderID])
			return isPaired[row] || isPaired[e] || areSeparateOrders || !row.mayRepeat(e)
		})
		if len(others) == 0 {
			continue
		}
		other := slices.MinFunc(others, func(a, b *sampledEvent) int { return cmp.Compare(row.distanceTo(a), row.distanceTo(b)) })
		if isPaired[row], isPaired[other] = true, true; row.Type == experiment.EventPurchase || row.distanceTo(other) < time.Second && !rowid.MayBeDate(row.OccurredAt) {
			c.likely++
		} else {
			c.near++
		}
	}
}

// countSuspects ignores a few near pairs, because a user can be active at the moment at which a backfill ends and the live events begin.
func (c *duplicateCounts) countSuspects() int64 {
	const oneIn = 10
	if c.near*oneIn < c.rows {
		return c.likely
	}
	return c.likely + c.near
}
