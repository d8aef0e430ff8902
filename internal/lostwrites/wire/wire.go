// Package wire declares the JSON types that the routes for lost writes share with the client.
package wire

import "time"

// The outcomes of a lost write. The writes with any other outcome than the first two are listed.
const (
	Recovered   = "recovered"
	Present     = "present"
	Conflicting = "conflicting"
	Erased      = "erased"
	Definition  = "lost_definition"
	FromSQL     = "from_sql"
	NewAccount  = "new_account"
	Order       = "order_version"
	Removed     = "removed_month"
	Rejected    = "rejected"
)

// Explain returns the meaning of an outcome, and what an operator can do.
func Explain(outcome string) string {
	return map[string]string{
		Recovered:   "stored again",
		Present:     "the cluster already had the row",
		Conflicting: "the unit has another treatment or identity by now, and keeps it",
		Erased:      "the user was erased",
		Definition:  "a lost change of a definition, or a row that depends on one; repeat the change if you need it",
		FromSQL:     "from xpd.track or a query feed; the application's transaction may be lost too",
		NewAccount:  "a merge into a new account, whose number may belong to another user by now; repeat the merge if it does not",
		Order:       "a version of an order; tables report their orders again, but you must repeat an import",
		Removed:     "the event's month was archived or has expired",
		Rejected:    "the run does not accept the row",
	}[outcome]
}

// RecoveryList lists the recoveries of lost writes.
type RecoveryList struct {
	Recoveries []Recovery `json:"recoveries"` // The oldest recovery is first.
}

// Recovery describes the writes that one node has saved before it rejoined the cluster.
//
//openapi:name WriteRecovery
type Recovery struct {
	ID         string          `json:"id"`
	Node       string          `json:"node"`
	Fork       string          `json:"fork"` // The timeline and the LSN at which the node left the cluster's history.
	SavedAt    time.Time       `json:"saved_at"`
	Rows       int64           `json:"rows"`                 // The number of saved rows.
	Uploaded   int64           `json:"uploaded"`             // The number of rows that have reached the primary.
	Processed  int64           `json:"processed"`            // The number of rows that have an outcome.
	FinishedAt time.Time       `json:"finished_at,omitzero"` // When the last row was processed.
	Counts     []RecoveryCount `json:"counts"`
}

// RecoveryCount counts the rows of one kind that have the same outcome.
type RecoveryCount struct {
	Kind    string `json:"kind"`    // One of change, merge, assignment, conflict, exposure and event.
	Outcome string `json:"outcome"` // The value recovered or present, or the reason why the rows were left out.
	Rows    int64  `json:"rows"`
}

// LostWritePage has some of the rows that a recovery has left out.
type LostWritePage struct {
	Rows []LostWrite `json:"rows"`
	Next int64       `json:"next,omitempty"` // The parameter "from" for the next page. It is absent on the last page.
}

// LostWrite is a row that a recovery has left out.
type LostWrite struct {
	Kind    string         `json:"kind"`
	Outcome string         `json:"outcome"`
	Data    map[string]any `json:"data"` // The fields of the row, which depend on the kind.
}
