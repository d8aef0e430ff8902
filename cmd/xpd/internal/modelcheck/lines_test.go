package modelcheck

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/shopmodel"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// This file has the path on which feeds with sum_lines add up the line items of orders.

const (
	linesPath  = "lines"
	refundType = "refund"

	toSums = `{unit: user, occurred_at: time, type_column: type, refund_types: [refund], order: order, items_total: total, discounts: discounts,
  amounts: minor, currency_column: currency, properties: [device, plan, price], sum_lines: true}`
	toNestedSums = `{unit: _parent.user, occurred_at: _parent.time, changed_at: _parent.sent, order: _parent.id, items_total: total,
  discounts: _parent.discounts, amounts: minor, currency_column: _parent.currency, properties: [device, plan, price], sum_lines: true}`
)

// sendAsLines exports an order either from a ledger, or as one object with line items for each version.
func (s *sender) sendAsLines(row shopmodel.Order) []shopmodel.Order {
	if s.oneIn(3) {
		return s.exportVersions(row, viaNestedLines)
	}
	var ledgers []*ledger
	var current *ledger
	refunds := row.Refunds
	refundUntil := func(until time.Time) {
		for ; len(refunds) > 0 && refunds[0].At.Before(until); refunds = refunds[1:] {
			if current != nil {
				current.refund(refunds[0])
			}
		}
	}
	for i, v := range row.Versions {
		refundUntil(v.At)
		isSameOrder := current != nil && v.Buyer == current.last().Buyer && v.Currency == current.last().Currency
		if current != nil && (v.Status != shopmodel.Paid || !isSameOrder) {
			current.cancel(v.At, i == len(row.Versions)-1)
		}
		switch {
		case v.Status != shopmodel.Paid:
		case isSameOrder:
			current.correct(v, i == len(row.Versions)-1 || roundOf(row.Versions[i+1].At) > roundOf(v.At))
		default: // Lines cannot express a new buyer or currency.
			current = s.openLedger(fmt.Sprint(row.ID, "-", len(ledgers)), v)
			ledgers = append(ledgers, current)
		}
	}
	refundUntil(endOfTime)
	orders := make([]shopmodel.Order, len(ledgers))
	for i, l := range ledgers {
		orders[i] = l.close()
	}
	return orders
}

// ledger has the lines of one order. After each round that changes the order, and after some other rounds, a file has all of its lines.
type ledger struct {
	*sender

	order shopmodel.Order
	lines []shopmodel.Event
	sum   shopmodel.Amounts // of the lines that are not refunds
	round int               // of the last change, which no file has yet
}

func (s *sender) openLedger(id string, v shopmodel.Version) *ledger {
	v.ChangedAt = v.PlacedAt
	l := &ledger{sender: s, order: shopmodel.Order{ID: id, Versions: []shopmodel.Version{v}}, sum: v.Amounts, round: roundOf(v.At)}
	l.book(shopmodel.Purchase, v.PlacedAt, v.Amounts)
	return l
}

func (l *ledger) last() shopmodel.Version { return l.order.Versions[len(l.order.Versions)-1] }

// book adds one or two lines with the given sum. The second line of a purchase can be a few milliseconds later. A return follows
// the purchase by over a second, because xpd would otherwise take the return for a voucher.
func (l *ledger) book(lineType string, at time.Time, amounts shopmodel.Amounts) {
	if earliest := l.last().PlacedAt.Add(2 * time.Second); len(l.lines) > 0 && lineType != refundType && at.Before(earliest) {
		at = earliest
	}
	line := purchaseOf(l.order.Versions[0])
	if line.Type, line.At, line.Amounts = lineType, at, amounts; amounts.Total/3 != 0 && l.oneIn(2) {
		second := line
		second.Total, second.Discounts = amounts.Total/3, amounts.Discounts/3
		line.Total, line.Discounts = line.Total-second.Total, line.Discounts-second.Discounts
		if len(l.lines) == 0 && l.oneIn(2) {
			second.At = at.Add(3 * time.Millisecond)
		}
		l.lines = append(l.lines, second)
	}
	l.lines = append(l.lines, line)
}

// correct books the difference to the new amounts. If the change is the only one of its round, the shop sometimes edits an earlier
// line instead, and the change then applies from the load.
func (l *ledger) correct(v shopmodel.Version, isLastOfRound bool) {
	difference := shopmodel.Amounts{Total: v.Total - l.sum.Total, Discounts: v.Discounts - l.sum.Discounts, Currency: v.Currency}
	next, isFirstOfRound := l.last(), roundOf(v.At) > l.round
	if difference.Total == 0 {
		return
	}
	l.exportUntil(roundOf(v.At))
	next.At, next.ChangedAt, next.Amounts = v.At, v.At, v.Amounts
	first := &l.lines[0]
	isEditable := len(l.order.Versions) == 1 && first.Total+difference.Total > 0 && first.Discounts+difference.Discounts >= 0
	switch {
	case isFirstOfRound && isLastOfRound && isEditable && l.oneIn(2):
		first.Total, first.Discounts = first.Total+difference.Total, first.Discounts+difference.Discounts
		next.ChangedAt = endOfRound(l.round)
	case difference.Total < 0 && difference.Discounts > 0, difference.Total > 0 && difference.Discounts < 0:
		// A line's total and discounts have the same sign, so the shop returns the items and sells new ones.
		l.book(shopmodel.Purchase, v.At, shopmodel.Amounts{Total: -l.sum.Total, Discounts: -l.sum.Discounts, Currency: v.Currency})
		l.book(shopmodel.Purchase, v.At, v.Amounts)
	default:
		l.book(shopmodel.Purchase, v.At, difference)
	}
	next.Status, l.sum = shopmodel.Paid, v.Amounts
	l.order.Versions = append(l.order.Versions, next)
}

// cancel books a return of all items. If the order has no further change, the return sometimes includes the shipping, which the order's
// lines lack, or has only the amount that was paid.
func (l *ledger) cancel(at time.Time, isFinal bool) {
	next := l.last()
	if next.Status != shopmodel.Paid {
		return
	}
	l.exportUntil(roundOf(at))
	returned := shopmodel.Amounts{Total: -l.sum.Total, Discounts: -l.sum.Discounts, Currency: l.sum.Currency}
	if isFinal && at.Sub(next.At) > time.Hour {
		withShipping, paid := returned, returned
		withShipping.Total, paid.Total, paid.Discounts = returned.Total-shippingCost, returned.Total-returned.Discounts, 0
		returned = pick(l.random, returned, withShipping, paid)
	}
	l.book(shopmodel.Purchase, at, returned)
	l.sum.Total, l.sum.Discounts = 0, 0
	next.At, next.ChangedAt, next.Status = at, at, shopmodel.Cancelled
	l.order.Versions = append(l.order.Versions, next)
}

func (l *ledger) refund(r shopmodel.Refund) {
	l.exportUntil(roundOf(r.At))
	l.book(refundType, r.At, r.Amounts)
	l.order.Refunds = append(l.order.Refunds, r)
}

// exportUntil exports the lines in the rounds before end. The orders of an erased buyer are in no export.
func (l *ledger) exportUntil(end int) {
	erasedAt := l.erasureOf(l.last().Buyer)
	for round := l.round; round < end && endOfRound(round).Before(erasedAt); round++ {
		if round == l.round || l.oneIn(6) {
			for _, i := range l.Perm(len(l.lines)) {
				l.send(message{Event: l.lines[i], orderID: l.order.ID, sentAt: endOfRound(round).Add(-time.Second), via: viaLines})
			}
		}
	}
	l.round = end
}

// close exports the lines in the remaining rounds, and returns the order as the files have it.
func (l *ledger) close() shopmodel.Order {
	l.exportUntil(lastRound + 1)
	o, erasedAt := l.order, l.erasureOf(l.last().Buyer)
	o.Versions = slices.DeleteFunc(o.Versions, func(v shopmodel.Version) bool { return v.At.After(erasedAt) })
	o.Refunds = slices.DeleteFunc(o.Refunds, func(r shopmodel.Refund) bool { return r.At.After(erasedAt) })
	return o
}

// writeLineFiles puts the files of a round in the directories of their feeds.
func (s *shop) writeLineFiles(messages map[channel][]message) {
	var nested bytes.Buffer
	for _, m := range messages[viaNestedLines] {
		order := fileRow(m)
		order["id"] = m.orderID
		first, second := fileRow(m), map[string]any{"total": m.Total / 3}
		first["total"] = m.Total - m.Total/3
		order["items"] = []any{first, second}
		testkit.NoError(s.t, json.NewEncoder(&nested).Encode(order))
	}
	for name, content := range map[string][]byte{"lines/%03d.csv": s.encodeCSV(messages[viaLines]), "nested-lines/%03d.jsonl": nested.Bytes()} {
		if s.files++; len(content) > 0 {
			name = filepath.Join(s.dir, fmt.Sprintf(name, s.files))
			testkit.NoError(s.t, os.MkdirAll(filepath.Dir(name), 0o700))
			testkit.NoError(s.t, os.WriteFile(name, content, 0o600))
		}
	}
}
