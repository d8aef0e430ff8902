package convert

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/csvimport"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// target converts the fields of a line to rows for one kind of destination. The fields are in the order that columns returns.
type target interface {
	formatDetector

	// columns returns the names of the source columns and formulas that the target reads.
	columns() []string
	// add appends the row of a line to a part. An error is the reason to reject the line.
	add(part *Part, l Line, fields []string, now time.Time) error
}

// formatDetector detects cell formats, such as the date order, from the first lines of a file.
type formatDetector interface {
	// begin starts the detection for a file.
	begin(s *Shape) error
	// observe examines one line, and reports whether the formats are known without further lines.
	observe(fields []string) (enough bool)
	// finalize decides the formats. It fails if the lines leave a format ambiguous.
	finalize() error
	// remarks returns notes on how the lines were parsed.
	remarks() []string
}

// allProperties is the name of the column that holds all properties of an event as JSON.
const allProperties = "properties"

func newTarget(f feed.Feed, r *cellParser) target {
	switch to := f.To; {
	case to.Events != nil:
		return newEventTarget(f, r)
	case to.Assignments != nil:
		a := to.Assignments
		return &assignmentTarget{names: uniqueNames(a.Unit, a.Treatment, a.AssignedAt), mapping: csvimport.Assignments{
			Experiment: a.Experiment, UnitType: a.UnitType, UnitColumn: a.Unit, TreatmentColumn: a.Treatment, AssignedAtColumn: a.AssignedAt, Reading: importOptions(f),
		}}
	case to.Attributes != nil:
		return &attributeTarget{Attributes: to.Attributes, cellParser: r, exactIDs: f.Read.ExactIDs}
	}
	return &tableTarget{Table: f.To.Table, cellParser: r, exactIDs: f.Read.ExactIDs, unixEvidence: make([]int, len(f.To.Table.Columns))}
}

func importOptions(f feed.Feed) csvimport.Reading {
	return csvimport.Reading{TimeZone: f.Read.TimeZone, DateOrder: f.Read.DateOrder, DecimalMark: f.Read.DecimalMark, ExactIDs: f.Read.ExactIDs}
}

// uniqueNames returns the non-empty names, sorted and without duplicates.
func uniqueNames(names ...string) []string {
	return slices.Compact(slices.DeleteFunc(slices.Sorted(slices.Values(names)), func(name string) bool { return name == "" }))
}

// importDetector detects formats with a parser of xpd import. The parser's Look examines a line, and Settle decides the formats.
type importDetector[R any] struct{ parser csvimport.Parser[R] }

func (i *importDetector[R]) observe(fields []string) bool { return i.parser.Look(fields) }
func (i *importDetector[R]) finalize() error              { return i.parser.Settle() }
func (i *importDetector[R]) remarks() []string            { return i.parser.Remarks() }

// header returns the header for a parser of xpd import, with the given column names and the file's workbook settings.
func (s *Shape) header(names []string) csvimport.Header {
	return csvimport.Header{Names: names, Workbook: s.workbook, Date1904: s.date1904, Separator: s.separator}
}

// eventTarget is the target of a feed with to.events.
type eventTarget struct {
	importDetector[client.ImportedEvent]

	mapping    csvimport.Events
	names      []string // the result of columns
	cellParser *cellParser

	sumLines, ownRefunds bool // the feed's settings sum_lines and own_refunds
}

func newEventTarget(f feed.Feed, r *cellParser) *eventTarget {
	e := f.To.Events
	mapping := csvimport.Events{
		UnitType: e.UnitType, UnitColumn: e.Unit, IDColumn: e.ID, OccurredAtColumn: e.OccurredAt, Type: e.Type, TypeColumn: e.TypeColumn, ValueColumn: e.Value,
		ItemsTotalColumn: e.ItemsTotal, DiscountsColumn: e.Discounts, Currency: e.Currency, CurrencyColumn: e.CurrencyColumn, OrderColumn: e.Order, ItemColumn: e.Item,
		PropertyColumns: slices.DeleteFunc(slices.Clone(e.Properties), func(name string) bool { return name == allProperties }), Reading: importOptions(f),
		PurchaseTypes: e.PurchaseTypes, RefundTypes: e.RefundTypes, ChangedAtColumn: e.ChangedAt,
	}
	if mapping.WholeAmounts = e.Amounts; e.Type+e.TypeColumn == "" {
		mapping.Type = experiment.EventPurchase // so that a line without a total is rejected
	}
	names := uniqueNames(append(listEventFields(e), e.Properties...)...)
	return &eventTarget{mapping: mapping, names: names, sumLines: e.SumLines, ownRefunds: e.OwnRefunds, cellParser: r}
}

// listEventFields returns the columns that e maps to fields other than properties. Unset columns are empty strings.
func listEventFields(e *feed.Events) []string {
	return []string{e.Unit, e.ID, e.OccurredAt, e.TypeColumn, e.Value, e.ItemsTotal, e.Discounts, e.CurrencyColumn, e.Order, e.ChangedAt, e.Item}
}

func (e *eventTarget) columns() []string { return e.names }

func (e *eventTarget) begin(s *Shape) (err error) {
	if s.typed && e.mapping.DecimalMark == "" {
		e.mapping.DecimalMark = "point"
	}
	e.parser, err = e.mapping.Parser(s.header(e.names))
	return err
}

// remarks returns the parser's notes, except those that do not apply to feeds. For example, duplicate lines are
// expected if lines are summed. The notes are recognized by their text in package csvimport.
func (e *eventTarget) remarks() []string {
	return slices.DeleteFunc(e.parser.Remarks(), func(text string) bool {
		return e.sumLines && strings.Contains(text, "counts once") || strings.HasPrefix(text, "the first purchase") || strings.HasPrefix(text, "events have the")
	})
}

// cell returns the trimmed value of the named column among the fields of a line, or "" if the target does not read that column.
func (e *eventTarget) cell(fields []string, column string) string {
	if i := slices.Index(e.names, column); i >= 0 && i < len(fields) {
		return tabular.Trim(fields[i])
	}
	return ""
}

// order returns the order ID of a line.
func (e *eventTarget) order(fields []string) string { return e.cell(fields, e.mapping.OrderColumn) }

// isRefund reports whether a line has one of the feed's refund types.
func (e *eventTarget) isRefund(fields []string) bool {
	return e.mapping.IsRefundType(cmp.Or(e.mapping.Type, e.cell(fields, e.mapping.TypeColumn)))
}

func (e *eventTarget) add(part *Part, l Line, fields []string, now time.Time) error {
	if err := e.checkMinorUnits(fields); err != nil {
		return err
	}
	parsed, err := e.parser.ParseTyped(fields, e.cellParser.fieldTypes)
	if err != nil {
		if strings.HasPrefix(err.Error(), "a purchase needs") && e.mapping.ItemsTotalColumn != "" {
			return errors.New(e.mapping.ItemsTotalColumn + " is empty")
		}
		return err
	}
	in := parsed[0] // With a type or a type column, each line yields exactly one event.
	event := experiment.Event{
		Unit: experiment.Unit{Type: e.mapping.UnitType, ID: in.Unit}, Type: in.Type, OccurredAt: in.OccurredAt.UTC(), Value: in.Value,
		ItemsTotal: in.ItemsTotal, Discounts: in.Discounts, Currency: in.Currency, Properties: in.Properties, Sender: experiment.SenderServer,
		ChangedAt: in.ChangedAt.UTC(), ClearedProperties: in.ClearedProperties,
	}
	if event.Order, _ = experiment.AdmitOrder(in.OrderID); e.sumLines && in.ItemsTotal != nil && event.Order == "" {
		if cell := e.order(fields); cell != "" {
			return fmt.Errorf("%s: %.40q is a placeholder for a missing ID, so sum_lines cannot find the order's other lines: give the order its own ID",
				e.mapping.OrderColumn, cell)
		}
		return errors.New(e.mapping.OrderColumn + " is empty")
	}
	if e.hasOrderDiscounts() && event.ItemsTotal != nil && *event.ItemsTotal < 0 && event.Discounts != nil && *event.Discounts > 0 {
		event.Discounts = new(-*event.Discounts) // A negative line repeats its order's discount too, and must pass the validation of a refund.
	}
	if event.ChangedAt.IsZero() {
		event.ChangedAt = l.ChangedAt
	}
	if event.Properties == nil && event.Order != "" && len(e.mapping.PropertyColumns) > 0 {
		event.Properties = map[string]experiment.Value{} // A version without the map would keep its order's properties.
	}
	if event.ID, err = experiment.ParseEventID(in.ID); err == nil {
		err = event.Validate(now)
	}
	if err == nil {
		part.Events = append(part.Events, event)
	}
	return err
}

// detachRefund clears the order ID of a refund if the feed sets own_refunds, so that the refund counts on its own.
func (e *eventTarget) detachRefund(event *experiment.Event) {
	if e.ownRefunds && event.ItemsTotal != nil && *event.ItemsTotal < 0 {
		event.Order = ""
	}
}

// checkMinorUnits rejects an amount such as 19.99 if the feed declares minor units. The import parser would read that
// amount as major units.
func (e *eventTarget) checkMinorUnits(fields []string) error {
	if e.mapping.WholeAmounts != "minor" {
		return nil
	}
	for _, column := range []string{e.mapping.ItemsTotalColumn, e.mapping.DiscountsColumn} {
		cell := e.cell(fields, column)
		if a, err := cells.ParseAmount(cell, e.cellParser.mark, ""); err == nil && !a.Whole() && !a.Zero() {
			return fmt.Errorf("%s: %s has a fractional part, but to.events.amounts is minor, which requires whole numbers", column, cell)
		}
	}
	return nil
}

// assignmentTarget is the target of a feed with to.assignments.
type assignmentTarget struct {
	importDetector[client.ImportedAssignment]

	mapping csvimport.Assignments
	names   []string // the result of columns
}

func (a *assignmentTarget) columns() []string { return a.names }

func (a *assignmentTarget) begin(s *Shape) (err error) {
	a.parser, err = a.mapping.Parser(s.header(a.names))
	return err
}

func (a *assignmentTarget) add(part *Part, l Line, fields []string, now time.Time) error {
	parsed, err := a.parser.Parse(fields)
	if err != nil {
		return err
	}
	in := parsed[0]
	row := experiment.ImportedAssignment{Unit: experiment.Unit{Type: a.mapping.UnitType, ID: in.Unit}, Treatment: in.Treatment, At: in.AssignedAt.UTC()}
	if err := row.Validate(now); err != nil {
		return err
	}
	part.Assignments, part.From = append(part.Assignments, row), append(part.From, l)
	return nil
}
