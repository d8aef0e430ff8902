package pgstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/impactstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

const deleteDraftSQL = `
WITH versions AS (DELETE FROM experiment_version WHERE experiment_id = $1 RETURNING change_id),
	notes AS (DELETE FROM change_note WHERE change_id IN (SELECT change_id FROM versions)),
	treatments AS (DELETE FROM treatment WHERE experiment_id = $1),
	testers AS (DELETE FROM forced WHERE experiment_id = $1)
DELETE FROM experiment WHERE id = $1`

// Delete removes a draft experiment with its versions and testers. version must be the current version, or 0 to skip
// that check. It returns an *experiment.InvalidError, an *experiment.AgreementError, experiment.ErrNotFound or experiment.ErrConflict.
func (s *Store) Delete(ctx context.Context, key string, version int64) error {
	var attemptedID int32 // the ID that an earlier attempt with an unknown outcome tried to delete
	request := impactstore.Request{Kind: impact.KindExperiment, Key: key, Deletion: true}
	err := s.changeOrRequest(ctx, request, func(ctx context.Context, tx pgx.Tx, _ *tables.Gate) (done bool, err error) {
		e, err := readExperimentAtVersion(ctx, tx, key, version)
		if attemptedID != 0 && (errors.Is(err, experiment.ErrNotFound) || err == nil && e.ID != attemptedID) {
			return true, nil
		}
		if err != nil {
			return false, err
		}
		others, err := readExperiments(ctx, tx, "")
		if err != nil {
			return false, err
		}
		if err := e.CheckDelete(others); err != nil {
			return false, err
		}
		attemptedID = e.ID
		if _, err := tx.Exec(ctx, deleteDraftSQL, e.ID); err != nil {
			return false, err
		}
		return false, tables.RecordDeletion(ctx, tx, impact.KindExperiment, key, s.timestamp())
	})
	if err != nil {
		return fmt.Errorf("delete experiment %q: %w", key, err)
	}
	if note := experiment.NoteOf(ctx); !note.DryRun { // Log the deletion, because the draft's history is deleted too.
		s.log.InfoContext(ctx, "deleted a draft experiment", "experiment", key, "by", note.Author, "reason", note.Reason)
	}
	return nil
}
