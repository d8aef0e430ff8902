package wire

import (
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// EventsRequest is a batch of events.
//
//openapi:closed
type EventsRequest struct {
	Events []Event `json:"events" jsonschema:"minItems=1,maxItems=1000"`
	// The current time on the client's clock. The node corrects the other times of the request for the clock skew.
	SentAt time.Time `json:"sent_at,omitzero"`
}

// Event is an action of a unit, such as a click or a purchase.
//
//openapi:closed
type Event struct {
	// A UUID that the client generates. An event that is sent twice is stored only once.
	ID string `json:"id" jsonschema:"format=uuid"`
	// Required in a request. The history of a unit has this field only for a merged identity.
	Unit Unit   `json:"unit,omitzero" jsonschema:"required"`
	Type string `json:"type" jsonschema:"pattern=^[a-z0-9_-]{1\\,64}$"`
	// At most 5 minutes in the future. The default is created_at, or else now.
	OccurredAt time.Time `json:"occurred_at,omitzero"`
	Value      *float64  `json:"value,omitempty" jsonschema:"format=double,minimum=-1e+19,maximum=1e+19"`
	// Required for a purchase, in minor units of the currency. A negative total is a refund.
	ItemsTotal *int64 `json:"items_total,omitempty" jsonschema:"minimum=-100000000000000,maximum=100000000000000"`
	// The discounts of a purchase, in minor units. The amount is at most zero in a refund, and otherwise at least zero.
	Discounts *int64 `json:"discounts,omitempty" jsonschema:"minimum=-100000000000000,maximum=100000000000000"`
	// Required for a purchase: an ISO 4217 code, in upper or lower case.
	Currency string `json:"currency,omitempty" jsonschema:"pattern=^[A-Za-z]{3}$"`
	// Identifies the order of a purchase. Reports use the latest total of an order, minus the refunds of the order.
	OrderID string `json:"order_id,omitempty" jsonschema:"maxLength=256"`

	// Additional properties of the event, such as the device. A string has at most 256 bytes, and null counts as absent.
	// Invalid properties are dropped with a warning.
	Properties map[string]experiment.Value `json:"properties,omitempty" jsonschema:"maxProperties=32"`

	// When the sender created the event, before any queue, in microseconds or finer. It decides which total of an order was sent last.
	// The SDKs and the edge set it. The default is the time of arrival, which always applies to events from browsers.
	CreatedAt time.Time `json:"created_at,omitzero"`
}

// EventsResponse reports the results of a batch of events.
type EventsResponse struct {
	Accepted  int           `json:"accepted"`
	Duplicate int           `json:"duplicate"`
	Rejected  int           `json:"rejected"`
	Warnings  []string      `json:"warnings,omitempty"` // Possible mistakes in the request.
	Results   []EventResult `json:"results"`            // One result for each event, in the order of the request.
}

// EventRejected is the result of an invalid event, which was not stored.
const EventRejected experiment.EventOutcome = "rejected"

// EventResult is the result for one event.
type EventResult struct {
	ID     string                  `json:"id,omitempty"`
	Result experiment.EventOutcome `json:"result"`
	Reason string                  `json:"reason,omitempty"` // Why the field is invalid.
	// The invalid field of a rejected event, such as events[3].unit.id. For other events, the first dropped property.
	Field string `json:"field,omitempty"`
}
