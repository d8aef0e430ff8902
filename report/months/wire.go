package months

import "time"

// Plan is what stands between the events before a month and their removal.
type Plan struct {
	Parts int     `json:"parts"` // of the table of events: each is read, and emptied, by itself
	Moved []Month `json:"moved"` // what has left the database, and not come back

	// Experiments are those whose reports need some of the events.
	Experiments []Need `json:"experiments"`
}

// Need is an experiment that needs events.
type Need struct {
	Experiment string    `json:"experiment"`
	Since      time.Time `json:"since"` // the earliest events that it needs
	// Do is what has to be done first. It is empty if the service keeps the sums by itself.
	Do string `json:"do,omitempty"`
}

// Found is what a part of the table has.
type Found struct {
	Months []Month `json:"months"`
}

// Rows are events.
type Rows struct {
	Rows []Row `json:"rows"`
}

// Names are months that shall leave the database.
type Names struct {
	Months []string `json:"months"`
}

// Prepared says how far the service is with what has to be done before events are removed.
type Prepared struct {
	Kept []string `json:"kept"` // experiments whose sums were kept now
	Left int      `json:"left"` // experiments that are still to come; 0: events may be removed
}

// Removed is what became of the events of a part.
type Removed struct {
	Events  int64 `json:"events"`
	Changed bool  `json:"changed"` // they are others than the caller has, and all are still there
}

// Restored is what became of events that came back.
type Restored struct {
	Inserted int `json:"inserted"`
	Present  int `json:"present"` // were there
}
