package archive

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/report/internal/gaps"
	"github.com/xpd-platform/xpd/report/months"
)

// Retention returns the retention setting, its progress and the partitions of the event table.
func (a Archive) Retention(ctx context.Context) (out months.Retention, err error) {
	err = pgtx.Read(ctx, a.DB, func(ctx context.Context, tx pgx.Tx) (err error) {
		const sql = `SELECT months, deleted_before, waiting_for, (` + obstacleSQL + `) FROM event_retention`
		if err := tx.QueryRow(ctx, sql).Scan(&out.Months, &out.DeletedBefore, &out.WaitingFor, &out.PartitioningPaused); err != nil {
			return err
		}
		missing, err := gaps.Read(ctx, tx)
		if err != nil {
			return err
		}
		out.IncompleteMonths = missing.Restorable().Months()
		out.Partitions, err = listPartitions(ctx, tx)
		return err
	})
	if err != nil {
		return months.Retention{}, fmt.Errorf("cannot read the retention setting: %w", err)
	}
	if failure, ok := strings.CutPrefix(out.WaitingFor, failurePrefix); ok {
		out.Error, out.WaitingFor = failure, ""
	}
	out.ExpiredBefore = months.ExpiredBefore(a.Now(), out.Months)
	return out, nil
}

// SetRetention sets the number of past months whose events are kept. 0 keeps all events. The background task then checks all
// events again, even if the number is unchanged.
func (a Archive) SetRetention(ctx context.Context, keep int) (months.Retention, error) {
	if keep < 0 || keep > months.MaxRetention {
		reason := fmt.Sprintf("must be a number from 1 to %d, or 0 to keep all events", months.MaxRetention)
		return months.Retention{}, &experiment.InvalidError{Field: "months", Reason: reason}
	}
	err := pgtx.Write(ctx, a.DB, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE event_retention SET months = $1, deleted_before = '', waiting_for = '', revision = revision + 1`, keep)
		return err
	})
	if err != nil {
		return months.Retention{}, fmt.Errorf("cannot store the retention setting: %w", err)
	}
	return a.Retention(ctx)
}
