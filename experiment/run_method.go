package experiment

import "time"

// RunMethod holds the statistical choices that xpd makes at the start of a run. They never change, and no outcome affects them.
//
//openapi:inline
type RunMethod struct {
	// Effects are adjusted for each unit's events in the 90 days before its exposure.
	IsAdjusted bool `json:"adjusted,omitempty"`
	// The adjustment ignores the events before this time, because they are archived or will be deleted. Absent if there is no such limit.
	HistorySince time.Time `json:"history_since,omitzero"`
	// The number of units at which the sequential test is most sensitive, unless the definition has expected_units or planned_units.
	TunedUnits int64 `json:"tuned_units,omitempty"`
}
