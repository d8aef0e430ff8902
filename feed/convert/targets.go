package convert

import (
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

// target makes rows of one kind from the fields that it names.
type target interface {
	surveyor

	columns() []string
	add(to *Part, l Line, fields []string, now time.Time) error // an error is the reason to reject the line
}

type surveyor interface {
	begin(s *Shape) error
	look(fields []string) (enough bool)
	settle() error
	remarks() []string
}

// allProperties is the column with all of an event's, as JSON.
const allProperties = "properties"

func newTarget(f feed.Feed, r *reading) target {
	switch to := f.To; {
	case to.Events != nil:
		return newEvents(f, r)
	case to.Assignments != nil:
		a := to.Assignments
		return &assignments{names: named(a.Unit, a.Treatment, a.AssignedAt), how: csvimport.Assignments{
			Experiment: a.Experiment, UnitType: a.UnitType, UnitColumn: a.Unit, TreatmentColumn: a.Treatment, AssignedAtColumn: a.AssignedAt, Reading: readingOf(f),
		}}
	case to.Attributes != nil:
		return &attributes{Attributes: to.Attributes, reading: r, exact: f.Read.ExactIDs}
	}
	return &table{Table: f.To.Table, reading: r, exact: f.Read.ExactIDs}
}

func readingOf(f feed.Feed) csvimport.Reading {
	return csvimport.Reading{TimeZone: f.Read.TimeZone, DateOrder: f.Read.DateOrder, DecimalMark: f.Read.DecimalMark, ExactIDs: f.Read.ExactIDs}
}

// named returns each that is not empty once.
func named(all ...string) []string {
	return slices.Compact(slices.DeleteFunc(slices.Sorted(slices.Values(all)), func(name string) bool { return name == "" }))
}

// imported surveys as xpd import does.
type imported[R any] struct{ parser csvimport.Parser[R] }

func (i *imported[R]) look(fields []string) bool { return i.parser.Look(fields) }
func (i *imported[R]) settle() error             { return i.parser.Settle() }
func (i *imported[R]) remarks() []string         { return i.parser.Remarks() }

func (s *Shape) header(names []string) csvimport.Header {
	return csvimport.Header{Names: names, Workbook: s.workbook, Date1904: s.date1904}
}

type events struct {
	imported[client.ImportedEvent]

	how     csvimport.Events
	names   []string
	reading *reading

	sums, ownRefunds bool
}

func newEvents(f feed.Feed, r *reading) *events {
	e := f.To.Events
	how := csvimport.Events{
		UnitType: e.UnitType, UnitColumn: e.Unit, IDColumn: e.ID, OccurredAtColumn: e.OccurredAt, Type: e.Type, TypeColumn: e.TypeColumn, ValueColumn: e.Value,
		ItemsTotalColumn: e.ItemsTotal, DiscountsColumn: e.Discounts, Currency: e.Currency, CurrencyColumn: e.CurrencyColumn, OrderColumn: e.Order, ItemColumn: e.Item,
		PropertyColumns: slices.DeleteFunc(slices.Clone(e.Properties), func(name string) bool { return name == allProperties }), Reading: readingOf(f),
	}
	if how.WholeAmounts = e.Amounts; e.Type+e.TypeColumn == "" {
		how.Type = experiment.EventPurchase // so that a line without a total is rejected
	}
	names := []string{e.Unit, e.ID, e.OccurredAt, e.TypeColumn, e.Value, e.ItemsTotal, e.Discounts, e.CurrencyColumn, e.Order, e.Item}
	return &events{how: how, names: named(append(names, e.Properties...)...), sums: e.SumLines, ownRefunds: e.OwnRefunds, reading: r}
}

func (e *events) columns() []string { return e.names }

func (e *events) begin(s *Shape) (err error) {
	if s.typed {
		e.how.DecimalMark = "point"
	}
	e.parser, err = e.how.Parser(s.header(e.names))
	return err
}

// remarks has none on lines that say the same where they are added up.
func (e *events) remarks() []string {
	return slices.DeleteFunc(e.parser.Remarks(), func(text string) bool {
		return e.sums && strings.Contains(text, "counts once") || strings.HasPrefix(text, "the first purchase") || strings.HasPrefix(text, "events have the")
	})
}

func (e *events) cell(fields []string, column string) string {
	if i := slices.Index(e.names, column); i >= 0 && i < len(fields) {
		return tabular.Trim(fields[i])
	}
	return ""
}

func (e *events) order(fields []string) string { return e.cell(fields, e.how.OrderColumn) }

func (e *events) add(to *Part, _ Line, fields []string, now time.Time) error {
	if err := e.checkMinor(fields); err != nil {
		return err
	}
	parsed, err := e.parser.Parse(fields)
	if err != nil {
		if strings.HasPrefix(err.Error(), "a purchase needs") && e.how.ItemsTotalColumn != "" {
			return errors.New(e.how.ItemsTotalColumn + " is empty")
		}
		return err
	}
	in := parsed[0] // of a log, as this is, each line is one
	event := experiment.Event{
		Unit: experiment.Unit{Type: e.how.UnitType, ID: in.Unit}, Type: in.Type, OccurredAt: in.OccurredAt.UTC(), Value: in.Value,
		ItemsTotal: in.ItemsTotal, Discounts: in.Discounts, Currency: in.Currency, Properties: in.Properties, Sender: experiment.SenderServer,
	}
	if event.Order, _ = experiment.AdmitOrder(in.OrderID); e.sums && in.ItemsTotal != nil && event.Order == "" {
		return errors.New(e.how.OrderColumn + " is empty")
	}
	if event.ID, err = experiment.ParseEventID(in.ID); err == nil {
		err = event.Validate(now)
	}
	if err == nil {
		to.Events = append(to.Events, event)
	}
	return err
}

// detach has a refund that has a number of its own count by itself.
func (e *events) detach(event *experiment.Event) {
	if e.ownRefunds && event.ItemsTotal != nil && *event.ItemsTotal < 0 {
		event.Order = ""
	}
}

// checkMinor refuses 19.99 where amounts are said to be cents: an import would take it for euros.
func (e *events) checkMinor(fields []string) error {
	if e.how.WholeAmounts != "minor" {
		return nil
	}
	for _, column := range []string{e.how.ItemsTotalColumn, e.how.DiscountsColumn} {
		cell := e.cell(fields, column)
		if a, err := cells.ParseAmount(cell, e.reading.mark, ""); err == nil && !a.Whole() && !a.Zero() {
			return fmt.Errorf("%s: %s has a fraction, and amounts are said to be minor", column, cell)
		}
	}
	return nil
}

type assignments struct {
	imported[client.ImportedAssignment]

	how   csvimport.Assignments
	names []string
}

func (a *assignments) columns() []string { return a.names }

func (a *assignments) begin(s *Shape) (err error) {
	a.parser, err = a.how.Parser(s.header(a.names))
	return err
}

func (a *assignments) add(to *Part, l Line, fields []string, now time.Time) error {
	parsed, err := a.parser.Parse(fields)
	if err != nil {
		return err
	}
	in := parsed[0]
	row := experiment.ImportedAssignment{Unit: experiment.Unit{Type: a.how.UnitType, ID: in.Unit}, Treatment: in.Treatment, At: in.AssignedAt.UTC()}
	if err := row.Validate(now); err != nil {
		return err
	}
	to.Assignments, to.From = append(to.Assignments, row), append(to.From, l)
	return nil
}
