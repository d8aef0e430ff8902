// Package wire declares the JSON types of the experiment API that both the server and the client use. The comments on
// the types and fields are the descriptions in the OpenAPI document.
package wire

import (
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Unit is the entity that experiments randomize, such as a user, a device or a session.
//
//openapi:closed
type Unit struct {
	Type string `json:"type" jsonschema:"pattern=^[a-z0-9_-]{1\\,64}$"`
	// At most 256 bytes of UTF-8 without control characters. IDs are compared byte by byte. A JSON integer is read as its
	// digits. Placeholders such as undefined and null are rejected.
	ID string `json:"id" jsonschema:"minLength=1"`
}

// Alias merges the identities of two units of the same type.
//
//openapi:closed
type Alias struct {
	From Unit `json:"from"` // The anonymous ID.
	To   Unit `json:"to"`   // The ID after sign-in.
	// The time of the sign-in. The default is now. If either ID was erased after this time, the IDs are not merged.
	At time.Time `json:"merged_at,omitzero"`
}

// History holds the assignments and events of a unit.
type History struct {
	Unit        Unit         `json:"unit"`
	Assignments []Assignment `json:"assignments"` // The newest assignment is first.
	Events      []Event      `json:"events"`      // The newest event is first.
	MoreEvents  bool         `json:"more_events"` // The unit has older events than those listed.
	// The months in which events of any unit were archived or deleted. Such events are not listed.
	MissingMonths []string `json:"missing_months,omitempty"`
	Excluded      string   `json:"excluded,omitempty"` // The reason why reports exclude the unit, if they do.
	IDs           []Unit   `json:"ids,omitempty"`      // All IDs of a merged identity.

	// Maps the ID of each event from a browser to its sender: signed_page (with a signed user token) or unsigned_page (without).
	PageEvents map[string]string `json:"page_events,omitempty"`
	// Maps the ID of each purchase that has an order ID to its arrival time. For a purchase without created_at, the
	// arrival time decides between totals of one order that occurred at nearly the same time.
	Received map[string]time.Time `json:"received,omitempty"`
	// Maps the ID of each version of an order to the time at which the version took effect. A version replaces all totals that were sent before it.
	ValidFrom map[string]time.Time `json:"valid_from,omitempty"`
	// The IDs of the purchases with an order ID that come from a file or a table, and not from the events API.
	Imported []string `json:"imported,omitempty"`
	// The strings, numbers and booleans that feeds (scheduled imports) have loaded for the unit.
	Attributes map[string]any `json:"attributes,omitempty"`
}

// Assignment is a treatment that was assigned to a unit.
type Assignment struct {
	Experiment string     `json:"experiment"`
	Treatment  string     `json:"treatment"`
	Run        int        `json:"run"`
	Version    int64      `json:"version"`
	AssignedAt time.Time  `json:"assigned_at"`
	ExposedAt  *time.Time `json:"exposed_at,omitempty"` // Absent until an exposure is reported.
	Unit       Unit       `json:"unit,omitzero"`        // The ID that got the treatment. Only set for a merged identity.

	Attributes *experiment.KeptAttributes `json:"attributes,omitempty"` // The targeting attributes that the experiment keeps.
}

// ExportedAssignment is one row of an export of assignments. The field names are those that xpd import reads.
type ExportedAssignment struct {
	UnitType   string     `json:"unit_type"`
	Unit       string     `json:"unit"` // Empty if the unit was deleted.
	Experiment string     `json:"experiment"`
	Run        int        `json:"run"`
	Treatment  string     `json:"treatment"`
	Version    int64      `json:"version"`
	AssignedAt time.Time  `json:"assigned_at"`
	ExposedAt  *time.Time `json:"exposed_at,omitempty"` // Absent until an exposure is reported.
}

// Exclusion excludes a unit from all reports.
type Exclusion struct {
	Reason string `json:"reason" jsonschema:"minLength=1,maxLength=200"` // For example, staff.
}

// UnitsApart lists units that reports ignore: either testers or excluded units. The newest entry is first.
type UnitsApart struct {
	Units []UnitApart `json:"units"`
	More  bool        `json:"more"` // The list is truncated to the newest 10,000 entries.
}

// UnitApart is a tester with the forced treatment, or an excluded unit with the reason.
type UnitApart struct {
	Unit      Unit      `json:"unit,omitzero"` // Absent for a tester whose ID an earlier version of xpd did not store.
	Treatment string    `json:"treatment,omitempty"`
	Reason    string    `json:"reason,omitempty"`
	Since     time.Time `json:"since"`
}

// Explanation lists the checks that lead to the decision about a unit.
type Explanation struct {
	Unit     Unit                 `json:"unit"`
	Steps    []experiment.Finding `json:"steps"` // The checks in order. The last check decides.
	Decision Decision             `json:"decision"`
}

// Accounts holds an explanation of a unit's treatment for each experiment.
type Accounts struct {
	Experiments []Account `json:"experiments"`
	Warnings    []string  `json:"warnings,omitempty"`
}

// Account explains why a unit gets a treatment, or no treatment, in one experiment.
type Account struct {
	Decision      Decision         `json:"decision"`
	Name          string           `json:"name,omitempty"` // The display name of the experiment.
	TreatmentName string           `json:"treatment_name,omitempty"`
	State         experiment.State `json:"state"`
	Pending       bool             `json:"pending,omitempty"` // The treatment is not stored yet. The next request assigns it.
	Why           string           `json:"why"`               // A human-readable explanation. The wording can change.
}
