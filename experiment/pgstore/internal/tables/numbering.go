package tables

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/numbering"
)

type rewindMarkKey struct{}

// skipLostIDsSQL advances the sequences of the IDs by which users approve changes.
const skipLostIDsSQL = `
SELECT setval('feature_flag_proposal_id_seq', $1) FROM feature_flag_proposal_id_seq WHERE last_value < $1
UNION ALL
SELECT setval('change_request_id_seq', $1) FROM change_request_id_seq WHERE last_value < $1`

// SkipLostNumbers prepares a change of the definitions, so that the change uses no number that a rewind has lost; see package
// numbering. It returns the context for NextVersion. The caller must hold the definitions lock.
func SkipLostNumbers(ctx context.Context, tx pgx.Tx, mark int64) (context.Context, error) {
	if mark == 0 {
		return ctx, nil
	}
	_, err := tx.Exec(ctx, skipLostIDsSQL, numbering.Floor(mark))
	return context.WithValue(ctx, rewindMarkKey{}, mark), err
}

// NextVersion returns the version that follows previous, in the change to which ctx belongs.
func NextVersion(ctx context.Context, previous int64) int64 {
	mark, _ := ctx.Value(rewindMarkKey{}).(int64)
	return numbering.Next(previous, mark)
}

// NextTargetVersion is NextVersion for a flag or a segment, whose numbers continue after a deletion. current is 0 if the target does not exist.
func NextTargetVersion(ctx context.Context, tx pgx.Tx, kind experiment.TargetKind, key string, current int64) (int64, error) {
	var latest int64
	err := tx.QueryRow(ctx, `SELECT coalesce(max(version), 0) FROM target_version WHERE kind = $1 AND key = $2`, kind, key).Scan(&latest)
	return NextVersion(ctx, max(current, latest)), err
}
