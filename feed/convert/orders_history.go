package convert

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// history has the amounts that an order's lines add at each of their times, in the order of the times. A return or a further item can
// follow the placing by weeks, and must not count in a report that ends earlier. The history is empty if all lines have one time.
type history []change

// change is the sum of the lines with one time.
type change struct{ microsecond, total, discounts int64 }

// maxChanges limits the memory of one order. A line with a further time is added to the next known time, or else to the last.
const maxChanges = 100

func (l *orderLine) asChange() change {
	return change{l.at.UnixMicro(), *cmp.Or(l.total, new(int64)), *cmp.Or(l.discounts, new(int64))}
}

// addToHistory records the next line of a sum. The sum must not include the line's amounts yet.
func (l *orderLine) addToHistory(next *orderLine) {
	if len(l.history) == 0 {
		if next.at.Equal(l.at) {
			return
		}
		l.history = history{l.asChange()}
	}
	c := next.asChange()
	i, isKnown := slices.BinarySearchFunc(l.history, c, func(a, b change) int { return cmp.Compare(a.microsecond, b.microsecond) })
	if !isKnown && len(l.history) < maxChanges {
		l.history = slices.Insert(l.history, i, c)
		return
	}
	known := &l.history[min(i, len(l.history)-1)]
	*known = change{max(known.microsecond, c.microsecond), *addAmounts(&known.total, &c.total), *addAmounts(&known.discounts, &c.discounts)}
}

func (h history) appendTo(b []byte) []byte {
	b = binary.AppendVarint(b, int64(len(h)))
	for _, c := range h {
		b = binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(b, c.microsecond), c.total), c.discounts)
	}
	return b
}

func (d *decoder) readHistory() (h history) {
	for range d.readInt() {
		h = append(h, change{d.readInt(), d.readInt(), d.readInt()})
	}
	return h
}

// isSeparateFrom reports whether c is a new change of the order. The lines of one checkout can be minutes apart, but a return can follow at once.
func (c change) isSeparateFrom(previous change) bool {
	gap := time.Duration(c.microsecond-previous.microsecond) * time.Microsecond
	return gap > experiment.ClockSkew || gap >= time.Second && c.total < 0 && previous.total > 0
}

// accumulate returns the running totals. The first total has the time of its first line, and any other total has the time of its last line.
func (h history) accumulate() (totals history) {
	var sum change
	for i, c := range h {
		sum = change{c.microsecond, sum.total + c.total, sum.discounts + c.discounts}
		if i == len(h)-1 || h[i+1].isSeparateFrom(c) {
			totals = append(totals, sum)
		}
	}
	if len(totals) > 0 {
		totals[0].microsecond = h[0].microsecond
	}
	return totals
}

// isRepaid reports whether later lines have returned all that was paid, at the last of the sum's running totals. The order then counts as
// cancelled, even if its discounts keep the total above 0.
func (l *orderLine) isRepaid(totals history) bool {
	if len(totals) < 2 || l.shared.total != nil {
		return false
	}
	paid := func(t change) int64 { return t.total - *cmp.Or(l.shared.discounts, &t.discounts) }
	first, last := totals[0], totals[len(totals)-1]
	return paid(first) > 0 && paid(last) <= 0 && 0 <= last.total && last.total < first.total
}

// offerHistory adds to Part.Histories if final stands for a sum whose lines have different times. A version has
// its own time of change, and a total from a parent does not depend on the lines.
func (o *orderSums) offerHistory(part *Part, sum orderLine, final experiment.Event) {
	totals := sum.history.accumulate()
	var events []experiment.Event
	switch {
	case len(totals) < 2 || sum.changedAt != noChangeTime || sum.shared.total != nil:
		return
	case *final.ItemsTotal < 0 && !sum.hasPurchase:
		events = o.buildRefunds(sum, totals)
	case *final.ItemsTotal >= 0 && totals[0].total > 0:
		events = o.buildTotals(sum, totals)
	default:
		return
	}
	if part.Histories == nil {
		part.Histories = map[experiment.EventID][]experiment.Event{}
	}
	part.Histories[final.ID] = events
}

// buildRefunds returns one refund for each change of the running totals. A refund has the ID that its lines would yield in a file of their own.
func (o *orderSums) buildRefunds(sum orderLine, totals history) (events []experiment.Event) {
	var previous change
	for _, t := range totals {
		if t.total < previous.total {
			events = append(events, o.buildEvent(sum.withChange(change{t.microsecond, t.total - previous.total, t.discounts - previous.discounts})))
			previous = t
		}
	}
	return events
}

// buildTotals returns an event for each of the running totals. The ID of an event depends on its time, because an order can return to an earlier total.
func (o *orderSums) buildTotals(sum orderLine, totals history) []experiment.Event {
	limit := func(amount int64) int64 { return min(max(amount, 0), experiment.MaxAmount) }
	events := make([]experiment.Event, len(totals))
	for i, t := range totals {
		if sum.isRepaid(totals[:i+1]) {
			t.total = 0
		}
		events[i] = o.buildEvent(sum.withChange(change{t.microsecond, limit(t.total), limit(t.discounts)}))
	}
	return events
}

// withChange returns a copy of the sum with another time and other amounts, and without a history.
func (l *orderLine) withChange(c change) orderLine {
	sum := *l
	if sum.at, sum.total, sum.history = time.UnixMicro(c.microsecond).UTC(), &c.total, nil; sum.discounts != nil {
		sum.discounts = &c.discounts
	}
	return sum
}
