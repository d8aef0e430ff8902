package csvimport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// Events says how lines are read as events. Each of Columns, and the money columns
// together, may give one event for a line.
type Events struct {
	UnitType   string
	UnitColumn string
	IDColumn   string `json:",omitempty"` // the source's own id of a line

	OccurredAtColumn string    `json:",omitempty"`
	OccurredAt       time.Time `json:",omitzero"` // of all lines; zero, without a column too: when it is stored

	Columns []EventColumn `json:",omitempty"`

	// Of a log, where every line is one event, of the type in TypeColumn or of Type. Those that
	// it calls PurchaseType, or purchase, have money.
	Type         string `json:",omitempty"`
	TypeColumn   string `json:",omitempty"`
	PurchaseType string `json:",omitempty"`
	ValueColumn  string `json:",omitempty"`

	// A purchase, if ItemsTotalColumn is named and its cell is not empty. Amounts
	// are whole minor units, such as 1999, or have a fraction, such as 19.99.
	ItemsTotalColumn string `json:",omitempty"`
	DiscountsColumn  string `json:",omitempty"`
	CurrencyColumn   string `json:",omitempty"`
	Currency         string `json:",omitempty"` // of all lines
	OrderColumn      string `json:",omitempty"` // id of the order that a purchase belongs to

	PropertyColumns []string `json:",omitempty"` // besides those that say so by their names
	ItemColumn      string   `json:",omitempty"` // becomes the property item, as text; the only one that tells events apart

	Reading
}

// EventSender stores a batch. *client.Client is one.
type EventSender interface {
	ImportEvents(ctx context.Context, batch client.EventImport) (client.ImportResult, error)
}

// ImportEvents imports the events in a file.
func ImportEvents(ctx context.Context, to EventSender, o Options, e Events) (Result, error) {
	if len(e.Columns) == 0 && e.ItemsTotalColumn == "" && e.Type == "" && e.TypeColumn == "" {
		return Result{}, errors.New("no column is named that holds events")
	}
	if err := e.validate(); err != nil {
		return Result{}, err
	}
	p := plan[client.ImportedEvent]{
		name:    e,
		columns: e.named(),
		objects: []string{propertiesColumn},
		bind:    e.bind,
		send: func(ctx context.Context, rows []client.ImportedEvent) (client.ImportResult, error) {
			return to.ImportEvents(ctx, client.EventImport{UnitType: e.UnitType, Rows: rows})
		},
	}
	if loader, ok := to.(eventLoader); ok {
		p.extra = propertyBytes
		p.load = func(ctx context.Context, part client.ImportPart, rows []client.ImportedEvent) (client.ImportResult, error) {
			return loader.LoadEvents(ctx, part, client.EventImport{UnitType: e.UnitType, Rows: rows})
		}
	}
	return run(ctx, o, p)
}

// named returns the columns that somebody has named; empty ones are none.
func (e Events) named() []string {
	columns := []string{e.UnitColumn, e.IDColumn, e.OccurredAtColumn, e.ItemsTotalColumn, e.DiscountsColumn, e.CurrencyColumn, e.OrderColumn, e.TypeColumn, e.ValueColumn, e.ItemColumn}
	for _, c := range e.Columns {
		columns = append(columns, c.Column)
	}
	return columns
}

// eventLoader is an EventSender that takes larger parts. *client.Client is one.
type eventLoader interface {
	LoadEvents(ctx context.Context, part client.ImportPart, batch client.EventImport) (client.ImportResult, error)
}

// eventParser knows the places of the columns; -1 is none.
type eventParser struct {
	e Events
	*unitColumn

	id         int
	item       itemColumn
	at         *timeColumn
	values     []*valueColumn
	log        *typedLines
	money      *moneyColumns
	properties *propertyColumns
	seen       map[uint64]struct{} // ids without a source's own, to count repeats
	repeats    int64
	example    string // the first purchase
}

func counted(n int64, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return strconv.FormatInt(n, 10) + " " + what + "s"
}

// maxSeen bounds the memory for repeats.
const maxSeen = 1 << 20

func (e Events) bind(t *tabular.Table) (parser[client.ImportedEvent], error) {
	p := &eventParser{e: e, seen: map[uint64]struct{}{}}
	var errs [7]error
	p.properties, errs[5] = newPropertyColumns(t, e.named(), e.PropertyColumns)
	p.unitColumn, errs[0] = newUnitColumn(t, e.UnitType, e.UnitColumn, e.Reading)
	p.id, errs[1] = findOptional(t, e.IDColumn)
	p.item = itemColumn{name: e.ItemColumn, exact: e.ExactIDs}
	p.item.place, errs[6] = findOptional(t, e.ItemColumn)
	p.at, errs[2] = newTimeColumn(t, e.OccurredAtColumn, e.Reading)
	p.money, errs[3] = newMoneyColumns(t, e)
	p.log, errs[4] = newTypedLines(t, e)
	all := errs[:]
	for _, c := range e.Columns {
		place, err := t.Column(c.Column)
		all = append(all, err)
		p.values = append(p.values, &valueColumn{EventColumn: c, place: place, mark: e.mark()})
	}
	return p, errors.Join(all...)
}

func (p *eventParser) look(fields []string) bool {
	enough := p.at.look(fields)
	for _, c := range p.values {
		enough = c.look(fields) && enough
	}
	enough = p.log.look(fields) && enough
	return p.money.look(fields) && enough
}

func (p *eventParser) settle(all bool) error {
	for _, c := range p.values {
		c.settle()
	}
	p.log.settle()
	return errors.Join(p.at.settle(), p.money.settle(all))
}

func (p *eventParser) restate(fields []string) {
	p.at.restate(fields)
	p.money.restate(fields)
}

func (p *eventParser) remarks() []string {
	all := slices.Concat(p.unitColumn.remarks(), p.properties.remarks(), p.item.remarks())
	for _, c := range p.values {
		if text := c.remark(); text != "" {
			all = append(all, text)
		}
	}
	if text := p.log.remark(); text != "" {
		all = append(all, text)
	}
	if p.example != "" {
		all = append(all, "the first purchase is "+p.example)
	}
	if p.repeats > 0 {
		all = append(all, counted(p.repeats, "event")+" said the same as an earlier one, which counts once: "+
			"if each of them happened, tell them apart by --event-id-column or --occurred-at-column, or the lines of an order by --item-column")
	}
	return all
}

func (p *eventParser) parse(fields []string) ([]client.ImportedEvent, error) {
	unit, err := p.unitID(fields)
	if err != nil {
		return nil, err
	}
	item, err := p.item.read(fields)
	if err != nil {
		return nil, err
	}
	base := client.ImportedEvent{Unit: unit, Properties: p.properties.read(fields, item)}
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
	purchase, happened, err := p.purchaseOr(fields, base, &events)
	if err != nil {
		return nil, err
	}
	if happened {
		events = append(events, purchase)
		if p.example == "" {
			p.example = describePurchase(purchase)
		}
	}
	for i := range events {
		events[i].ID = p.eventID(sourceID, events[i])
		p.count(sourceID, events[i].ID)
		p.item.count(events[i])
	}
	return events, nil
}

// purchaseOr returns the purchase of a line. Of a log it adds any other event to others.
func (p *eventParser) purchaseOr(fields []string, base client.ImportedEvent, others *[]client.ImportedEvent) (client.ImportedEvent, bool, error) {
	if p.log == nil {
		return p.money.read(fields, base)
	}
	e, bought, err := p.log.read(fields, base)
	if err != nil {
		return e, false, err
	}
	if !bought {
		*others = append(*others, e)
		return e, false, nil
	}
	purchase, paid, err := p.money.read(fields, base)
	if err == nil && !paid {
		err = fmt.Errorf("a purchase needs a total: name its column by --items-total-column, or what purchases are called by --purchase-type")
	}
	return purchase, paid, err
}

// sourceID returns "" if the lines have none of their own.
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

// count counts events that are one with an earlier one, as far as memory allows.
func (p *eventParser) count(sourceID, id string) {
	if sourceID != "" || len(p.seen) >= maxSeen {
		return
	}
	sum := uuid.MustParse(id) // made by eventID
	short := binary.BigEndian.Uint64(sum[:])
	if _, repeated := p.seen[short]; repeated {
		p.repeats++
	}
	p.seen[short] = struct{}{}
}

func describePurchase(e client.ImportedEvent) string {
	text := words.Money(*e.ItemsTotal, e.Currency)
	if e.Discounts != nil && *e.Discounts != 0 {
		text += " less " + words.Money(*e.Discounts, e.Currency)
	}
	return text
}

// describe says what an event is, for people.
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
	return text + describeProperties(e)
}

// eventNamespace keeps the ids of imported events apart from other version 5
// UUIDs. Changing it would import everything a second time.
const eventNamespace = "6f0e0d5a-9d0b-4c39-8c7e-0f6f3a7b1c55"

// eventID returns the same id whenever the line is read again; see the package
// comment. Fields are length-prefixed, so that no two lists of them look alike. Properties do
// not count, but for that of ItemColumn: a later file may tell more of them about the same event.
func (p *eventParser) eventID(sourceID string, e client.ImportedEvent) string {
	if id, err := uuid.Parse(sourceID); err == nil && len(sourceID) == 36 && p.oneEventPerLine() {
		return id.String() // the service may know the event already
	}
	fields := []string{p.e.UnitType, e.Unit, e.Type, sourceID}
	if sourceID == "" {
		fields = append(fields, timeText(e.OccurredAt), floatText(e.Value), intText(e.ItemsTotal), intText(e.Discounts), e.Currency)
		if e.OrderID != "" {
			fields = append(fields, e.OrderID)
		}
	}
	if item, ok := e.Properties[client.ItemProperty].Any().(string); ok && p.e.ItemColumn != "" {
		fields = append(fields, client.ItemProperty, item)
	}
	var name []byte
	for _, f := range fields {
		name = binary.AppendUvarint(name, uint64(len(f)))
		name = append(name, f...)
	}
	return uuid.NewSHA1(uuid.MustParse(eventNamespace), name).String()
}

// oneEventPerLine reports whether the id of a line can be that of its event.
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
