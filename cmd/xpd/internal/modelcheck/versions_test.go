package modelcheck

import (
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/shopmodel"
)

// This file has the paths on which xpd gets the versions of an order's row.

const shippingCost = 490

// sendByTrigger expresses every change. An insert dates from the placing, and every other write from its statement.
func (s *sender) sendByTrigger(o shopmodel.Order) []shopmodel.Order {
	s.writeRows(o, viaTrigger)
	o = s.sendLateCopy(o)
	s.cancelForEarlierBuyers(o)
	seen, previous := shopmodel.Order{ID: o.ID}, o.Versions[0]
	for i, v := range o.Versions {
		if i == 0 {
			v.ChangedAt = v.PlacedAt
		}
		if i == 0 && v.Status == shopmodel.Paid {
			v.DatedAt, v.ArrivedAt = v.At, endOfRound(roundOf(v.At))
		}
		// While a row has no total, the trigger reports only a new buyer.
		if previous.Status == shopmodel.Paid || v.Status == shopmodel.Paid || v.Buyer != previous.Buyer {
			seen.Versions = append(seen.Versions, v)
		}
		previous = v
	}
	return s.sendRefunds(seen, o.Refunds)
}

// sendLateCopy sometimes sends the order's first total over HTTP too, days late and with the application's clock. The copy changes nothing,
// even if its total includes shipping. However, a copy from an SDK can have a property that the table lacks. sendLateCopy returns the order
// with that property.
func (s *sender) sendLateCopy(o shopmodel.Order) shopmodel.Order {
	first := o.Versions[0]
	isTooEarly := len(o.Versions) > 1 && o.Versions[1].At.Sub(first.PlacedAt) < 2*time.Second
	if first.Status != shopmodel.Paid || isTooEarly || !s.oneIn(3) {
		return o
	}
	purchase := purchaseOf(first)
	purchase.At, purchase.Properties, purchase.User = purchase.At.Add(time.Millisecond), nil, s.chooseMergedID(first.Buyer, o)
	m := message{Event: purchase, orderID: o.ID, sentAt: first.At, via: viaHTTP, round: min(roundOf(first.At)+s.IntN(3), lastRound)}
	hasDevice := slices.ContainsFunc(o.Versions, func(v shopmodel.Version) bool { return v.Properties["device"] != nil })
	if !hasDevice && first.At.Equal(first.PlacedAt) && s.erasureOf(first.Buyer).Equal(endOfTime) {
		m.At, m.sentAt, m.via, m.Properties = first.At, first.At.Add(time.Microsecond), viaQueue, map[string]any{"device": "mobile"}
		m.Total += shippingCost
		o.Versions = slices.Clone(o.Versions)
		for i, v := range o.Versions {
			o.Versions[i].Properties = maps.Clone(m.Properties)
			maps.Copy(o.Versions[i].Properties, v.Properties)
		}
	}
	s.send(m)
	return o
}

// cancelForEarlierBuyers sometimes follows a new buyer with the cancellation that an application without a trigger has to send. The
// cancellation changes nothing. It never follows an erasure, because xpd cannot tell a cancellation of an anonymous order from a free order.
func (s *sender) cancelForEarlierBuyers(o shopmodel.Order) {
	for i, v := range o.Versions[1:] {
		earlier := o.Versions[i]
		if earlier.Status != shopmodel.Paid || v.Buyer == earlier.Buyer || s.erasureOf(earlier.Buyer).Before(endOfTime) || !s.oneIn(2) {
			continue
		}
		cancellation := shopmodel.Event{At: v.At.Add(time.Microsecond), User: s.chooseMergedID(earlier.Buyer, o), Type: shopmodel.Purchase}
		cancellation.Currency = earlier.Currency
		followsErasure := slices.ContainsFunc(o.Versions[:i], func(e shopmodel.Version) bool { return s.erasureOf(e.Buyer).Before(v.At) })
		if followsErasure {
			continue
		}
		s.send(message{Event: cancellation, orderID: o.ID, sentAt: cancellation.At, via: pick(s.random, viaTrack, viaHTTP, viaQueue)})
	}
}

// chooseMergedID often returns another ID of an order's buyer, if xpd has merged the IDs before the order. An order from before an exposure
// keeps its ID, because a unit's history has only the events of the exposed ID.
func (s *sender) chooseMergedID(buyer string, o shopmodel.Order) string {
	begin := endOfTime
	for _, v := range o.Versions {
		begin = slices.MinFunc([]time.Time{begin, v.At, v.PlacedAt}, time.Time.Compare)
	}
	ids := []string{buyer}
	for _, in := range s.original.SignIns {
		if (buyer == in.Account || buyer == in.Anonymous) && roundOf(in.At) < roundOf(begin) {
			ids = append(ids, in.Account, in.Anonymous)
		}
	}
	isHistory := slices.ContainsFunc(s.original.Exposures, func(e shopmodel.Exposure) bool { return accountOf(e.User) == accountOf(buyer) && e.At.After(begin) })
	if len(ids) == 1 || isHistory {
		return buyer
	}
	return pick(s.random, ids...)
}

// sendByTimeCursor dates later versions from the column updated_at.
func (s *sender) sendByTimeCursor(o shopmodel.Order) []shopmodel.Order {
	s.writeRows(o, viaTimeCursor)
	return s.sendRefunds(seenByFeed(o), o.Refunds)
}

// sendByIntegerCursor has no times of change, so later versions date from their loads.
func (s *sender) sendByIntegerCursor(o shopmodel.Order) []shopmodel.Order {
	s.writeRows(o, viaIntegerCursor)
	seen := seenByFeed(o)
	for i := 1; i < len(seen.Versions); i++ {
		seen.Versions[i].ChangedAt = endOfRound(roundOf(seen.Versions[i].At))
	}
	return s.sendRefunds(seen, o.Refunds)
}

func (s *sender) sendAsVersionsFile(o shopmodel.Order) []shopmodel.Order {
	return s.exportVersions(o, viaVersionsFile)
}

// exportVersions exports every version, with a total of 0 unless the order is paid. The first dates from the placing.
func (s *sender) exportVersions(o shopmodel.Order, via channel) []shopmodel.Order {
	seen := shopmodel.Order{ID: o.ID, Versions: slices.Clone(o.Versions)}
	for i, v := range seen.Versions {
		if v.Status != shopmodel.Paid {
			seen.Versions[i].Total, seen.Versions[i].Discounts = 0, 0
		}
	}
	first := &seen.Versions[0]
	first.ChangedAt, first.DatedAt, first.ArrivedAt = first.PlacedAt, first.At, endOfRound(roundOf(first.At))
	s.writeRows(seen, via)
	return s.sendRefunds(seen, o.Refunds)
}

// seenByFeed returns the versions that exist at the end of a round, without a deletion. The first dates from the placing.
func seenByFeed(o shopmodel.Order) shopmodel.Order {
	seen := shopmodel.Order{ID: o.ID}
	seen.Versions = slices.DeleteFunc(lastOfEachRound(o.Versions), func(v shopmodel.Version) bool { return v.Status == shopmodel.Deleted })
	if len(seen.Versions) > 0 {
		first := &seen.Versions[0]
		loadedAt := endOfRound(roundOf(first.At))
		first.ChangedAt, first.DatedAt, first.ArrivedAt = first.PlacedAt, loadedAt, loadedAt
	}
	return seen
}

func lastOfEachRound(versions []shopmodel.Version) (last []shopmodel.Version) {
	for i, v := range versions {
		if i == len(versions)-1 || roundOf(versions[i+1].At) > roundOf(v.At) {
			last = append(last, v)
		}
	}
	return last
}

func (s *sender) writeRows(o shopmodel.Order, via channel) {
	for _, v := range o.Versions {
		s.send(message{Event: purchaseOf(v), orderID: o.ID, status: v.Status, sentAt: v.At, via: via})
	}
}

func purchaseOf(v shopmodel.Version) shopmodel.Event {
	return shopmodel.Event{At: v.PlacedAt, User: v.Buyer, Type: shopmodel.Purchase, Value: v.Value, Properties: v.Properties, Amounts: v.Amounts}
}

// sendRefunds sends refunds as the application does, and returns the order with them. A refund names the last buyer whom xpd got to
// see before the refund, or else the first. If the order gets a new buyer later, the refund often waits in a queue until then.
func (s *sender) sendRefunds(seen shopmodel.Order, refunds []shopmodel.Refund) []shopmodel.Order {
	firstPaid := slices.IndexFunc(seen.Versions, func(v shopmodel.Version) bool { return v.Status == shopmodel.Paid })
	if firstPaid < 0 {
		return []shopmodel.Order{seen}
	}
	for _, r := range refunds {
		buyer := seen.Versions[firstPaid].Buyer
		if v := versionAt(seen, r.At); v.Status == shopmodel.Paid {
			buyer = v.Buyer
		}
		refund := shopmodel.Event{At: r.At, User: s.chooseMergedID(buyer, seen), Type: shopmodel.Purchase, Value: r.Value, Amounts: r.Amounts}
		m := message{Event: refund, orderID: seen.ID, sentAt: r.At, via: pick(s.random, viaTrack, viaHTTP, viaQueue)}
		for _, v := range seen.Versions {
			m.buyers = append(m.buyers, v.Buyer)
		}
		if next := slices.IndexFunc(seen.Versions, func(v shopmodel.Version) bool { return v.At.After(r.At) && v.Buyer != buyer }); next >= 0 && !s.oneIn(4) {
			m.via, m.round = viaQueue, roundOf(seen.Versions[next].At)+1
		}
		s.send(m)
	}
	seen.Refunds = refunds
	return []shopmodel.Order{seen}
}
