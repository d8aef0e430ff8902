package csvimport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/csvimport/internal/repeatedhour"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/internal/rowid"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// Events maps the columns of a file to events. A line can yield one event for each entry of Columns, and one purchase
// from the money columns.
type Events struct {
	UnitType   string // the type of all units, such as user
	UnitColumn string // the name of the column with the unit's ID
	IDColumn   string `json:",omitempty"` // the name of the column with the line's ID in the source system

	OccurredAtColumn string    `json:",omitempty"` // the name of the column with the event's time, if any
	OccurredAt       time.Time `json:",omitzero"`  // the time for all lines; without this or a column, the time of storage

	Columns []EventColumn `json:",omitempty"` // columns that each yield events of one type

	// These fields describe an event log, in which every line is one event. The event's type is the value in
	// TypeColumn, or else Type. Lines whose type is PurchaseType or one of PurchaseTypes (by default "purchase") are read as
	// purchases with amounts. Lines with one of RefundTypes are read as purchases with negative amounts, whichever sign the
	// file has. ValueColumn names the column with the value of any other event.
	Type          string   `json:",omitempty"`
	TypeColumn    string   `json:",omitempty"`
	PurchaseType  string   `json:",omitempty"`
	PurchaseTypes []string `json:",omitempty"`
	RefundTypes   []string `json:",omitempty"`
	ValueColumn   string   `json:",omitempty"`

	// A line has a purchase if ItemsTotalColumn is set and its cell is not empty. Amounts are integers in minor units,
	// such as 1999, or decimals, such as 19.99.
	ItemsTotalColumn string `json:",omitempty"`
	DiscountsColumn  string `json:",omitempty"`
	CurrencyColumn   string `json:",omitempty"`
	Currency         string `json:",omitempty"` // for all lines
	OrderColumn      string `json:",omitempty"` // the ID of the purchase's order
	// ChangedAtColumn has the time at which the order got the line's values. With this column, the lines of an order are its versions.
	ChangedAtColumn string `json:",omitempty"`

	PropertyColumns []string `json:",omitempty"` // in addition to columns whose names mark them as properties
	ItemColumn      string   `json:",omitempty"` // becomes the string property "item", the only property that affects event IDs

	Reading // how to interpret ambiguous cells
}

// EventSender stores a batch of events. *client.Client implements it.
type EventSender interface {
	ImportEvents(ctx context.Context, batch client.EventImport) (client.ImportResult, error)
}

// ImportEvents imports the events in a file.
func ImportEvents(ctx context.Context, to EventSender, o Options, e Events) (Result, error) {
	if len(e.Columns) == 0 && e.ItemsTotalColumn == "" && e.Type == "" && e.TypeColumn == "" {
		return Result{}, errors.New("no event column is specified: name a column that holds events, purchase totals or event types, or give one event type for all lines")
	}
	if err := errors.Join(e.validate(), e.validateTypes(), e.validateVersions()); err != nil {
		return Result{}, err
	}
	p := plan[client.ImportedEvent]{
		mapping:      e,
		columns:      e.mappedColumns(),
		objects:      []string{propertiesColumn},
		extraColumns: e.PropertyColumns,
		bind:         e.bind,
		send: func(ctx context.Context, rows []client.ImportedEvent) (client.ImportResult, error) {
			return to.ImportEvents(ctx, client.EventImport{UnitType: e.UnitType, Rows: rows})
		},
	}
	var notes serviceNotes
	if loader, ok := to.(eventLoader); ok {
		p.extraBytes = propertyBytes
		p.load = func(ctx context.Context, part client.ImportPart, rows []client.ImportedEvent) (client.ImportResult, error) {
			if part.IDs = experiment.IDsFromContent; e.IDColumn != "" {
				part.IDs = experiment.IDsFromColumn
			}
			result, err := loader.LoadEvents(ctx, part, client.EventImport{UnitType: e.UnitType, Rows: rows})
			notes.addResult(result)
			return result, err
		}
	}
	defer notes.report(o)
	return runImport(ctx, o, p)
}

// mappedColumns returns the names of the columns that e maps to event fields. Unset columns are empty strings.
func (e Events) mappedColumns() []string {
	columns := []string{
		e.UnitColumn, e.IDColumn, e.OccurredAtColumn, e.ItemsTotalColumn, e.DiscountsColumn, e.CurrencyColumn, e.OrderColumn, e.ChangedAtColumn,
		e.TypeColumn, e.ValueColumn, e.ItemColumn,
	}
	for _, c := range e.Columns {
		columns = append(columns, c.Column)
	}
	return columns
}

// eventLoader is implemented by senders that support bulk imports, such as *client.Client.
type eventLoader interface {
	LoadEvents(ctx context.Context, part client.ImportPart, batch client.EventImport) (client.ImportResult, error)
}

// eventParser converts lines to events. A column index of -1 means that the column is not used.
type eventParser struct {
	e Events
	*unitColumn

	id           int // the index of the column with the line's ID in the source system
	item         itemColumn
	at           *timeColumn
	changedAt    *timeColumn
	values       []*valueColumn // one for each entry of Events.Columns
	log          *eventLog      // nil unless the file is an event log, with one event per line
	money        *moneyColumns
	properties   *propertyColumns
	audit        *cellAudit
	duplicates   duplicateEvents
	orders       repeatedOrders
	example      string // a description of the first purchase
	explainsUnit bool   // example says that whole amounts are minor units

	localVersions repeatedhour.Versions
	hasSemicolons bool // semicolons separate the fields, as is usual with decimal commas
}

func pluralize(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return strconv.FormatInt(n, 10) + " " + noun + "s"
}

// bind finds the mapped columns in the header of t, and returns a parser for the lines of t.
func (e Events) bind(t *tabular.Table) (parser[client.ImportedEvent], error) {
	p := &eventParser{e: e, hasSemicolons: t.Separator == ';'}
	var errs [8]error
	p.properties, errs[5] = newPropertyColumns(t, e.mappedColumns(), e.PropertyColumns, e.mark())
	p.unitColumn, errs[0] = newUnitColumn(t, e.UnitType, e.UnitColumn, e.Reading)
	p.id, errs[1] = findOptional(t, e.IDColumn)
	p.item = itemColumn{name: e.ItemColumn, exact: e.ExactIDs}
	p.item.index, errs[6] = findOptional(t, e.ItemColumn)
	p.at, errs[2] = newTimeColumn(t, e.OccurredAtColumn, e.Reading)
	p.changedAt, errs[7] = newTimeColumn(t, e.ChangedAtColumn, e.Reading)
	if errs[2] == nil && errs[7] == nil && p.at.index >= 0 {
		p.changedAt.clock.Zone = p.at.clock.Zone // The pointer tells a local time of either column from a time with an offset.
	}
	p.money, errs[3] = newMoneyColumns(t, e)
	p.log, errs[4] = newEventLog(t, e)
	allErrs := errs[:]
	for _, c := range e.Columns {
		index, err := t.Column(c.Column)
		allErrs = append(allErrs, err)
		p.values = append(p.values, &valueColumn{EventColumn: c, index: index, mark: e.mark()})
	}
	if err := errors.Join(allErrs...); err != nil {
		return nil, err
	}
	p.audit = newCellAudit(t, p)
	return p, nil
}

// inspect examines one line to detect the columns' formats, and reports whether further lines can be skipped.
func (p *eventParser) inspect(fields []string) bool {
	p.inspectVersion(fields)
	enough := p.at.inspect(fields)
	enough = p.changedAt.inspect(fields) && enough
	for _, c := range p.values {
		enough = c.inspect(fields) && enough
	}
	enough = p.log.inspect(fields) && enough
	return p.money.inspect(fields) && enough
}

// resolveFormat ends the format detection. scannedAll is true if every line was inspected.
func (p *eventParser) resolveFormat(scannedAll bool) error {
	if p.changedAt.order == "" && !p.at.conflicts { // A file writes all of its dates in the same order.
		p.changedAt.order = p.at.order
	}
	return errors.Join(cmp.Or(p.at.resolveFormat(), p.changedAt.resolveFormat()), p.money.resolveFormat(scannedAll), p.resolveValues())
}

// normalize rewrites a line's time, amounts, properties and values so that they are unambiguous in the rejects file.
func (p *eventParser) normalize(row tabular.Row) {
	p.at.normalize(row.Fields)
	p.changedAt.normalize(row.Fields)
	p.money.spellCurrencies(row)
	p.money.normalize(row.Fields)
	p.properties.normalize(row)
	for _, c := range p.listValueColumns() {
		c.normalize(row.Fields)
	}
}

// remarks returns notes for the user about the parsed lines. Keep their wording: package feed/convert matches on
// "the first purchase", "counts once" and the flag names.
func (p *eventParser) remarks() []string {
	notes := slices.Concat(p.audit.Remarks(), p.unitColumn.remarks(), p.properties.remarks(), p.item.remarks(), p.orders.listRemarks())
	for _, c := range p.values {
		if text := c.remark(); text != "" {
			notes = append(notes, text)
		}
	}
	notes = slices.Concat(notes, p.log.listRemarks(),
		p.at.listRemarks("an event on the day of its user's exposure counts as before the exposure, and an event on the day of a stop as before the stop"),
		p.changedAt.listRemarks("a change on the day of an experiment's stop counts as before the stop"))
	if p.at.index < 0 && p.e.OccurredAt.IsZero() {
		notes = append(notes, "the rows have no time, so the events count from now, in every running experiment of their users")
	}
	if p.example != "" {
		notes = append(notes, "the first purchase is "+p.example)
	}
	return append(notes, p.duplicates.listRemarks()...)
}

// recordExample describes the first purchase. If that purchase is in a currency without minor units, the first purchase whose unit is only
// the default is described too.
func (p *eventParser) recordExample(purchase client.ImportedEvent) {
	if p.explainsUnit {
		return
	}
	var explanation string
	if purchase.ItemsTotal == nil || *purchase.ItemsTotal != 0 { // 0 is the same in both units.
		explanation = p.money.explainUnit(purchase.Currency)
	}
	if p.example == "" {
		p.example = describePurchase(purchase) + explanation
	} else if explanation != "" {
		p.example += ", and a later purchase is " + describePurchase(purchase) + explanation
	}
	p.explainsUnit = explanation != ""
}

func (p *eventParser) parse(row tabular.Row) ([]client.ImportedEvent, error) {
	fields := row.Fields
	unit, err := p.unitID(fields)
	if err != nil {
		return nil, err
	}
	item, err := p.item.read(fields)
	if err != nil {
		return nil, err
	}
	base := client.ImportedEvent{Unit: unit, Properties: p.properties.read(row, item)}
	if base.OccurredAt, err = p.at.read(fields, p.e.OccurredAt); err != nil {
		return nil, err
	}
	sourceID, err := p.sourceID(fields)
	if err != nil {
		return nil, err
	}
	var events []client.ImportedEvent
	for _, c := range p.values {
		value, happened, err := c.read(fields)
		if err != nil {
			return nil, err
		}
		if happened {
			e := base
			e.Type, e.Value = c.Type, value
			events = append(events, e)
		}
	}
	purchase, happened, err := p.readPurchase(fields, base, &events)
	if err != nil {
		return nil, err
	}
	if happened {
		if err := cmp.Or(p.money.checkCurrencies(row), p.readChangeTime(row, &purchase)); err != nil {
			return nil, err
		}
		events = append(events, purchase)
		p.recordExample(purchase)
	}
	p.audit.checkLine(fields, events)
	for i := range events {
		identity, isPurchase := events[i], happened && i == len(events)-1
		if isPurchase && p.money.order >= 0 { // The IDs of stored events depend on the cell, even if the cell is a placeholder.
			identity.OrderID = tabular.Trim(fields[p.money.order])
		}
		events[i].ID = p.eventID(sourceID, identity, isPurchase && p.log.isRefund(fields))
		p.duplicates.addEvent(sourceID, events[i])
		p.item.countMissing(events[i])
		p.orders.addEvent(events[i])
	}
	return events, nil
}

// readPurchase returns the purchase of a line, and whether the line has one. In an event log, a line of any other type
// is appended to others instead.
func (p *eventParser) readPurchase(fields []string, base client.ImportedEvent, others *[]client.ImportedEvent) (_ client.ImportedEvent, found bool, _ error) {
	if p.log == nil {
		return p.money.read(fields, base)
	}
	e, isPurchase, err := p.log.read(fields, base)
	if err != nil {
		return e, false, err
	}
	if !isPurchase {
		*others = append(*others, e)
		return e, false, nil
	}
	purchase, hasTotal, err := p.money.read(fields, base)
	switch {
	case err == nil && !hasTotal && p.money.items >= 0:
		err = fmt.Errorf("a purchase needs a total, but %s is empty", p.money.names[0])
	case err == nil && !hasTotal:
		// Package feed/convert matches on the start of this text, and replaces the text from the first flag on.
		err = fmt.Errorf("a purchase needs a total: name its column with --items-total-column, or set the event type of purchases with --purchase-type")
	case err == nil && p.log.isRefund(fields):
		err = p.log.convertToRefund(&purchase)
	}
	return purchase, hasTotal, err
}

// sourceID returns the line's ID in the source system, or "" if there is no ID column.
func (p *eventParser) sourceID(fields []string) (string, error) {
	if p.id < 0 {
		return "", nil
	}
	id := fields[p.id]
	if !p.ExactIDs {
		var err error
		if id, err = cells.ID(id); err != nil {
			return "", fmt.Errorf("%s: %w", p.e.IDColumn, err)
		}
	}
	if id == "" {
		return "", errors.New(p.e.IDColumn + " is empty")
	}
	return id, nil
}

func describePurchase(e client.ImportedEvent) string {
	text := words.Money(*e.ItemsTotal, e.Currency)
	if e.Discounts != nil && *e.Discounts != 0 {
		text += " less " + words.Money(*e.Discounts, e.Currency)
	}
	return text
}

// describe formats an event for a dry run.
func (p *eventParser) describe(e client.ImportedEvent) string {
	text := e.Unit + ": " + e.Type
	switch {
	case e.ItemsTotal != nil:
		text += " of " + describePurchase(e)
	case e.Value != nil:
		text += " " + floatText(e.Value)
	}
	if e.OccurredAt.IsZero() {
		text += ", now"
	} else {
		text += " at " + timeText(e.OccurredAt)
	}
	if e.ChangedAt.Equal(ordertable.RestatedAt()) {
		text += ", replaces the order's history"
	} else if !e.ChangedAt.IsZero() {
		text += ", changed at " + timeText(e.ChangedAt)
	}
	return text + describeProperties(e)
}

// eventID returns an ID that is the same every time the line is read. See the package comment. isRefund is true if the line has one of
// Events.RefundTypes.
func (p *eventParser) eventID(sourceID string, e client.ImportedEvent, isRefund bool) string {
	if id, err := uuid.Parse(sourceID); err == nil && len(sourceID) == 36 && p.oneEventPerLine() && e.ChangedAt.IsZero() {
		return id.String() // the service may already have the event under this ID
	}
	row := rowid.Row{
		UnitType: p.e.UnitType, Unit: e.Unit, Type: e.Type, ChangedAt: e.ChangedAt, SourceID: sourceID, IsRefund: isRefund,
		OccurredAt: e.OccurredAt, Value: e.Value, ItemsTotal: e.ItemsTotal, Discounts: e.Discounts, Currency: e.Currency, Order: e.OrderID,
	}
	if item, ok := e.Properties[client.ItemProperty].Any().(string); ok && p.e.ItemColumn != "" {
		row.Item = &item
	}
	return row.ID().String()
}

// oneEventPerLine reports whether a line yields at most one event, so that the line's ID can serve as the event's ID.
func (p *eventParser) oneEventPerLine() bool {
	return len(p.e.Columns) == 0 || len(p.e.Columns) == 1 && p.e.ItemsTotalColumn == ""
}

func timeText(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

func floatText(v *float64) string {
	if v == nil {
		return ""
	}
	return strconv.FormatFloat(*v, 'g', -1, 64)
}

func intText(v *int64) string {
	if v == nil {
		return ""
	}
	return strconv.FormatInt(*v, 10)
}
