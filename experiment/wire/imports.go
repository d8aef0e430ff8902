package wire

import (
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Size limits of one request: a batch of a small import, or a part of a bulk import. The byte limits apply to the body.
const (
	MaxImportRows  = 10_000
	MaxImportBytes = 1 << 20
	MaxPartRows    = 50_000
	MaxPartBytes   = 8 << 20
)

// ImportAssignmentsRequest is a batch of assignments for the current run of an experiment.
//
//openapi:closed
type ImportAssignmentsRequest struct {
	Experiment string `json:"experiment"`
	UnitType   string `json:"unit_type"` // The unit type of the experiment's layer.
	// The units were also exposed at the time of their assignment.
	Exposed bool               `json:"exposed" jsonschema:"optional,default=false"`
	Rows    []ImportAssignment `json:"rows" jsonschema:"minItems=1,maxItems=10000"`
}

// ImportAssignment is an assignment that another system made.
//
//openapi:closed
type ImportAssignment struct {
	Unit       string    `json:"unit" jsonschema:"maxLength=256"`
	Treatment  string    `json:"treatment"`
	AssignedAt time.Time `json:"assigned_at,omitzero"` // The default is the start of the run.
}

// ImportEventsRequest is a batch of events of units that have the same type.
//
//openapi:closed
type ImportEventsRequest struct {
	UnitType string        `json:"unit_type"`
	Rows     []ImportEvent `json:"rows" jsonschema:"minItems=1,maxItems=10000"`
}

// ImportEvent is an event that another system recorded.
//
//openapi:closed
type ImportEvent struct {
	ID         string    `json:"id" jsonschema:"format=uuid"`
	Unit       string    `json:"unit" jsonschema:"maxLength=256"`
	Type       string    `json:"type"`
	OccurredAt time.Time `json:"occurred_at,omitzero"` // The default is now.
	Value      *float64  `json:"value,omitempty" jsonschema:"format=double,minimum=-1e+19,maximum=1e+19"`
	// The total of a purchase, in minor units of the currency. A negative total is a refund.
	ItemsTotal *int64 `json:"items_total,omitempty" jsonschema:"minimum=-100000000000000,maximum=100000000000000"`
	// The discounts of a purchase, in minor units of the currency.
	Discounts *int64 `json:"discounts,omitempty" jsonschema:"minimum=-100000000000000,maximum=100000000000000"`
	Currency  string `json:"currency,omitempty"`
	OrderID   string `json:"order_id,omitempty" jsonschema:"maxLength=256"` // Only allowed in a purchase.
	// When the order got this row's values. The row is then a version of its order: occurred_at is the time of placing, and id is
	// ignored. The field has no effect unless the row has an order_id and a total of at least 0.
	ChangedAt time.Time `json:"changed_at,omitzero"`
	// With changed_at: the properties that the order no longer has, or * for all that the row lacks. The order keeps its other properties.
	ClearedProperties []string `json:"cleared_properties,omitempty"`

	// Additional properties of the event, such as the device.
	Properties map[string]experiment.Value `json:"properties,omitempty" jsonschema:"maxProperties=32"`
}

// ImportResponse counts each row of a batch as inserted, present or rejected.
type ImportResponse struct {
	Inserted int               `json:"inserted"`
	Present  int               `json:"present"` // The number of rows that were already stored, or that the batch repeats.
	Rejected []ImportRejection `json:"rejected"`
	Warnings []string          `json:"warnings,omitempty"` // Warnings about IDs that many users may share, and about dropped properties.

	// The remaining fields are only set for rows with changed_at, and for a part that has the header X-Xpd-Event-Ids.

	Corrected int      `json:"corrected,omitempty"` // The number of orders whose total changed.
	Moved     int      `json:"moved,omitempty"`     // The number of orders whose buyer changed.
	Remarks   []string `json:"remarks,omitempty"`   // Warnings about stored rows that may affect reports differently than the sender expects.
}

// ImportRejection gives the reason why a row was not stored.
//
//openapi:closed
type ImportRejection struct {
	Row    int    `json:"row"` // The index of the row, from 0.
	Reason string `json:"reason"`
}
