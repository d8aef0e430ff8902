package modelcheck

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/shopmodel"
)

// This file has the path on which a shop sends its events over HTTP, and also imports exports of its own tables. The exports repeat what xpd
// has, and so must change no result.

const overlapPath = "overlap"

// addExports adds the rows of the exports to the messages. Erased users are in no export.
func (s *sender) addExports() {
	isErased := func(m message) bool {
		return slices.ContainsFunc(s.original.Erasures, func(e shopmodel.Erasure) bool { return s.qualify(e.User) == accountOf(m.User) })
	}
	var orders [][]message // the totals of each order
	for i, m := range slices.Clone(s.messages) {
		switch {
		case m.via != viaHTTP || isErased(m):
		case m.orderID == "":
			s.exportEvent(i)
		case m.Total < 0:
			m.At, m.Value = m.At.Add(s.chooseSkew()), nil
			s.export(m, m.round)
		case len(orders) > 0 && orders[len(orders)-1][0].orderID == m.orderID && orders[len(orders)-1][0].User == m.User:
			orders[len(orders)-1] = append(orders[len(orders)-1], m)
		default:
			orders = append(orders, []message{m})
		}
	}
	for i, totals := range orders {
		// A table has each order ID once. A row for an earlier buyer would ask xpd to move the order back.
		if !slices.ContainsFunc(orders[i+1:], func(later []message) bool { return later[0].orderID == totals[0].orderID }) {
			s.exportOrder(totals)
		}
	}
}

// chooseSkew returns the difference between the time in a table and the timestamp of the event.
func (s *sender) chooseSkew() time.Duration {
	skew := pick(s.random, 0, 3*time.Millisecond, 2*time.Second, 90*time.Second)
	return pick(s.random, -skew, skew)
}

func (s *sender) export(m message, round int) {
	m.via, m.round = viaExport, round
	s.messages = append(s.messages, m)
}

// exportEvent repeats the message i, sometimes with fewer columns. If the event is delayed until after the file, the file is loaded again.
func (s *sender) exportEvent(i int) {
	m := s.messages[i]
	if s.oneIn(2) {
		m.At = m.At.Truncate(time.Second)
	}
	if s.oneIn(2) || m.Type == shopmodel.Purchase {
		m.Value, m.Properties = nil, nil
	}
	if m.At.Truncate(15 * time.Minute).Equal(m.At) { // Such a time may be a date, so xpd stores the row and warns.
		return
	}
	s.export(m, m.round)
	if next := m.round + 1; s.oneIn(3) && !isArchivedIn(next) && !slices.ContainsFunc(checks, func(c check) bool { return c.round == m.round }) {
		s.messages[i].round = next
		s.export(m, next)
	}
}

// exportOrder repeats an order in some later rounds, with the time of placing. A table of orders has the current total, and a log has the first.
func (s *sender) exportOrder(totals []message) {
	placedAt := totals[0].At.Add(s.chooseSkew())
	for round := totals[0].round + 1; round <= lastRound; round++ {
		sent := slices.DeleteFunc(slices.Clone(totals), func(m message) bool { return m.round > round })
		row := sent[len(sent)-1]
		if row.round == round || !s.oneIn(4) {
			continue
		}
		if s.oneIn(4) && !isArchivedIn(round) {
			row = totals[0]
		}
		// xpd cannot compare a row with archived totals, and a second total of 0 cancels a free order.
		if row.At, row.Value, row.Properties = placedAt, nil, nil; row.Total > 0 || !isArchivedIn(round) {
			s.export(row, round)
		}
	}
}
