package orderdiff

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed/wire"
)

// timeTolerance allows for an application that sends a purchase with its own clock's time, or without the fraction of a second.
const timeTolerance = time.Second

// order has everything that the table and xpd have under one order ID.
type order struct {
	rows   []tableRow
	events []storedEvent
}

// holding is an order as the reports of one identity count it.
type holding struct {
	wire.FeedOrder

	person    string
	isCounted bool // the order is neither cancelled nor refunded in full
}

// listHoldings applies the reports' rule to the events of each identity. The counted holdings come first.
func (o order) listHoldings() []holding {
	byPerson := map[string][]storedEvent{}
	for _, e := range o.events {
		if !e.IsVoided {
			byPerson[e.Person] = append(byPerson[e.Person], e)
		}
	}
	var counted, others []holding
	for _, person := range slices.Sorted(maps.Keys(byPerson)) {
		if h, hasTotal := resolveEvents(byPerson[person]); h.isCounted {
			counted = append(counted, h)
		} else if hasTotal {
			others = append(others, h)
		}
	}
	return append(counted, others...)
}

func resolveEvents(events []storedEvent) (h holding, hasTotal bool) {
	trusted := experiment.SenderUnsignedPage
	for _, e := range events {
		if e.ItemsTotal >= 0 {
			trusted = min(trusted, e.Sender)
		}
	}
	events = slices.DeleteFunc(events, func(e storedEvent) bool { return e.Sender > trusted })
	var totals []experiment.OrderTotal
	for _, e := range events {
		if e.ItemsTotal >= 0 {
			totals = append(totals, e.OrderTotal)
		}
	}
	if len(totals) == 0 {
		return h, false
	}
	standing := experiment.Standing(totals)
	total := events[slices.IndexFunc(events, func(e storedEvent) bool { return e.OrderTotal == standing })]
	rest, discounts := total.ItemsTotal, total.Discounts
	for _, e := range events {
		if e.ItemsTotal < 0 && e.Currency == total.Currency {
			rest, discounts = rest+e.ItemsTotal, discounts+e.Discounts
		}
	}
	isRefunded := rest < total.ItemsTotal && rest <= max(0, discounts)
	return holding{
		FeedOrder: wire.FeedOrder{UnitID: total.UnitID, PlacedAt: experiment.Placed(totals).UTC(), ItemsTotal: total.ItemsTotal, Discounts: total.Discounts, Currency: total.Currency},
		person:    total.Person, isCounted: total.ItemsTotal > 0 && !isRefunded,
	}, true
}

// compare returns the order's difference, which has no kinds if reports agree with the table.
func (o order) compare() (d wire.FeedDifference) {
	holdings := o.listHoldings()
	if len(o.rows) == 0 {
		// An anonymous order has neither its ID nor its unit type, so it may belong to any table.
		if i := slices.IndexFunc(holdings, func(h holding) bool { return h.isCounted && h.person != "" }); i >= 0 {
			named := slices.IndexFunc(o.events, func(e storedEvent) bool { return e.Person != "" })
			d = wire.FeedDifference{OrderID: o.events[named].OrderID, Kinds: []string{"extra"}, Stored: &holdings[i].FeedOrder}
		}
		return d
	}
	row := o.rows[0]
	d = wire.FeedDifference{OrderID: row.OrderID, Source: &row.FeedOrder}
	switch {
	case len(holdings) > 1 && holdings[1].isCounted || o.hasSeveralRows():
		d.Kinds = []string{"duplicate"}
	case len(holdings) > 0:
		d.Kinds = listKinds(row, holdings[0])
	case row.ItemsTotal > 0:
		d.Kinds = []string{"missing"}
	}
	if len(holdings) > 0 { // Of two holdings, the other buyer's is the news.
		d.Stored = &holdings[max(0, slices.IndexFunc(holdings, func(h holding) bool { return h.isCounted && h.person != row.Person }))].FeedOrder
	}
	if row.IsErased || d.Stored != nil && d.Stored.UnitID == "" {
		d.Source.UnitID = ""
	}
	return d
}

func (o order) hasSeveralRows() bool {
	return slices.ContainsFunc(o.rows, func(r tableRow) bool { return r.FeedOrder != o.rows[0].FeedOrder })
}

func listKinds(row tableRow, h holding) (kinds []string) {
	if row.ItemsTotal == 0 && !h.isCounted {
		return nil
	} else if row.ItemsTotal == 0 || h.ItemsTotal == 0 {
		return []string{"cancellation"}
	}
	if row.ItemsTotal != h.ItemsTotal || row.Discounts != h.Discounts {
		kinds = append(kinds, "total")
	}
	if row.Currency != h.Currency {
		kinds = append(kinds, "currency")
	}
	if row.Person != h.person && h.person != "" && !row.IsErased { // An anonymous order stays anonymous, and an erased user gets no order.
		kinds = append(kinds, "buyer")
	}
	if row.PlacedAt.Sub(h.PlacedAt).Abs() >= timeTolerance {
		kinds = append(kinds, "time")
	}
	return kinds
}

// explain returns the reason why the order's difference is expected or uncertain, or "".
func (o order) explain(d wire.FeedDifference, began time.Time) string {
	var row tableRow
	if len(o.rows) > 0 {
		row = o.rows[0]
	}
	var isChanging, isVoided, hasVersion bool
	for _, e := range o.events {
		isChanging = cmp.Or(isChanging, e.ReceivedAt.After(began))
		isVoided = cmp.Or(isVoided, e.IsVoided)
		hasVersion = cmp.Or(hasVersion, e.ItemsTotal >= 0 && !e.ValidFrom.IsZero())
	}
	switch isMissing := d.Stored == nil; {
	case isChanging:
		return "changing"
	case o.hasSeveralRows():
		return "shared_id"
	case isVoided && len(o.rows) > 0:
		return "voided"
	case row.IsArchived && !hasVersion: // A version describes the whole order, so the removed events do not matter.
		return "archived"
	case row.IsErased && isMissing:
		return "erased"
	case row.IsBeforeStart && isMissing:
		return "before_start"
	}
	return ""
}
