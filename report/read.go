package report

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/outbox"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

// standbyDB is an optional interface of DB that moves long queries off the primary. ReadLong may run fn on a standby
// that has all earlier commits, so fn must not write. tables lists the tables that fn reads, separated by commas.
type standbyDB interface {
	ReadLong(ctx context.Context, tables string, fn func(ctx context.Context, c *pgx.Conn) error) error
}

// reportTables lists the tables that reports read.
const reportTables = `alias, assignment, assignment_conflict, domain, event, exclusion, experiment, experiment_version, exposure,
	interim_analysis, legacy_plan, kept_check, kept_count, kept_place, kept_run, kept_sum, kept_total, kept_unit, moved_month, run, unit, unlike_run, ` + outbox.Tables

// readLong refreshes outdated planner statistics and then runs fn, on a standby if the DB supports that.
func (r *Reporter) readLong(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	if err := r.o.DB.Read(ctx, eventsql.Analyze); err != nil {
		return err
	}
	if db, ok := r.o.DB.(standbyDB); ok {
		return db.ReadLong(ctx, reportTables, fn)
	}
	return r.o.DB.Read(ctx, fn)
}

// read waits until the concurrency limit allows another report, and runs fill in a read-only transaction, within the report
// timeout. fill gets the transaction as an eventsql.View, with the export offset of its snapshot. read returns
// experiment.ErrOverloaded if too many reports are waiting.
func (r *Reporter) read(ctx context.Context, fill func(context.Context, eventsql.View) error) error {
	select {
	case r.admitted <- struct{}{}:
		defer func() { <-r.admitted }()
	default:
		return experiment.ErrOverloaded
	}
	ctx, cancel := context.WithTimeout(ctx, r.o.Timeout)
	defer cancel()
	select {
	case r.running <- struct{}{}:
		defer func() { <-r.running }()
	case <-ctx.Done():
		return ctx.Err()
	}
	err := r.readLong(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return outbox.At(ctx, c, pgx.ReadOnly, r.o.Writer, func(tx pgx.Tx, offset *pipeline.Place) error {
			v, err := eventsql.NewView(ctx, tx, r.o.Timeout)
			if err != nil {
				return err
			}
			v.Offset = offset
			return fill(ctx, v)
		})
	})
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Code == pgerrcode.QueryCanceled {
		err = fmt.Errorf("%w: %w", context.DeadlineExceeded, err)
	}
	if err != nil && ctx.Err() != nil && !errors.Is(err, ctx.Err()) { // between two statements, pgx reports only a closed connection
		err = fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return err
}
