package tables

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment/internal/impact"
)

// WarnAboutRejection returns a warning for each rejection that the query finds. The columns are the approver, the comment and the time.
func WarnAboutRejection(ctx context.Context, q Querier, sql string, args ...any) ([]string, error) {
	rows, err := q.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (string, error) {
		var approver, comment string
		var at time.Time
		err := row.Scan(&approver, &comment, &at)
		return "the same change was rejected " + impact.DescribeAuthor(approver, comment, at), err
	})
}
