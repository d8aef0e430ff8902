package customers

import (
	"cmp"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/experiment"
)

// summarizeOrders groups purchases into orders as reports do, newest first. A purchase without an order ID is its own
// order. The history h has the further times of each event.
func summarizeOrders(events []client.Event, h client.History) []order {
	var orders []*orderEvents
	findOrder := func(e client.Event, matches func(*orderEvents) bool) *orderEvents {
		i := slices.IndexFunc(orders, func(p *orderEvents) bool { return e.OrderID != "" && p.id == e.OrderID && matches(p) })
		if i < 0 {
			i, orders = len(orders), append(orders, &orderEvents{id: e.OrderID, currency: e.Currency})
		}
		return orders[i]
	}
	events = slices.DeleteFunc(events, func(e client.Event) bool { return e.Type != experiment.EventPurchase || e.ItemsTotal == nil })
	currencies := map[experiment.OrderTotal]string{}
	for _, e := range events {
		if t := newOrderTotal(e, h); t.ItemsTotal >= 0 {
			p := findOrder(e, func(*orderEvents) bool { return true })
			p.totals, currencies[t] = append(p.totals, t), e.Currency
			p.currency = currencies[experiment.Standing(p.totals)]
		}
	}
	for _, e := range events {
		if t := newOrderTotal(e, h); t.ItemsTotal < 0 { // A refund in another currency gets a row of its own.
			p := findOrder(e, func(p *orderEvents) bool { return p.currency == e.Currency })
			p.refunds = append(p.refunds, t)
		}
	}
	out := make([]order, len(orders))
	for i, p := range orders {
		out[i] = p.summarize()
	}
	slices.SortStableFunc(out, func(a, b order) int { return b.At.Compare(a.At) })
	return out
}

func newOrderTotal(e client.Event, h client.History) experiment.OrderTotal {
	return experiment.OrderTotal{
		ItemsTotal: *e.ItemsTotal, Discounts: *cmp.Or(e.Discounts, new(int64)), OccurredAt: e.OccurredAt,
		ReceivedAt: h.Received[e.ID], CreatedAt: e.CreatedAt, ValidFrom: h.ValidFrom[e.ID], IsImported: slices.Contains(h.Imported, e.ID),
	}
}

// orderEvents holds the totals and refunds of one order.
type orderEvents struct {
	id, currency    string
	totals, refunds []experiment.OrderTotal
}

func (p orderEvents) summarize() order {
	o := order{ID: p.id}
	var sum experiment.OrderTotal
	if len(p.totals) > 0 {
		sum, o.At = experiment.Standing(p.totals), experiment.Placed(p.totals) // the total in force, and the time of the order
	} else {
		o.At = experiment.Placed(p.refunds)
	}
	if len(p.totals) > 0 && sum.ItemsTotal == 0 {
		p.refunds = nil // refunds do not apply to a canceled order
	}
	for _, r := range p.refunds {
		sum.ItemsTotal, sum.Discounts = sum.ItemsTotal+r.ItemsTotal, sum.Discounts+r.Discounts
	}
	refunded := len(p.refunds) > 0
	isRefundedInFull := refunded && sum.ItemsTotal <= max(0, sum.Discounts)
	if isRefundedInFull && len(p.totals) > 0 {
		sum = experiment.OrderTotal{}
	}
	o.Total, o.Discounts = display.FormatMoney(float64(sum.ItemsTotal-sum.Discounts), p.currency), display.FormatMoney(float64(sum.Discounts), p.currency)
	switch {
	case isRefundedInFull:
		o.State = "refunded"
	case sum.ItemsTotal == 0:
		o.State = "cancelled"
	case refunded:
		o.State = "partly refunded"
	}
	return o
}
