package experiment

import "time"

// ExposureRequest confirms that a unit really saw its treatment of an experiment.
type ExposureRequest struct {
	Experiment string
	At         time.Time
}

// ExposureOutcome is the result of reporting an exposure.
type ExposureOutcome string

// Outcomes of confirming an exposure.
const (
	ExposureConfirmed         ExposureOutcome = "confirmed" // the unit's first exposure was recorded
	ExposureAlready           ExposureOutcome = "already"   // the unit already had an exposure
	ExposureNotAssigned       ExposureOutcome = "not_assigned"
	ExposureUnknownExperiment ExposureOutcome = "unknown_experiment"
)

// ExposureResult is the outcome for one request. The exposure is durable when the result is returned. At is the time of
// the unit's first exposure, or zero if there is none.
type ExposureResult struct {
	Experiment string
	Outcome    ExposureOutcome
	At         time.Time
}

// History holds the assignments and events of a unit.
type History struct {
	Unit        Unit
	Assignments []PastAssignment // newest first
	Events      []Event          // newest first, up to a limit
	MoreEvents  bool             // older events exist beyond the limit
	Excluded    string           // why reports exclude the unit; empty if they include it

	// IDs lists all IDs of a merged identity, with the canonical ID first. The history then covers all of these IDs.
	IDs []Unit

	// Received holds the arrival time of each event that has an order ID. It is nil if no event has an order ID.
	Received map[EventID]time.Time

	Attributes map[string]Value // the attributes that feeds (scheduled imports) have loaded
}

// PastAssignment is an assignment of a unit, regardless of the experiment's state.
type PastAssignment struct {
	Experiment string
	Treatment  string
	Run        int
	Version    int64 // the version of the definition that made the assignment
	AssignedAt time.Time
	ExposedAt  *time.Time // nil until an exposure is recorded
	Unit       Unit       // the ID for which the assignment was made
}
