package modelcheck

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/shopmodel"
)

// purchaseSender sends the history of one row as plain purchase events. Such events cannot express a draft, a new time of placing
// or the removal of a property. A new buyer is a cancellation and a new order, unless a file can move the order.
type purchaseSender struct {
	*sender

	row       shopmodel.Order
	orders    []*shopmodel.Order
	current   *shopmodel.Order // nil until the row is paid
	timestamp time.Time        // of the current order's last total
}

func (s *sender) sendAsPurchases(row shopmodel.Order) (orders []shopmodel.Order) {
	p := &purchaseSender{sender: s, row: row}
	versions, refunds := row.Versions, row.Refunds
	if p.isFile() { // An export has each order once.
		versions = lastOfEachRound(versions)
	}
	for _, v := range versions {
		for ; len(refunds) > 0 && refunds[0].At.Before(v.At); refunds = refunds[1:] {
			p.sendRefund(refunds[0])
		}
		p.sendVersion(v)
	}
	for _, r := range refunds {
		p.sendRefund(r)
	}
	for _, o := range p.orders {
		// An erasure cuts the link to a plain order, so later totals and refunds do not reach the order.
		erasedAt := s.erasureOf(o.Versions[0].Buyer)
		o.Versions = slices.DeleteFunc(o.Versions, func(v shopmodel.Version) bool { return v.At.After(erasedAt) })
		o.Refunds = slices.DeleteFunc(o.Refunds, func(r shopmodel.Refund) bool { return r.At.After(erasedAt) })
		orders = append(orders, *o)
	}
	return orders
}

func (p *purchaseSender) isFile() bool { return p.path.events.isFile() }

func (p *purchaseSender) last() shopmodel.Version {
	return p.current.Versions[len(p.current.Versions)-1]
}

func (p *purchaseSender) sendVersion(v shopmodel.Version) {
	switch {
	case v.Status != shopmodel.Paid:
		p.cancel(v.At)
	case p.current == nil:
		p.place(v, p.row.ID)
	case v.Buyer != p.last().Buyer && p.canMove(v):
		p.move(v)
	case v.Buyer != p.last().Buyer:
		p.cancel(v.At)
		// The ID can stay, because it identifies an order only together with the user. In a file, it would ask for a move.
		if len(p.orders) == 1 && !p.isFile() && accountOf(v.Buyer) != accountOf(p.last().Buyer) {
			p.place(v, p.row.ID)
		} else {
			p.place(v, fmt.Sprint(p.row.ID, "-", len(p.orders)))
		}
	case v.Amounts != p.last().Amounts || p.last().Status != shopmodel.Paid:
		p.correct(v)
	}
}

// place sends an order's first total, which dates from the placing.
func (p *purchaseSender) place(v shopmodel.Version, id string) {
	v.ChangedAt = v.PlacedAt
	p.current, p.timestamp = &shopmodel.Order{ID: id, Versions: []shopmodel.Version{v}}, v.PlacedAt
	p.orders = append(p.orders, p.current)
	p.sendEvent(purchaseOf(v), v.At)
}

func (p *purchaseSender) cancel(at time.Time) {
	if p.current != nil && p.last().Status == shopmodel.Paid {
		v := p.last()
		v.At, v.Status, v.Total, v.Discounts = at, shopmodel.Cancelled, 0, 0
		p.correct(v)
	}
}

// correct sends a later total, with its own timestamp or with that of the previous total. A total must have its own timestamp to
// win against a cancellation.
func (p *purchaseSender) correct(v shopmodel.Version) {
	first, event := p.current.Versions[0], purchaseOf(v)
	switch {
	case p.last().Status != shopmodel.Paid || p.oneIn(2) || p.repeatsArchivedRow(v):
		p.timestamp, v.ChangedAt = v.At, v.At
	case p.hasStamps():
		v.ChangedAt = v.At
	case roundOf(v.At) == roundOf(first.At): // The total arrives together with the first total.
		v.ChangedAt = p.timestamp
	default:
		v.ChangedAt = endOfRound(roundOf(v.At))
	}
	event.At, v.PlacedAt, v.Properties = p.timestamp, first.PlacedAt, maps.Clone(v.Properties)
	v.Corrected = shopmodel.Properties{}
	maps.Copy(v.Corrected, p.last().Corrected)
	maps.Copy(v.Corrected, v.Properties)
	maps.Copy(v.Properties, p.last().Properties)
	p.current.Versions = append(p.current.Versions, v)
	p.sendEvent(event, v.At)
}

// repeatsArchivedRow reports whether a file would return to an earlier total that may be archived. xpd takes such a row for the archived row
// itself, and warns about it.
func (p *purchaseSender) repeatsArchivedRow(v shopmodel.Version) bool {
	return p.isFile() && isArchivedIn(roundOf(v.At)) && slices.ContainsFunc(p.current.Versions, func(earlier shopmodel.Version) bool { return earlier.Amounts == v.Amounts })
}

// canMove reports whether a file can name another user for the order, with the same timestamp and total.
func (p *purchaseSender) canMove(v shopmodel.Version) bool {
	last := p.last()
	isSameRow := last.Status == shopmodel.Paid && last.Amounts == v.Amounts && p.timestamp.Equal(last.PlacedAt)
	// After the new buyer's erasure, refunds would still find the moved order, but totals would not. The model has no such order.
	isLinked := v.At.Before(p.erasureOf(last.Buyer)) && p.erasureOf(v.Buyer).Equal(endOfTime)
	isNewUser := !slices.ContainsFunc(p.orders, func(o *shopmodel.Order) bool { return accountOf(o.Versions[0].Buyer) == accountOf(v.Buyer) })
	// xpd moves no orders of a file that has one order ID under two buyers.
	hasRefundInFile := slices.ContainsFunc(p.row.Refunds, func(r shopmodel.Refund) bool { return roundOf(r.At) == roundOf(v.At) })
	return p.isFile() && isSameRow && isLinked && isNewUser && !hasRefundInFile
}

// move gives the order to the new buyer from the time of the load. The refunds stay with the earlier buyer.
func (p *purchaseSender) move(v shopmodel.Version) {
	moved := p.last()
	moved.At, moved.ChangedAt = v.At, endOfRound(roundOf(v.At))
	left := moved
	left.Status, moved.Buyer, moved.Corrected = shopmodel.Cancelled, v.Buyer, nil
	p.current.Versions = append(p.current.Versions, left)
	p.place(moved, p.current.ID)
	p.current.Versions[0].ChangedAt = moved.ChangedAt
}

// sendRefund sends a refund with its own timestamp or, if a creation stamp dates the refund, sometimes with that of the last total.
func (p *purchaseSender) sendRefund(r shopmodel.Refund) {
	if p.current == nil {
		return
	}
	p.current.Refunds = append(p.current.Refunds, r)
	event := shopmodel.Event{At: r.At, User: p.last().Buyer, Type: shopmodel.Purchase, Value: r.Value, Amounts: r.Amounts}
	if p.hasStamps() && p.oneIn(2) {
		event.At = p.timestamp
	}
	p.sendEvent(event, r.At)
}

func (p *purchaseSender) hasStamps() bool {
	return p.path.events == viaQueue || p.path.events == viaTrack
}

func (p *purchaseSender) sendEvent(e shopmodel.Event, sentAt time.Time) {
	p.send(message{Event: e, orderID: p.current.ID, sentAt: sentAt, via: p.path.events})
}
