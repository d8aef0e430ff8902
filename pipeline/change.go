package pipeline

import "time"

// Addition is a request to add or replace a sink, which is a destination of the continuous export.
//
//openapi:name SinkAddition
//openapi:schema {"required": ["to"]}
type Addition struct {
	Sink

	From    *time.Time `json:"from,omitempty"`    // Backfill only the rows that were stored at or after this time.
	Replace bool       `json:"replace,omitempty"` // Redefine an existing sink of this name, which keeps its offset.
	Force   bool       `json:"force,omitempty"`   // Add the sink even if it is unreachable.
}

// Replay is a request to send the current rows to a sink again.
//
//openapi:inline
type Replay struct {
	From *time.Time `json:"from,omitempty"` // Send only the rows that were stored at or after this time.
}

// Wait tracks whether a sink has received all changes that were committed when the wait began. The zero value is ready
// to use. A position counts changes within a generation, and a new generation begins when changes are reverted, as by a restore.
type Wait struct {
	generation, position int64 // the offset (a Place) in the change stream that the sink has to reach
	exact                bool  // position is known to cover all awaited changes
}

// Over reports whether the wait is over because the sink s has caught up. Call it repeatedly with the latest status of all sinks.
func (w *Wait) Over(sinks Sinks, s Status) bool {
	if sinks.Place == nil {
		return false
	}
	if w.generation != sinks.Place.Generation {
		*w = Wait{generation: sinks.Place.Generation, position: s.Place.Position + s.LagRows}
	}
	// At first, w.position is an estimate, because changes that had no position yet may get later positions than were
	// counted. Those changes are all numbered in one step, so the stream's latest position covers them once
	// that position has reached the estimate.
	if !w.exact && sinks.Place.Position >= w.position {
		w.position, w.exact = sinks.Place.Position, true
	}
	return w.exact && s.Copying == "" && s.Place.Position >= w.position
}
