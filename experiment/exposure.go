package experiment

import "time"

// ExposureRequest confirms that a unit really saw its treatment of an experiment.
type ExposureRequest struct {
	Experiment string
	At         time.Time
	// Untrusted means that no server has stated At, because a browser sent the exposure or the request had no time. Such a time
	// is used only for the first exposure of an assignment that is already stored.
	Untrusted bool
	// Run is the number of the run whose treatment the unit saw, or 0 if the sender did not name the run.
	Run int
}

// ShowsEndedRun reports whether the unit saw the treatment of an earlier run during the current run, for example on a page that was
// still open. Such an exposure counts for neither run.
func (s *Snapshot) ShowsEndedRun(r ExposureRequest) bool {
	e := s.entries[r.Experiment]
	return e != nil && e.Run != nil && 0 < r.Run && r.Run < e.Run.No && (r.Untrusted || e.Run.StartedAt.Sub(r.At) <= ScheduleMargin)
}

// ExposureRun returns the ID of the experiment's current run, or 0 if no unit of the given type can have an assignment.
// precedesRun is true if an exposure at the given time belongs to an earlier run.
func (s *Snapshot) ExposureRun(experimentKey, unitType string, at time.Time) (runID int32, precedesRun bool) {
	e := s.entries[experimentKey]
	if e == nil || e.Run == nil || e.layer.UnitType != unitType {
		return 0, false
	}
	return e.Run.ID, e.Run.No > 1 && e.Run.StartedAt.Sub(at) > ScheduleMargin
}

// ExposureEpoch returns Definitions.ExposureEpoch.
func (s *Snapshot) ExposureEpoch() int32 { return s.source.ExposureEpoch }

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
	Pending    bool // the outcome is ExposureNotAssigned, but the exposure is kept in case an SDK delivers the assignment
}

// History holds the assignments and events of a unit.
type History struct {
	Unit          Unit
	Assignments   []PastAssignment // newest first
	Events        []Event          // newest first, up to a limit
	MoreEvents    bool             // older events exist beyond the limit
	MissingMonths []string         // the months in which events of any unit were archived or deleted
	Excluded      string           // why reports exclude the unit; empty if they include it

	// IDs lists all IDs of a merged identity, with the canonical ID first. The history then covers all of these IDs.
	IDs []Unit

	// Received holds the arrival time of each event that has an order ID. It is nil if no event has an order ID.
	Received map[EventID]time.Time

	// Imported has the events with an order ID that come from a file or a table, and not from the events API.
	Imported map[EventID]bool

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

	Attributes *KeptAttributes // nil if the experiment kept no attribute
}
