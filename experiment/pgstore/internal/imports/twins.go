package imports

import (
	"cmp"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/internal/rowid"
)

// A row's twin is a stored event of the same user with the row's type, time and amounts, but with another event ID. An event gets another ID
// if the event came through the API, if a file is loaded with other columns, or if the source has given the row to another ID of the user.
// An application rarely gives an event exactly the time that its table has, so the times of an order's events may differ.

// sameDayWithin is the largest difference between the times that two sources give to one order or one refund. One source may have only the date.
const sameDayWithin = 24 * time.Hour

// isPrecise reports whether a timestamp is unlikely to be a date or an hour.
func isPrecise(at time.Time) bool { return !rowid.MayBeDate(at) }

// twinProperty has the ID of the twin of a skipped row. Such a row is stored as a voided event, so that later batches know the pair.
const twinProperty = rowid.RepeatsProperty

// sharedFields has the fields that a row shares with its twins, apart from the user and the time.
type sharedFields struct {
	eventType, currency   string
	itemsTotal, discounts int64
}

func fieldsOf(e *experiment.Event) sharedFields {
	return sharedFields{e.Type, e.Currency, valueOrZero(e.ItemsTotal), valueOrZero(e.Discounts)}
}

// matchAmountsOf reports whether a row has these amounts, apart from discounts that the row does not state.
func (f sharedFields) matchAmountsOf(e *experiment.Event) bool {
	if e.Discounts == nil {
		f.discounts = 0
	}
	return f == fieldsOf(e)
}

// valueOf returns a copy of the value by which e is compared. Files give purchases no value.
func valueOf(e *experiment.Event) *float64 {
	if e.Value == nil || e.ItemsTotal != nil {
		return nil
	}
	return new(*e.Value)
}

// twin is a stored event that a row may repeat.
type twin struct {
	id                        experiment.EventID
	unit                      experiment.UnitKey
	fields                    sharedFields
	at, receivedAt, createdAt time.Time
	order, item               string
	value                     *float64

	isFromBrowser, isVersion bool
	hasDerivedID             bool // xpd has derived the event's ID
	isOwn                    bool // the event has the unit that the row names
	hasContentID             bool // a file without event IDs has stored the event under that unit
}

// isFromAPI reports whether an application has sent the event. Release 0.5 did not mark the IDs that an application derived, but a
// file's row has no creation stamp.
func (t twin) isFromAPI() bool { return !t.isVersion && (!t.hasDerivedID || !t.createdAt.IsZero()) }

// listContentIDs returns the IDs that files without event IDs give to e. A file may lack the columns for the order ID, the item and the value.
func listContentIDs(e *experiment.Event, item string) (ids []experiment.EventID) {
	row := rowid.Row{UnitType: e.Unit.Type, Unit: e.Unit.ID, Type: e.Type, OccurredAt: e.OccurredAt, ItemsTotal: e.ItemsTotal, Discounts: e.Discounts, Currency: e.Currency}
	for _, row.Value = range slices.Compact([]*float64{e.Value, nil}) {
		for _, row.Order = range slices.Compact([]string{e.Order, ""}) {
			for _, name := range slices.Compact([]string{item, ""}) {
				if row.Item = nil; name != "" {
					row.Item = &name
				}
				ids = append(ids, experiment.EventID(row.ID()))
			}
		}
	}
	return ids
}

// hasContentID reports whether a file without event IDs has given e its ID.
func hasContentID(e *experiment.Event, item string) bool {
	return slices.Contains(listContentIDs(e, item), e.ID)
}

func itemOf(e *experiment.Event) string {
	item, _ := e.Properties["item"].Any().(string)
	return item
}

// storedTwins describes the stored events near some rows. The keys have the unit that a row names.
type storedTwins struct {
	bySecond  map[secondKey][]twin
	byOrder   map[orderKey][]twin                       // the purchases of each order, including voided purchases
	ofSkipped map[experiment.EventID]experiment.EventID // the twin of each row that an earlier batch has skipped
	claims    map[experiment.EventID][]skippedRow       // the rows that each twin stands for
	isCounted map[experiment.EventID]bool               // the rows of the batch that a file has stored, and that are not voided
	hasRow    map[rowKey]bool                           // the events without an order that files without event IDs have stored
}

// rowKey has the fields of a row's derived ID that a corrected value or amount leaves unchanged.
type rowKey struct {
	unit            experiment.UnitKey
	eventType, item string
	microsecond     int64
}

type secondKey struct {
	unit   experiment.UnitKey
	second int64
	fields sharedFields
}

type orderKey struct {
	unit  experiment.UnitKey
	order string
}

// skippedRow is a row that an earlier batch has skipped.
type skippedRow struct {
	at          time.Time
	hasSourceID bool
}

func newStoredTwins() storedTwins {
	return storedTwins{
		bySecond: map[secondKey][]twin{}, byOrder: map[orderKey][]twin{}, ofSkipped: map[experiment.EventID]experiment.EventID{},
		claims: map[experiment.EventID][]skippedRow{}, isCounted: map[experiment.EventID]bool{}, hasRow: map[rowKey]bool{},
	}
}

func (s storedTwins) add(unit experiment.UnitKey, t twin) {
	key := secondKey{unit, t.at.Unix(), t.fields}
	s.bySecond[key] = append(s.bySecond[key], t)
	if t.order != "" {
		s.byOrder[orderKey{unit, t.order}] = append(s.byOrder[orderKey{unit, t.order}], t)
	} else if t.hasContentID {
		s.hasRow[rowKey{unit, t.fields.eventType, t.item, t.at.UnixMicro()}] = true
	}
}

// mayCorrectRow reports whether a new row has the unit, the type and the time of a stored row.
func (s storedTwins) mayCorrectRow(r eventRow) bool {
	_, isStored := s.isCounted[r.id]
	return !isStored && s.hasRow[rowKey{r.unit, r.event.Type, itemOf(r.event), r.event.OccurredAt.UnixMicro()}]
}

// listTwins returns the events that a row may repeat. For the refund of an order, the closest event is first.
func (s storedTwins) listTwins(r eventRow) []twin {
	second, fields := r.event.OccurredAt.Unix(), fieldsOf(r.event)
	twins := s.bySecond[secondKey{r.unit, second, fields}]
	if !isOrderRefund(r.event) {
		return twins
	}
	twins = slices.Clone(twins)
	for _, t := range s.byOrder[orderKey{r.unit, r.event.Order}] {
		isListed := t.fields == fields && t.at.Unix() == second
		if !isListed && t.isFromAPI() && !t.isFromBrowser && t.fields.matchAmountsOf(r.event) && t.distanceFrom(r) <= sameDayWithin {
			twins = append(twins, t)
		}
	}
	slices.SortStableFunc(twins, func(a, b twin) int { return cmp.Compare(a.distanceFrom(r), b.distanceFrom(r)) })
	return twins
}

func (t twin) distanceFrom(r eventRow) time.Duration { return t.at.Sub(r.event.OccurredAt).Abs() }

// distanceFrom returns the time between a row and its first twin. The row must have a twin.
func (s storedTwins) distanceFrom(r eventRow) time.Duration { return s.listTwins(r)[0].distanceFrom(r) }

// limitMatch returns the best match that a twin can have with a row, given the skipped rows that the twin stands for. Such a row can be the
// row r with other columns.
func (s storedTwins) limitMatch(t twin, r eventRow, origin experiment.IDOrigin) matchLevel {
	limit := sameEvent
	for _, c := range s.claims[t.id] {
		if c.hasSourceID && origin == experiment.IDsFromColumn || s.isCounted[r.id] {
			return separateEvents
		} else if !canBeSameTime(c.at, r.event.OccurredAt) {
			limit = possiblySameEvent
		}
	}
	return limit
}

// canBeSameTime reports whether two times are equal, or would be equal if a source had not dropped the fraction of one time.
func canBeSameTime(a, b time.Time) bool {
	return a.UnixMicro() == b.UnixMicro() || a.Unix() == b.Unix() && (a.Nanosecond() == 0 || b.Nanosecond() == 0)
}

// matchLevel says whether a row and a twin are the same event.
type matchLevel int

const (
	separateEvents matchLevel = iota
	possiblySameEvent
	sameEvent
)

// hasOtherDetails reports whether the twin and a row differ in an optional field that both have.
func (t twin) hasOtherDetails(e *experiment.Event) bool {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	value := valueOf(e)
	return differ(t.order, e.Order) || differ(t.item, itemOf(e)) || t.value != nil && value != nil && *t.value != *value
}

// compareWith returns how well the twin matches a row whose event ID has the given origin.
func (t twin) compareWith(r eventRow, origin experiment.IDOrigin) matchLevel {
	e := r.event
	isSameTime := t.at.UnixMicro() == e.OccurredAt.UnixMicro()
	isRefundWithoutOrder := e.Order == "" && valueOrZero(e.ItemsTotal) < 0
	allowsSkew := isOrderRefund(e) && t.order != "" && t.isFromAPI()
	if isDetachedRefund(e) {
		origin = experiment.IDsFromColumn
	}
	switch {
	case t.hasOtherDetails(e), !allowsSkew && !canBeSameTime(t.at, e.OccurredAt):
		return separateEvents
	case origin == experiment.IDsFromColumn && t.isOwn && !t.hasContentID && t.order == e.Order && (!t.isFromAPI() || !ordertable.LooksDerived(r.id)):
		return separateEvents // The source has given the events different IDs.
	case isRefundWithoutOrder && t.order != "":
		return possiblySameEvent // The twin may name an unknown order, and then counts nowhere.
	case t.hasContentID && isSameTime && (isPrecise(e.OccurredAt) || (t.value == nil) == (valueOf(e) == nil)):
		return sameEvent
	case e.Order == "" && !isSameTime && !t.isFromAPI():
		return possiblySameEvent // A file with fractions of a second can have both events.
	case isOrderRefund(e) && t.order != "", isPrecise(e.OccurredAt) && (origin == experiment.IDsFromContent || e.Order != ""):
		return sameEvent
	}
	return possiblySameEvent
}

// isDetachedRefund reports whether a refund without an order has an ID that its content does not explain. A feed with own_refunds derives the
// ID from the refund's number, and then drops the number.
func isDetachedRefund(e *experiment.Event) bool {
	return e.Order == "" && valueOrZero(e.ItemsTotal) < 0 && !hasContentID(e, itemOf(e))
}
