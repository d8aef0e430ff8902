package pgcluster

// PartialRecord is a WAL record of which a standby has received only the beginning. The standby drops such a record when it
// restarts, is promoted or follows a new timeline.
//
//openapi:inline
type PartialRecord struct {
	Start    LSN      `json:"start"`    // The end of the last complete record.
	Received Position `json:"received"` // The end of the standby's WAL when the record was found.
}
