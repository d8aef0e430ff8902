// Package inputs tells whether the inputs of a stored result have changed since its computation.
//
// A transaction that imports, corrects or erases data records a change in the table input_change, as its last write. A computation
// notes which inputs it reads, and the latest changes that its snapshot includes. The result is outdated once one of those inputs has
// a later change, which the SQL function missed_changes finds. Live traffic records nothing there, because it is continuous. The SQL
// function count_changes counts all changed rows instead, without regard to the results that they affect.
package inputs

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
)

// Kind is a kind of input. The values are stored.
type Kind string

// The kinds of input.
const (
	Events      Kind = "events"
	Assignments Kind = "assignments" // with their exposures and conflicts; the subject is a run
	Attributes  Kind = "attributes"  // the subject is the name of an attribute
	Exclusions  Kind = "exclusions"
	Erasures    Kind = "erasures" // the subject is the name of an attribute that an erased user had, or empty
	// Retractions are voided events and changed exclusions, and the subject is a run. They outdate the run's interim analyses, which
	// ignore all other changes.
	Retractions Kind = "retractions"
)

// Input is data that a result depends on.
type Input struct {
	Kind    Kind      `json:"kind"`
	Subject string    `json:"subject,omitempty"` // empty selects all subjects
	Until   time.Time `json:"until,omitzero"`    // later rows do not affect the result; zero means no limit
	// IsPersonal means that the result may show data that a change has erased, so the result must not be used after a change.
	IsPersonal bool  `json:"is_personal,omitempty"`
	Seen       int64 `json:"seen"` // the number of the kind's latest change that the result includes
}

// RunSubject returns the subject for a run's ID. The ID 0 stands for all runs.
func RunSubject(id int32) string {
	if id == 0 {
		return ""
	}
	return strconv.Itoa(int(id))
}

// ChangesSQL is the count of changed rows. While a trigger of the change log is disabled, any row can change at any time, so the count
// then grows with the clock.
const ChangesSQL = `(SELECT count_changes() + CASE WHEN count(*) > 0 THEN extract(epoch FROM now())::bigint ELSE 0 END
	FROM pg_trigger WHERE tgfoid = 'log_change'::regproc AND tgenabled NOT IN ('O', 'A'))`

// Observe returns a copy of list in which Seen describes the snapshot of tx, and the snapshot's count of changed rows.
func Observe(ctx context.Context, tx pgx.Tx, list []Input) (seen []Input, changes int64, err error) {
	var latest map[Kind]int64
	err = tx.QueryRow(ctx, `SELECT json_object_agg(kind, no), `+ChangesSQL+` FROM (SELECT kind, max(no) AS no FROM input_change GROUP BY kind) latest`).
		Scan(&latest, &changes)
	if err != nil {
		return nil, 0, fmt.Errorf("read the latest changes of the inputs: %w", err)
	}
	list = slices.Clone(list)
	for i, input := range list {
		list[i].Seen = latest[input.Kind]
	}
	return list, changes, nil
}

// PruneSQL returns a statement that deletes the changes that are older than the interval $1, which must exceed the duration of any
// computation. It keeps the latest change that each result lacks, and the retractions of runs with interim analyses. results is a query
// with the column inputs for all results.
func PruneSQL(results string) string {
	return `
DELETE FROM input_change WHERE at < now() - $1::interval
	AND (kind <> '` + string(Retractions) + `' OR subject NOT IN (SELECT run_id::text FROM interim_analysis))
	AND no NOT IN (SELECT change_no FROM (` + results + `) result, missed_changes(inputs) WHERE change_no IS NOT NULL)`
}
