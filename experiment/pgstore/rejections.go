package pgstore

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/access"
)

const rejectionsSQL = `
SELECT experiment_id, version, person, at, comment, retracted FROM rejection WHERE experiment_id = ANY ($1) ORDER BY version, at, person`

// readRejections returns the rejections of all versions of the given experiments, oldest first, by experiment ID.
func readRejections(ctx context.Context, q tables.Querier, ids []int32) (map[int32][]experiment.VersionRejection, error) {
	rows, err := q.Query(ctx, rejectionsSQL, ids) //nolint:rowserrcheck // ForEachRow checks the error
	if err != nil {
		return nil, err
	}
	var id int32
	var r experiment.VersionRejection
	found := map[int32][]experiment.VersionRejection{}
	_, err = pgx.ForEachRow(rows, []any{&id, &r.Version, &r.By, &r.At, &r.Comment, &r.Retracted}, func() error {
		r.At = r.At.UTC()
		found[id] = append(found[id], r)
		return nil
	})
	return found, err
}

// insertRejectionSQL replaces the person's earlier approval or rejection of the version.
const insertRejectionSQL = `
WITH approval AS (DELETE FROM agreement WHERE experiment_id = $1 AND version = $2 AND lower(person) = lower($3))
INSERT INTO rejection (experiment_id, version, person, comment, at) VALUES ($1, $2, $3, $4, $5)
ON CONFLICT (experiment_id, version, person) DO UPDATE SET comment = excluded.comment, at = excluded.at, retracted = false`

// Reject records that the principal of ctx rejects a version, which must be the current version. It returns the new
// approval status, or the errors of Agree, or an *experiment.InvalidError.
//
// Reject holds the definitions lock. A concurrent start therefore either sees the rejection, or makes Reject return
// experiment.ErrConflict.
func (s *Store) Reject(ctx context.Context, key string, version int64, comment string) (review experiment.Review, err error) {
	if err := experiment.ValidateRejectionComment(comment); err != nil {
		return review, err
	}
	caller, _ := access.PrincipalOf(ctx)
	err = s.change(ctx, func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		e, status, err := s.readReview(ctx, tx, key)
		if err != nil {
			return false, err
		}
		if err := checkReviewer(caller, "reject", e, status, version); err != nil {
			return false, err
		}
		if err := requireRejectionSupport(ctx, tx); err != nil {
			return false, err
		}
		if _, err := tx.Exec(ctx, insertRejectionSQL, e.ID, version, caller.UserName(), comment, s.timestamp()); err != nil {
			return false, err
		}
		_, review, err = s.readReview(ctx, tx, key)
		return true, err // A rejection does not change the definitions, so they need no new version.
	})
	if err != nil {
		return experiment.Review{}, fmt.Errorf("reject experiment %q: %w", key, err)
	}
	return review, nil
}
