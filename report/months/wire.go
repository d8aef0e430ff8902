package months

import "time"

// Plan describes the work that is needed before old events can be removed.
//
//openapi:name ArchivePlan
//openapi:open
type Plan struct {
	Parts int     `json:"parts"` // The number of parts into which xpd divides the event table for archiving. Each part is read and emptied separately.
	Moved []Month `json:"moved"` // The months that were archived and have not been restored.

	Experiments []Need `json:"experiments"` // The experiments whose reports need some of the events.
}

// Need names an experiment whose reports still need some of the events that would be archived.
//
//openapi:name ArchiveNeed
//openapi:open
type Need struct {
	Experiment string    `json:"experiment"`
	Since      time.Time `json:"since"`        // The time of the earliest events that the experiment needs.
	Do         string    `json:"do,omitempty"` // The action that a user must take before archiving. Absent if xpd saves the final result automatically.

	Until time.Time `json:"until,omitzero"` // When the run stopped. Absent for a run that continues.
}

// Found holds the monthly counts and checksums of one part of the event table.
//
//openapi:name ArchiveSums
//openapi:open
type Found struct {
	Months []Month `json:"months"`
	// Further experiments that need the events, because orders of this part were corrected during their runs. Only in responses.
	Experiments []Need `json:"experiments,omitempty"`
}

// Rows holds events in the format of the archive.
//
//openapi:name ArchiveRows
//openapi:open
type Rows struct {
	// Each row has id, unit_type, unit, type, occurred_at, received_at, value, items_total, discounts, currency, order_id,
	// properties and unit_key.
	Rows []Row `json:"rows"`
}

// Names lists the months to archive.
//
//openapi:name ArchiveMonths
//openapi:open
type Names struct {
	Months []string `json:"months"`
}

// Prepared is the progress of saving final results before events are removed.
//
//openapi:name ArchivePrepared
//openapi:open
type Prepared struct {
	Kept []string `json:"kept"` // The experiments whose final results this request saved.
	Left int      `json:"left"` // The number of experiments that remain. At 0, the events can be removed.
}

// Removed is the result of removing events from one part of the event table.
//
//openapi:name RemovedEvents
//openapi:open
type Removed struct {
	Events  int64 `json:"events"`
	Changed bool  `json:"changed"` // The stored events differ from the caller's copy, so none were removed.
}

// Restored is the result of restoring archived events.
//
//openapi:name RestoredEvents
//openapi:open
type Restored struct {
	Inserted int `json:"inserted"`
	Present  int `json:"present"`          // The number of events that were already stored.
	Erased   int `json:"erased,omitempty"` // The number of events that were skipped, because their users have been erased.
}
