package pgcluster

import "time"

// SwitchoverImpact describes what applications would lose if the primary changed now.
type SwitchoverImpact struct {
	Unlogged     []string          `json:"unlogged,omitempty"`     // Up to 50 unlogged tables and sequences, which would be reset.
	Transactions []OpenTransaction `json:"transactions,omitempty"` // Up to 20 transactions that have been open for a second, oldest first. They would be rolled back.
}

// OpenTransaction is an application's transaction in progress.
//
//openapi:inline
type OpenTransaction struct {
	PID         int           `json:"pid"`
	Role        string        `json:"role"`
	Database    string        `json:"database"`
	Application string        `json:"application,omitempty"` // The session's application_name.
	State       string        `json:"state"`                 // The state in pg_stat_activity.
	Wrote       bool          `json:"wrote"`                 // True if the transaction has changed data.
	Age         time.Duration `json:"age_ns"`
}
