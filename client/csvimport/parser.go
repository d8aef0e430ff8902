package csvimport

import (
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/tabular"
)

// Header names the fields of lines that the caller reads itself.
type Header struct {
	Names    []string
	Workbook bool // times may be serial numbers
	Date1904 bool // which count from 1904
}

func (h Header) table() *tabular.Table {
	return &tabular.Table{Header: h.Names, Workbook: h.Workbook, Date1904: h.Date1904}
}

// Parser reads such lines as an import would. Show it all of them by Look, then call Settle, then Parse.
type Parser[R any] struct{ p parser[R] }

// Parser returns one for events.
func (e Events) Parser(h Header) (Parser[client.ImportedEvent], error) {
	if err := e.validate(); err != nil {
		return Parser[client.ImportedEvent]{}, err
	}
	p, err := e.bind(h.table())
	return Parser[client.ImportedEvent]{p}, err
}

// ID returns that of an event whose line has none of its own.
func (e Events) ID(event client.ImportedEvent) string {
	return (&eventParser{e: e}).eventID("", event)
}

// Parser returns one for assignments.
func (a Assignments) Parser(h Header) (Parser[client.ImportedAssignment], error) {
	if err := a.validate(); err != nil {
		return Parser[client.ImportedAssignment]{}, err
	}
	p, err := a.bind(h.table())
	return Parser[client.ImportedAssignment]{p}, err
}

// Look surveys a line, and reports whether more would tell it nothing.
func (p Parser[R]) Look(fields []string) (enough bool) { return p.p.look(fields) }

// Settle returns an error if the lines leave two readings open.
func (p Parser[R]) Settle() error { return p.p.settle(true) }

// Parse returns the rows of a line, or the reason to leave it out.
func (p Parser[R]) Parse(fields []string) ([]R, error) { return p.p.parse(fields) }

// Remarks tell what was odd in the lines that were parsed.
func (p Parser[R]) Remarks() []string { return p.p.remarks() }
