package csvimport

import (
	"errors"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/tabular"
)

// Header describes the columns of lines that the caller reads from its own source.
type Header struct {
	Names    []string // the column names
	Workbook bool     // the source is a spreadsheet, so times may be serial numbers
	Date1904 bool     // serial dates count from 1904

	Separator rune // the field separator of delimited text, or 0; a semicolon suggests decimal commas
}

func (h Header) table() *tabular.Table {
	return &tabular.Table{Header: h.Names, Workbook: h.Workbook, Date1904: h.Date1904, Separator: h.Separator}
}

// Parser parses lines that the caller supplies, in the same way as an import. It needs two passes. First call Look
// (inspect) for every line, and Settle (resolve the formats) once. Then call Parse for every line.
type Parser[R any] struct{ p parser[R] }

// Parser returns a Parser that converts lines to events.
func (e Events) Parser(h Header) (Parser[client.ImportedEvent], error) {
	if err := errors.Join(e.validate(), e.validateTypes(), e.validateVersions()); err != nil {
		return Parser[client.ImportedEvent]{}, err
	}
	p, err := e.bind(h.table())
	return Parser[client.ImportedEvent]{p}, err
}

// ID returns the content-derived ID of an event whose line has no ID of its own.
func (e Events) ID(event client.ImportedEvent) string {
	return (&eventParser{e: e}).eventID("", event, false)
}

// Parser returns a Parser that converts lines to assignments.
func (a Assignments) Parser(h Header) (Parser[client.ImportedAssignment], error) {
	if err := a.validate(); err != nil {
		return Parser[client.ImportedAssignment]{}, err
	}
	p, err := a.bind(h.table())
	return Parser[client.ImportedAssignment]{p}, err
}

// Look inspects a line to detect the columns' formats, and reports whether further lines can be skipped.
func (p Parser[R]) Look(fields []string) (enough bool) { return p.p.inspect(fields) }

// Settle ends the format detection. It returns an error if a column is still ambiguous.
func (p Parser[R]) Settle() error { return p.p.resolveFormat(true) }

// Parse returns the rows of a line, or the reason to reject the line.
func (p Parser[R]) Parse(fields []string) ([]R, error) { return p.ParseTyped(fields, nil) }

// ParseTyped is Parse for a source that has types. Event properties keep these types.
func (p Parser[R]) ParseTyped(fields []string, types tabular.CellTypes) ([]R, error) {
	return p.p.parse(tabular.Row{Fields: fields, Types: types})
}

// Remarks returns notes about anything unusual in the parsed lines.
func (p Parser[R]) Remarks() []string { return p.p.remarks() }
