package experiment

import (
	"fmt"
	"strings"
	"time"
)

// Bounds of a lease.
const (
	MinLease = time.Second
	MaxLease = time.Hour

	// LeaseForm grows whenever a client must know more to decide as the nodes do. A node gives no
	// layer to a client whose form is too low for it.
	LeaseForm = 1
)

// Catalogue is held like a layer, and says that no experiment starts which its holder does not know of.
const Catalogue = "*"

// Lease lets a process decide by itself about the layers that it holds.
type Lease struct {
	ID        string    `json:"id"`
	Name      string    `json:"name"`
	Seconds   float64   `json:"seconds"`
	RenewedAt time.Time `json:"renewed_at"`
	EndsAt    time.Time `json:"ends_at"`
	Holds     []string  `json:"holds"`
	WaitedFor bool      `json:"waited_for"` // an edit needs something that it holds
}

// Renewal asks for a lease, or for more of it. Whoever sends it has written all that it decided
// about other layers than those of Holds, and decides no more about them.
type Renewal struct {
	Form    int     `json:"form"`
	Name    string  `json:"name"`
	Seconds float64 `json:"seconds"`
	No      int64   `json:"no"` // from 1; one that was overtaken by a later one is refused
	End     bool    `json:"end,omitempty"`

	// These are as the last Grant had them.
	Holds   map[string]int64 `json:"holds,omitempty"`
	Version int64            `json:"version,omitempty"`
	Cursor  string           `json:"cursor,omitempty"`
}

// Validate returns an *InvalidError for the first part that can never be accepted.
func (r Renewal) Validate() error {
	switch {
	case r.Form < 1:
		return invalid("form", "must be 1 or more")
	case r.Name == "":
		return invalid("name", "must say which process it is")
	case checkText(r.Name, maxOwner) != "":
		return invalid("name", "%s", checkText(r.Name, maxOwner))
	case r.Seconds < MinLease.Seconds() || r.Seconds > MaxLease.Seconds():
		return invalid("seconds", "must be %.0f to %.0f", MinLease.Seconds(), MaxLease.Seconds())
	case r.No < 1:
		return invalid("no", "must be 1 or more")
	}
	for layer := range r.Holds {
		if layer != Catalogue && checkKey(layer) != "" {
			return invalid("holds", "%.70q is no layer", layer)
		}
	}
	return nil
}

// Grant answers a Renewal. Its prints add to those of the Grant before, but for a layer whose
// filter has another number now, and but for all of them if it is Whole.
type Grant struct {
	Now         time.Time        `json:"now"`
	Version     int64            `json:"version"`
	Definitions *Portable        `json:"definitions,omitempty"` // nil: those of the Renewal are current
	Holds       map[string]int64 `json:"holds"`                 // the number of the filter, by layer
	Cursor      string           `json:"cursor"`
	Whole       bool             `json:"whole,omitempty"`

	People  []byte            `json:"people,omitempty"` // ids that were joined with others, and testers
	Strays  map[string][]byte `json:"strays,omitempty"` // by layer, as LayerFilter has them
	Members map[string][]byte `json:"members,omitempty"`
}

// LeasedError says that a change was not made, as processes may still decide by what it replaces.
type LeasedError struct {
	Leases []Lease
	Left   time.Duration // until the last of them ends
}

func (e *LeasedError) Error() string {
	const most = 5
	var names []string
	for _, l := range e.Leases[:min(most, len(e.Leases))] {
		names = append(names, l.Name)
	}
	if more := len(e.Leases) - most; more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return fmt.Sprintf("the change waits for %s, whose lease lasts %s more at most", strings.Join(names, ", "), (e.Left + time.Second - 1).Truncate(time.Second))
}

// Decided is what a process has given a unit by itself.
type Decided struct {
	Unit       Unit
	At         time.Time
	Treatments []Given
}

// Given is one treatment of Decided.
type Given struct {
	Experiment string `json:"experiment"`
	Run        int    `json:"run"`
	Treatment  string `json:"treatment"`
	Version    int64  `json:"version"`
}

// Written counts what became of the treatments that processes have given.
type Written struct {
	Stored    int      `json:"stored"`
	Present   int      `json:"present"`
	Conflicts int      `json:"conflicts"`          // another one was stored first: it stands, and no report counts the unit
	Rejected  []string `json:"rejected,omitempty"` // why, for each that can never be stored
}
