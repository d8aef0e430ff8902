// Package wire declares the JSON types that the route of SQL tracking shares with the client.
package wire

import "time"

// TrackingStatus describes the databases in which applications can call xpd.track.
type TrackingStatus struct {
	Databases []TrackedDatabase `json:"databases"` // Sorted by name.
}

// TrackedDatabase is the state of the queue in one database. Each count stops at 1,000,000.
type TrackedDatabase struct {
	Name     string              `json:"name"`
	Problem  string              `json:"problem,omitempty"` // Why xpd cannot read the queue. The counts are then unknown.
	Backlog  int64               `json:"backlog"`           // The committed rows that xpd has not stored yet.
	Oldest   time.Time           `json:"oldest,omitzero"`   // When the first row of the backlog was queued.
	Rejected int64               `json:"rejected"`          // The rows in the table xpd.rejected.
	Reasons  []TrackingRejection `json:"reasons,omitempty"` // Up to 10 reasons among the last 10,000 invalid rows and conflicting merges each, the latest first.
}

// TrackingRejection counts the rows that were rejected for the same reason.
type TrackingRejection struct {
	Reason string    `json:"reason"`
	Rows   int64     `json:"rows"`
	Latest time.Time `json:"latest"`
}
