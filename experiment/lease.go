package experiment

import (
	"fmt"
	"strings"
	"time"
)

// Limits of the duration of an SDK lease, and versions of the local evaluation protocol.
const (
	MinLease = time.Second
	MaxLease = time.Hour

	// LeaseForm is the version of the local evaluation protocol. It increases whenever a client needs new logic to
	// decide as the nodes do. A node does not grant a layer to a client whose version is too low for that layer.
	LeaseForm = 4

	testedAudienceForm = 2 // the first protocol version that supports Outcome.TestedAudience
	flagsForm          = 3 // the first protocol version that supports feature flags
	orderedRulesForm   = 4 // the first protocol version that supports positions of experiments in flags, and holds
	listsForm          = 4 // the first protocol version whose grants have ID lists, which a client may ignore
)

// Catalogue is a pseudo-layer that stands for the list of experiments. While a lease holds it, no experiment starts
// without the holder's knowledge.
const Catalogue = "*"

// Lease is a time-limited permission for an SDK process to assign units by local evaluation, in the layers that the lease holds.
//
//openapi:name ShopLease
//openapi:closed
type Lease struct {
	ID        string    `json:"id"`
	Name      string    `json:"name"`    // The name of the SDK process.
	Seconds   float64   `json:"seconds"` // The duration of the lease.
	RenewedAt time.Time `json:"renewed_at"`
	EndsAt    time.Time `json:"ends_at"`
	Holds     []string  `json:"holds"`      // The keys of the layers. * stands for the list of experiments.
	WaitedFor bool      `json:"waited_for"` // A change of the definitions is waiting until this lease releases a layer or expires.
}

// Renewal acquires, extends or releases a lease. The sender must have stored all its decisions about the layers that it
// no longer holds, and must make no further decisions about those layers.
//
//openapi:name LeaseRenewal
//openapi:closed
type Renewal struct {
	Form    int     `json:"form"`                                        // The protocol version. Version 2 adds outcome.tested_audience, 3 flags, and 4 ordered experiments.
	Name    string  `json:"name"`                                        // The name of the SDK process.
	Seconds float64 `json:"seconds" jsonschema:"minimum=1,maximum=3600"` // The duration of the lease.
	No      int64   `json:"no"`                                          // A sequence number from 1. A renewal is rejected if a later renewal has already arrived.
	End     bool    `json:"end,omitempty"`                               // Release the lease.

	Holds   map[string]int64 `json:"holds,omitempty"`   // The layers that the client still holds, with the filter numbers from the last grant.
	Version int64            `json:"version,omitempty"` // The version of the definitions from the last grant.
	Cursor  string           `json:"cursor,omitempty"`  // The cursor from the last grant.

	EvaluatedFlags []string `json:"evaluated_flags,omitempty"` // The feature flags that the application has recently requested by key.
}

// Validate returns an *InvalidError for the first invalid field.
func (r Renewal) Validate() error {
	switch {
	case r.Form < 1:
		return invalid("form", "must be 1 or more")
	case r.Name == "":
		return invalid("name", "is required: set a name that identifies the SDK process")
	case checkText(r.Name, maxOwner) != "":
		return invalid("name", "%s", checkText(r.Name, maxOwner))
	case r.Seconds < MinLease.Seconds() || r.Seconds > MaxLease.Seconds():
		return invalid("seconds", "must be between %.0f and %.0f", MinLease.Seconds(), MaxLease.Seconds())
	case r.No < 1:
		return invalid("no", "must be 1 or more")
	}
	for layer := range r.Holds {
		if layer != Catalogue && checkKey(layer) != "" {
			return invalid("holds", "%.70q is not a valid layer key", layer)
		}
	}
	return nil
}

// Grant is the response to a renewal. It carries filters: sets of 4-byte fingerprints of the units for which the client may
// need a node's decision. The fingerprints add to those of the previous grant. They replace those of a layer whose filter
// number has changed, and they replace all fingerprints if whole is true.
//
//openapi:name LeaseGrant
//openapi:closed
type Grant struct {
	Now         time.Time        `json:"now"`
	Version     int64            `json:"version"`               // The current version of the definitions.
	Definitions *Portable        `json:"definitions,omitempty"` // Absent if the client's version is current.
	Holds       map[string]int64 `json:"holds"`                 // The layers that the lease holds, each with its filter number.
	Cursor      string           `json:"cursor"`                // Send this value in the next renewal to get only newer fingerprints.
	Whole       bool             `json:"whole,omitempty"`       // The fingerprints are complete and replace all earlier fingerprints.

	People []byte `json:"people,omitempty"` // The fingerprints of testers and of merged identities.
	// By layer, the fingerprints of units whose assignment differs from the treatment that the current slots and weights give.
	Strays map[string][]byte `json:"strays,omitempty"`
	// By layer, the fingerprints of enrolled units that a targeting rule, a prerequisite, a pause or an end time might now exclude.
	Members map[string][]byte `json:"members,omitempty"`
	// By segment, the sorted 8-byte hashes of the IDs on a small list, including merged IDs. The lists are complete if the grant
	// has definitions. Otherwise, each list has only the hashes to add, and is usually empty.
	Lists ListHashes `json:"lists,omitempty"`
}

// LeasedError reports that a change was not made because SDK processes may still be evaluating the old definitions
// under a lease.
type LeasedError struct {
	Leases []Lease
	Left   time.Duration // the time until the last lease expires
}

func (e *LeasedError) Error() string {
	const maxNames = 5
	var names []string
	for _, l := range e.Leases[:min(maxNames, len(e.Leases))] {
		names = append(names, l.Name)
	}
	if more := len(e.Leases) - maxNames; more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	remaining := (e.Left + time.Second - 1).Truncate(time.Second) // Round up to a full second.
	return fmt.Sprintf("the change must wait for the SDK leases of %s, which expire in at most %s", strings.Join(names, ", "), remaining)
}

// Decided holds the treatments that an SDK process assigned to one unit by local evaluation.
type Decided struct {
	Unit       Unit
	At         time.Time
	Treatments []Given
}

// Given is one treatment that an SDK process assigned by local evaluation. Version is the version of the experiment that
// the SDK evaluated. It is not the version of the definitions that Renewal and Grant carry.
//
//openapi:inline
//openapi:closed
type Given struct {
	Experiment string `json:"experiment"`
	Run        int    `json:"run"`
	Treatment  string `json:"treatment"`
	Version    int64  `json:"version"`

	Attributes *KeptAttributes `json:"attributes,omitempty"` // The request's values of the experiment's keep_attributes.
}

// Written counts the results of storing the treatments that an SDK process assigned.
//
//openapi:name LeaseWritten
//openapi:closed
type Written struct {
	Stored    int      `json:"stored"`             // The assignments that were newly stored.
	Present   int      `json:"present"`            // The assignments that were already stored.
	Conflicts int      `json:"conflicts"`          // Another treatment was stored first. That treatment stays, and reports exclude the unit.
	Rejected  []string `json:"rejected,omitempty"` // The reason for each treatment that can never be stored.
}
