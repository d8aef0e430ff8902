package flagstore

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

const findRejectionSQL = `
SELECT closed_by, comment, closed_at FROM feature_flag_closed_proposal
WHERE key = $1 AND outcome = 'rejected' AND proposal -> 'definition' = $2
ORDER BY id DESC LIMIT 1`

// warnAboutProposal returns what the approver of p should know. c is the change that the approval would make.
func warnAboutProposal(ctx context.Context, tx pgx.Tx, p *experiment.FlagProposal, c impact.Change) ([]string, error) {
	warnings, err := tables.WarnAboutRejection(ctx, tx, findRejectionSQL, c.Key, p.Definition)
	if err != nil {
		return nil, err
	}
	var holds []impact.Hold
	if err := tx.QueryRow(ctx, `SELECT coalesce((SELECT holds FROM flag_hold WHERE flag = $1), '[]')`, c.Key).Scan(&holds); err != nil {
		return nil, err
	}
	review := impact.ReviewHolds(c)
	for _, h := range slices.Backward(holds) {
		if review.Lifts(h) {
			return append(warnings, h.DescribeUndoing()), nil
		}
	}
	return warnings, nil
}
