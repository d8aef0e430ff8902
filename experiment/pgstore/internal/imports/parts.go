package imports

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/dblock"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

const (
	// lockImportsSQL lets only one part of a large import be stored at a time in the cluster, because two concurrent parts
	// would not see each other's assignments. Take this lock before the definitions lock, never after it.
	lockImportsSQL = `SELECT pg_advisory_xact_lock(` + dblock.Imports + `)`

	// readPartSQL returns the stored result of part $2 of import $1 or null, whether the previous part is stored, and the
	// start time of the server.
	readPartSQL = `
SELECT (SELECT result FROM import_part WHERE import = $1 AND no = $2),
	$2 = 1 OR EXISTS (SELECT FROM import_part WHERE import = $1 AND no = $2 - 1),
	pg_postmaster_start_time()`
	writePartSQL = `INSERT INTO import_part (import, no, at, result) VALUES ($1, $2, $3, $4)`
	// deleteOldPartsSQL deletes the results that are older than $3, and those of the import's earlier parts. It keeps the
	// previous part, which the client may still retry.
	deleteOldPartsSQL = `DELETE FROM import_part WHERE import = $1 AND no < $2 - 1 OR at < $3`
)

// partRetention is how long the result of the last part of an import is kept.
const partRetention = 24 * time.Hour

// resultRecord is the stored form of the result of a part.
type resultRecord struct {
	Inserted int               `json:"inserted"`
	Present  int               `json:"present"` // the number of rows that were already stored
	Rejected []rejectionRecord `json:"rejected,omitempty"`

	Corrected int      `json:"corrected,omitempty"` // the number of purchase orders whose total changed
	Moved     int      `json:"moved,omitempty"`     // the number of purchase orders whose buyer changed
	Remarks   []string `json:"remarks,omitempty"`   // warnings for the user
}

type rejectionRecord struct {
	Row    int    `json:"row"`
	Reason string `json:"reason"`
}

// storeOnce calls store, or returns the stored result if an earlier attempt has committed. It returns
// experiment.ErrOverloaded if the previous part is not stored yet, so that the client retries. units are the
// part's units from storeUnits, which storeOnce stores again if a failover or a restart may have lost them.
func (imp *Importer) storeOnce(
	ctx context.Context, part experiment.ImportPart, units partUnits,
	store func(ctx context.Context, tx pgx.Tx) (experiment.ImportResult, error),
) (result experiment.ImportResult, err error) {
	err = pgtx.Write(ctx, imp.db, func(ctx context.Context, tx pgx.Tx) (err error) {
		ctx = withStandbyWait(ctx, imp.db)
		found, err := readPart(ctx, tx, part)
		switch {
		case err != nil:
			return err
		case found.result != nil:
			result = *found.result
			_, err := tx.Exec(ctx, tables.AwaitStandbysSQL)
			return err
		case !found.previousStored:
			return experiment.ErrOverloaded
		}
		if err := units.restoreIfLost(ctx, tx, found.started); err != nil {
			return err
		}
		if result, err = store(ctx, tx); err != nil {
			return err
		}
		return storeResult(ctx, tx, part, result, imp.now())
	})
	return result, err
}

// partStatus is what the database knows about a part.
type partStatus struct {
	result         *experiment.ImportResult // set if the part is already stored
	previousStored bool                     // the previous part is stored
	started        time.Time                // the start time of the server
}

// readPart waits until no other part is being stored, and returns the status of the part.
func readPart(ctx context.Context, tx pgx.Tx, part experiment.ImportPart) (partStatus, error) {
	var found partStatus
	if _, err := tx.Exec(ctx, tables.ByKeySQL); err != nil {
		return found, fmt.Errorf("configure the query planner: %w", err)
	}
	if _, err := tx.Exec(ctx, lockImportsSQL); err != nil {
		return found, fmt.Errorf("wait for other imports: %w", err)
	}
	var text []byte
	if err := tx.QueryRow(ctx, readPartSQL, part.Import, part.No).Scan(&text, &found.previousStored, &found.started); err != nil {
		return found, fmt.Errorf("read the stored result of the part: %w", err)
	}
	if text == nil {
		return found, nil
	}
	var record resultRecord
	if err := json.Unmarshal(text, &record); err != nil {
		return found, fmt.Errorf("decode the stored result of the part: %w", err)
	}
	found.result = &experiment.ImportResult{
		Inserted: record.Inserted, Present: record.Present, Corrected: record.Corrected, Moved: record.Moved, Remarks: record.Remarks,
	}
	for _, r := range record.Rejected {
		found.result.Rejected = append(found.result.Rejected, experiment.Rejection(r))
	}
	return found, nil
}

func storeResult(ctx context.Context, tx pgx.Tx, part experiment.ImportPart, result experiment.ImportResult, now time.Time) error {
	record := resultRecord{Inserted: result.Inserted, Present: result.Present, Corrected: result.Corrected, Moved: result.Moved, Remarks: result.Remarks}
	for _, r := range result.Rejected {
		record.Rejected = append(record.Rejected, rejectionRecord(r))
	}
	text, err := json.Marshal(record)
	if err != nil {
		return fmt.Errorf("encode the result of the part: %w", err)
	}
	if _, err := tx.Exec(ctx, writePartSQL, part.Import, part.No, now, text); err != nil {
		return fmt.Errorf("cannot store the result of the part: %w", err)
	}
	_, err = tx.Exec(ctx, deleteOldPartsSQL, part.Import, part.No, now.Add(-partRetention))
	return err
}
