package experiment

import "time"

// ExposureRequest confirms that a unit really saw its treatment of an experiment.
type ExposureRequest struct {
	Experiment string
	At         time.Time
}

// ExposureOutcome is what became of a confirmation.
type ExposureOutcome string

// Outcomes of confirming an exposure.
const (
	ExposureConfirmed         ExposureOutcome = "confirmed"
	ExposureAlready           ExposureOutcome = "already"
	ExposureNotAssigned       ExposureOutcome = "not_assigned"
	ExposureUnknownExperiment ExposureOutcome = "unknown_experiment"
)

// ExposureResult tells the outcome for one request, durable when it is told. At
// is when the unit was first exposed, zero if it never was.
type ExposureResult struct {
	Experiment string
	Outcome    ExposureOutcome
	At         time.Time
}

// History is what a unit got and did.
type History struct {
	Unit        Unit
	Assignments []PastAssignment // newest first
	Events      []Event          // newest first, bounded
	MoreEvents  bool             // older events exist beyond the bound
	Excluded    string           // why no report counts the unit; empty: they do

	// IDs are all of the person's whose id Unit is, if there are several; the first one speaks
	// for the person. What is here is then of all of them.
	IDs []Unit

	// Received has when each of the Events arrived that names an order; nil if none does.
	Received map[EventID]time.Time

	Attributes map[string]Value // that feeds have brought
}

// PastAssignment is one assignment of a unit, of whatever state its experiment is in.
type PastAssignment struct {
	Experiment string
	Treatment  string
	Run        int
	Version    int64 // of the definition that drew it
	AssignedAt time.Time
	ExposedAt  *time.Time // nil until confirmed
	Unit       Unit       // the id that it was made for
}
