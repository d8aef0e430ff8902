package experiment

import "time"

// ImportedAssignment is an assignment that another system made.
type ImportedAssignment struct {
	Unit      Unit
	Treatment string    // key of a treatment
	At        time.Time // zero means the start of the run
}

// Validate returns an *InvalidError for the first invalid field. Unit must come from ParseUnit.
func (a ImportedAssignment) Validate(now time.Time) error {
	if reason := checkKey(a.Treatment); reason != "" {
		return invalid("treatment", "%s", reason)
	}
	switch {
	case a.At.IsZero():
	case a.At.After(now.Add(maxClockAhead)):
		return invalid("assigned_at", "is more than %s in the future", maxClockAhead)
	case a.At.Year() < 1970:
		return invalid("assigned_at", "is before 1970")
	}
	return nil
}

// AssignmentImport is a batch of assignments for the current run of Experiment.
type AssignmentImport struct {
	Experiment string
	UnitType   string
	Exposed    bool // also record an exposure at the time of each assignment
	Rows       []ImportedAssignment
}

// ImportResult counts every row of a batch exactly once: as inserted, as already present, or as rejected.
type ImportResult struct {
	Inserted int
	Present  int         // rows that were already stored
	Rejected []Rejection // sorted by row

	Corrected int      // orders whose total changed
	Moved     int      // orders whose buyer changed
	Remarks   []string // warnings about stored rows that reports may count differently than the sender expects
}

// IDOrigin says how the IDs of imported events were made, which decides whether a row can correct an order.
type IDOrigin string

// The origins of event IDs.
const (
	IDsFromSender  IDOrigin = ""        // the rows are not from a file, and only their IDs deduplicate them
	IDsFromContent IDOrigin = "content" // derived from each row's unit, time and amounts
	IDsFromColumn  IDOrigin = "column"  // derived from each row's unit and ID column
)

// Rejection says why a row of a batch was rejected.
type Rejection struct {
	Row    int // zero-based
	Reason string
}

// ImportPart identifies one part of a large import. If a part is sent again because its response was lost, it gets the
// original response.
type ImportPart struct {
	Import [16]byte // a UUID
	No     int      // from 1; parts are sent in this order
	Last   bool     // this part is the last one of the import
	IDs    IDOrigin // only for events

	DefaultTime time.Time // the time that the part's events got if their rows had none
}
