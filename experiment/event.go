package experiment

import (
	"cmp"
	"encoding/hex"
	"maps"
	"math"
	"slices"
	"time"
)

// Event types that have a meaning in xpd. Applications define all other types.
const (
	EventPurchase = "purchase" // carries money
	EventSession  = "session"  // a visit has begun
)

// maxClockAhead limits how far a client's clock may be ahead of the node's clock.
const maxClockAhead = 5 * time.Minute

// EventID is a client-generated UUID. It is the idempotency key, so an event that is sent twice counts once.
type EventID [16]byte

// ParseEventID parses the 36-character form of a UUID. It rejects the nil UUID.
func ParseEventID(s string) (EventID, error) {
	var id EventID
	hasUUIDShape := len(s) == 36 && s[8] == '-' && s[13] == '-' && s[18] == '-' && s[23] == '-'
	if !hasUUIDShape {
		return id, invalid("id", "must be a UUID")
	}
	digits := s[:8] + s[9:13] + s[14:18] + s[19:23] + s[24:]
	if _, err := hex.Decode(id[:], []byte(digits)); err != nil || id == (EventID{}) {
		return EventID{}, invalid("id", "must be a UUID other than the nil UUID")
	}
	return id, nil
}

// String returns the 36-character form.
func (id EventID) String() string {
	h := hex.EncodeToString(id[:])
	return h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}

// MaxProperties is the maximum number of properties of an event.
const MaxProperties = 32

const (
	maxOrderBytes    = 256 // maximum length of an order ID
	maxPropertyBytes = 256
)

// The largest numbers that an event may carry, with either sign. They keep sums and squares
// finite, and are far above any real order: MaxAmount is a trillion rupiah.
const (
	MaxAmount = 100_000_000_000_000 // for ItemsTotal and Discounts, in minor units
	MaxValue  = 1e19                // any int64, such as a time in nanoseconds
)

// Sender is the kind of client and token that sent an event, which determines how far the event can be trusted. The
// numeric values are stored.
type Sender int16

// Senders, from the most trusted to the least.
const (
	SenderUnknown      Sender = 0 // an older xpd stored the event; NULL in the database
	SenderServer       Sender = 1 // an application server, or an import
	SenderSignedPage   Sender = 2 // a browser with a signed user token for this unit
	SenderUnsignedPage Sender = 3 // a browser with the public token, with which anyone can name any unit
)

// String returns the name that the API uses, "" for SenderUnknown.
func (s Sender) String() string {
	switch s {
	case SenderServer:
		return "server"
	case SenderSignedPage:
		return "signed_page"
	case SenderUnsignedPage:
		return "unsigned_page"
	case SenderUnknown:
	}
	return ""
}

// Event is something that a unit did. Money is in minor units of Currency.
//
// A unit's purchases with the same Order form one order. One of these purchases, normally the latest, determines the order's
// total (see Standing). Purchases with a negative total are refunds and are subtracted from that total.
type Event struct {
	ID         EventID
	Unit       Unit
	Type       string
	OccurredAt time.Time
	Value      *float64
	ItemsTotal *int64
	Discounts  *int64 // nil in a purchase means no discounts
	Currency   string
	Order      string // the order ID of a purchase; if empty, the purchase is its own order
	Sender     Sender // set by the service, never by the caller

	// CreatedAt is the creation stamp: when an SDK or an edge accepted the event, before any queue. It takes the place of the
	// arrival time wherever the sequence of events matters. It is zero if the sender gave no stamp.
	CreatedAt time.Time

	// ChangedAt is when a row in a table of orders got these values, if the source knows that time. A purchase with ChangedAt and an
	// order ID is an OrderVersion. Only imports and feeds pass the field. In a stored event, it is when the version took effect.
	ChangedAt time.Time

	// Properties are additional facts about the event, such as device.
	Properties map[string]Value

	// ClearedProperties names the properties that a file's row with ChangedAt removes from its order. The order keeps the other properties
	// that the row lacks, unless the list has AllProperties. The field is not stored.
	ClearedProperties []string
}

// AllProperties stands for every name in Event.ClearedProperties.
const AllProperties = "*"

// OrderVersion is the state of one row in a table of orders, as a purchase with an order ID. OccurredAt is when the order was
// placed, and CreatedAt is the time of the change, if known. A total of 0 means that the order does not count. If Properties is nil,
// the order keeps its properties. The ID is not used.
type OrderVersion struct {
	Event

	PreviousUnit Unit   // the buyer before the change, if known
	Previous     *Event // the version that an update of the row has replaced, if known
	IsInsert     bool   // the row is known to be new
}

// Validate returns an *InvalidError for the first invalid field. Unit must come from ParseUnit.
func (e Event) Validate(now time.Time) error {
	if e.ID == (EventID{}) {
		return invalid("id", "is required")
	}
	if reason := checkKey(e.Type); reason != "" {
		return invalid("type", "%s", reason)
	}
	if e.OccurredAt.IsZero() {
		return invalid("occurred_at", "is required")
	}
	if e.OccurredAt.After(now.Add(maxClockAhead)) {
		return invalid("occurred_at", "is more than %s in the future", maxClockAhead)
	}
	if e.OccurredAt.Year() < 1970 {
		return invalid("occurred_at", "is before 1970")
	}
	if !e.CreatedAt.IsZero() && e.CreatedAt.Year() < 1970 {
		return invalid("created_at", "is before 1970")
	}
	if e.ChangedAt.After(now.Add(maxClockAhead)) {
		return invalid("changed_at", "is more than %s in the future", maxClockAhead)
	}
	if !e.ChangedAt.IsZero() && e.ChangedAt.Year() < 1970 {
		return invalid("changed_at", "is before 1970")
	}
	if e.Value != nil && (math.IsNaN(*e.Value) || math.IsInf(*e.Value, 0)) {
		return invalid("value", "must be a finite number")
	}
	if e.Value != nil && math.Abs(*e.Value) > MaxValue {
		return invalid("value", "must be between -%[1]g and %[1]g", MaxValue)
	}
	if len(e.Properties) > MaxProperties {
		return invalid("properties", "must have at most %d properties", MaxProperties)
	}
	for _, name := range slices.Sorted(maps.Keys(e.Properties)) {
		if err := ValidateProperty(name, e.Properties[name]); err != nil {
			return err
		}
	}
	return e.validateMoney()
}

// ValidateProperty returns an *InvalidError with the field properties.NAME if the property's name or value is invalid.
func ValidateProperty(name string, v Value) error {
	field := "properties." + name
	if !isValueName(name) {
		return invalid(field, "the name must be 1 to %d characters from a-z, A-Z, 0-9, _, - and .", valueNameLength)
	}
	if v.IsJSON() {
		return invalid(field, "must be a string, a 64-bit number or a boolean")
	}
	reason := v.check()
	if text, ok := v.v.(string); ok {
		reason = checkText(text, maxPropertyBytes)
	}
	if reason != "" {
		return invalid(field, "%s", reason)
	}
	return nil
}

func (e Event) validateMoney() error {
	if e.Type != EventPurchase {
		switch {
		case e.ItemsTotal != nil:
			return invalid("items_total", "is only allowed in a %s event", EventPurchase)
		case e.Discounts != nil:
			return invalid("discounts", "is only allowed in a %s event", EventPurchase)
		case e.Currency != "":
			return invalid("currency", "is only allowed in a %s event", EventPurchase)
		case e.Order != "":
			return invalid("order_id", "is only allowed in a %s event", EventPurchase)
		}
		return nil
	}
	switch {
	case e.ItemsTotal == nil:
		return invalid("items_total", "is required")
	case e.Discounts != nil && *e.ItemsTotal >= 0 && *e.Discounts < 0:
		return invalid("discounts", "must not be negative, except in a refund")
	case e.Discounts != nil && *e.ItemsTotal < 0 && *e.Discounts > 0:
		return invalid("discounts", "must not be positive in a refund, which reverses the discounts")
	case !IsCurrency(e.Currency):
		return invalid("currency", "must be an ISO 4217 currency code, such as EUR")
	}
	if reason := checkText(e.Order, maxOrderBytes); reason != "" {
		return invalid("order_id", "%s", reason)
	}
	return cmp.Or(validateAmount("items_total", e.ItemsTotal), validateAmount("discounts", e.Discounts))
}

func validateAmount(field string, n *int64) error {
	if n != nil && (*n < -MaxAmount || *n > MaxAmount) {
		return invalid(field, "must be between -%[1]d and %[1]d minor units", int64(MaxAmount))
	}
	return nil
}

// EventOutcome is the result of recording a valid event.
type EventOutcome string

// Outcomes of recording an event.
const (
	EventAccepted  EventOutcome = "accepted"
	EventDuplicate EventOutcome = "duplicate"
)

// EventResult is the outcome for one event. The event is durable when the result is returned.
type EventResult struct {
	ID      EventID
	Outcome EventOutcome
}

// EventTypes lists the types of the stored events.
type EventTypes struct {
	Types    []string `json:"types"`    // Sorted by name.
	Complete bool     `json:"complete"` // False if only a sample of the events was read. Rare or new types may then be missing.
}
