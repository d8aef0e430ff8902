package csvimport

import (
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ignored"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// role is the field of an event to which a column is mapped.
type role int

const (
	roleAmount role = iota + 1 // the total or the discounts
	roleCurrency
	roleOrder
	roleValue
	roleProperty // also the item
)

// mappedCell is a column with one of its roles.
type mappedCell struct {
	index  int
	role   role
	source string // names the column in notes
}

// cellAudit compares the cells of each accepted line with the events that the line has yielded, and counts the filled
// cells that no event holds.
type cellAudit struct {
	ignored.Tally

	columns   []mappedCell
	neverLost []int // the columns that identify a line, or that decide themselves whether they yield an event
	isLog     bool  // every line is one event
}

// newCellAudit returns the audit for the columns that p has bound in t.
func newCellAudit(t *tabular.Table, p *eventParser) *cellAudit {
	a := &cellAudit{isLog: p.log != nil, neverLost: []int{p.index, p.id, p.at.index}}
	add := func(r role, indexes ...int) {
		for _, i := range indexes {
			if i >= 0 {
				a.columns = append(a.columns, mappedCell{i, r, "column " + tabular.Trim(t.Header[i])})
			}
		}
	}
	add(roleAmount, p.money.items, p.money.discounts)
	add(roleCurrency, p.money.currency)
	add(roleOrder, p.money.order)
	if index, err := findOptional(t, p.e.ValueColumn); err == nil { // Only an event log requires this column.
		add(roleValue, index)
	}
	add(roleProperty, p.item.index, p.properties.object)
	for _, c := range p.properties.single {
		add(roleProperty, c.index)
	}
	for _, c := range p.values {
		a.neverLost = append(a.neverLost, c.index)
	}
	if a.isLog {
		a.neverLost = append(a.neverLost, p.log.index)
	}
	a.columns = slices.DeleteFunc(a.columns, func(c mappedCell) bool { return slices.Contains(a.neverLost, c.index) })
	return a
}

// checkLine counts the ignored cells of a line. In an event log, the line's own event must be the last of events.
func (a *cellAudit) checkLine(fields []string, events []client.ImportedEvent) {
	var last client.ImportedEvent // A purchase is always the last event.
	if len(events) > 0 {
		last = events[len(events)-1]
	}
	for i, c := range a.columns {
		if a.isStored(c.role, last) || !isFilled(fields[c.index], c.role) {
			continue
		}
		// A column can have several roles, such as the total of a purchase and the value of other events.
		hasIndex := func(other mappedCell) bool { return other.index == c.index }
		isKept := slices.ContainsFunc(a.columns, func(other mappedCell) bool { return hasIndex(other) && a.isStored(other.role, last) })
		if !isKept && !slices.ContainsFunc(a.columns[:i], func(other mappedCell) bool { return hasIndex(other) && isFilled(fields[c.index], other.role) }) {
			reason, example := a.explain(c.role, last, fields[c.index])
			a.Add(c.source, reason, example)
		}
	}
}

// isStored reports whether e holds the cells that have a role. e is the zero value for a line without events.
func (a *cellAudit) isStored(r role, e client.ImportedEvent) bool {
	switch r {
	case roleAmount, roleCurrency:
		return e.ItemsTotal != nil
	case roleOrder:
		order, _ := experiment.AdmitOrder(e.OrderID)
		return order != ""
	case roleValue:
		return a.isLog && e.Value != nil
	case roleProperty: // propertyColumns reports the properties that it drops.
	}
	return e.Type != ""
}

// isFilled reports whether a cell has a value. An amount of 0 counts as no value, because logs fill unused amounts with 0.
func isFilled(cell string, r role) bool {
	if cell = tabular.Trim(cell); cells.IsAbsent(cell) {
		return false
	}
	if r != roleAmount {
		return true
	}
	amount, err := cells.ParseAmount(cell, cells.Point, "")
	return err != nil || !amount.Zero()
}

// explain returns why a cell is not part of e, and an example for the note. Package feed/convert replaces the names of the flags.
func (a *cellAudit) explain(r role, e client.ImportedEvent, cell string) (_ ignored.Reason, example string) {
	isPurchase := e.ItemsTotal != nil
	switch {
	case r == roleProperty:
		return ignored.Reason{Because: "the line yields no event"}, ""
	case r == roleValue && !a.isLog:
		return ignored.Reason{Because: "--value-column requires --type or --type-column", Advice: "use --event TYPE=COLUMN instead"}, ""
	case r == roleValue && isPurchase:
		return ignored.Reason{Because: "a purchase has amounts instead of a value"}, ""
	case r == roleValue:
		return ignored.Reason{Because: "the value of an event must be a number"}, tabular.Trim(cell)
	case isPurchase:
		return ignored.Reason{Because: "a placeholder is not an order ID"}, tabular.Trim(cell)
	case !a.isLog:
		return ignored.Reason{Because: "the line has no purchase total"}, ""
	case r == roleAmount:
		return ignored.Reason{
			Because: "the event type is not a purchase or a refund",
			Advice:  "list the type in --purchase-type or --refund-type, or store the amount as the event's value with --value-column",
		}, e.Type
	}
	return ignored.Reason{Because: "the event type is not a purchase or a refund"}, e.Type
}
