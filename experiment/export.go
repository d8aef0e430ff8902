package experiment

import "time"

// Forgotten counts the anonymized rows that remain after a unit is erased. The rows keep reports unchanged, and no
// longer identify anyone.
type Forgotten struct{ Assignments, Exposures, Events int64 }

// AssignmentRow is an exported assignment. Unit is empty if the unit was erased.
type AssignmentRow struct {
	Unit       Unit
	Experiment string
	Run        int
	Treatment  string
	Version    int64 // the version of the definition that made the assignment
	AssignedAt time.Time
	ExposedAt  *time.Time // nil until an exposure is recorded
}

// EventRow is an exported event. Its Unit is empty if the unit was erased.
type EventRow struct {
	Event
	ReceivedAt time.Time
}

// EventFilter selects the events to export. The zero value selects all events.
type EventFilter struct {
	Type     string
	From, To time.Time // the half-open range of OccurredAt; a zero time means no bound
}
