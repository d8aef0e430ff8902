package convert

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"github.com/google/uuid"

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

// accumulate returns the running totals. Lines that follow each other within experiment.ClockSkew are one change. The first total has the time
// of its first line, and any other total has the time of its last line.
func (h history) accumulate() (totals history) {
	var sum change
	for i, c := range h {
		sum = change{c.microsecond, sum.total + c.total, sum.discounts + c.discounts}
		if i == len(h)-1 || h[i+1].microsecond-c.microsecond > experiment.ClockSkew.Microseconds() {
			totals = append(totals, sum)
		}
	}
	if len(totals) > 0 {
		totals[0].microsecond = h[0].microsecond
	}
	return totals
}

// offerHistory adds to Part.Histories if the part's last event is an order's total whose lines have different times. A version has
// its own time of change, and a total from a parent does not depend on the lines.
func (o *orderSums) offerHistory(part *Part, sum orderLine) {
	final, totals := part.Events[len(part.Events)-1], sum.history.accumulate()
	if len(totals) < 2 || totals[0].total <= 0 || *final.ItemsTotal < 0 || sum.changedAt != noChangeTime || sum.shared.total != nil {
		return
	}
	events := make([]experiment.Event, len(totals))
	for i, t := range totals {
		e := final
		if e.OccurredAt = time.UnixMicro(t.microsecond).UTC(); i < len(totals)-1 {
			sum.at, sum.total = e.OccurredAt, new(min(max(t.total, 0), experiment.MaxAmount))
			if sum.discounts != nil {
				sum.discounts = new(min(max(t.discounts, 0), experiment.MaxAmount))
			}
			// A later file can have only the earlier lines. Its sum then needs another ID than this total.
			e.ID = experiment.EventID(uuid.NewSHA1(uuid.UUID(o.deriveID(sum)), []byte("history")))
			e.ItemsTotal, e.Discounts = sum.total, o.findDiscounts(sum)
		}
		events[i] = e
	}
	if part.Histories == nil {
		part.Histories = map[experiment.EventID][]experiment.Event{}
	}
	part.Histories[final.ID] = events
}
