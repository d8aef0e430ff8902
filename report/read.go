package report

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/internal/inputs"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/throttle"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/outbox"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/columnar"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/gaps"
	"github.com/xpd-platform/xpd/report/internal/results"
)

// reportTables lists the tables that reports read.
const reportTables = `alias, assignment, assignment_conflict, change_log, change_tally, domain, erasure, event, exclusion,
	experiment, experiment_version, exposure, forced, frozen_result, input_change, interim_analysis, legacy_plan, run, run_need, unit, unit_attribute,
	unlike_run, ` + gaps.Tables + `, ` + outbox.Tables

// The engine gets little CPU time on a busy host. PostgreSQL therefore takes over the report of a small run if the engine has not finished
// a statement for smallRunStall, or has made slow progress for smallRunTimeout. In a large database, PostgreSQL would take minutes.
const (
	smallRunStall   = 2 * time.Second
	smallRunTimeout = 8 * time.Second
)

// fillFunc computes a result from one snapshot. It can be called again after a failure.
type fillFunc = func(context.Context, eventsql.View) error

// reading is the database work of one computation.
type reading struct {
	*Reporter

	run     int32            // the ID of the run, or 0 if all units are read
	queries int              // the expected number of metric queries, for the progress
	tracker *results.Tracker // may be nil
	inputs  []inputs.Input
	seen    []inputs.Input // the inputs as observed by the first successful read
	changes int64          // the count of changed rows in that read

	isGuarded    bool         // a guardrail or a limit acts on the result
	guardsNewRun bool         // isGuarded, and the run was started less than refresh.YoungRun ago
	runAge       atomic.Int64 // the time since the run's first exposure, once a report has read that time

	// The following fields describe the latest attempt.
	now    time.Time // the snapshot includes everything that was committed before this time
	engine string
	took   time.Duration
}

// read calls fill on the report engine if possible, and otherwise on PostgreSQL. It returns experiment.ErrOverloaded if too many
// reports are waiting.
func (r *reading) read(ctx context.Context, fill fillFunc) error {
	isSmall := sync.OnceValue(func() bool { return !r.o.Engine.Required && r.isSmall(ctx, r.run) })
	if isDone, err := r.tryEngine(ctx, isSmall, fill); isDone {
		return err
	}
	if r.o.Writer == nil || isSmall() {
		return r.readPostgreSQL(ctx, fill)
	}
	return r.largeRunSlot.run(ctx, r.tracker, func() error {
		return throttle.Run(ctx, "reports", func(ctx context.Context) error { return r.readPostgreSQL(ctx, r.withPauses(fill)) })
	})
}

// withPauses returns a fill for PostgreSQL that leaves time to the requests. A statement cannot be paused, so fill uses one process,
// and rests after each metric.
func (r *reading) withPauses(fill fillFunc) fillFunc {
	return func(ctx context.Context, v eventsql.View) error {
		if throttle.IsLimited(ctx) {
			if _, err := v.Tx.Exec(ctx, `SET LOCAL max_parallel_workers_per_gather = 0`); err != nil {
				return err
			}
		}
		showProgress := v.OnSums
		v.OnSums = func() {
			if showProgress(); !r.isUrgent() {
				_ = throttle.Rest(ctx) // The next statement returns the error of ctx.
			}
		}
		return fill(ctx, v)
	}
}

// tryEngine returns false if PostgreSQL should compute the result. A large run waits while the columnar copy is being built,
// because its report would take even longer on PostgreSQL, and would slow requests down.
func (r *reading) tryEngine(ctx context.Context, isSmall func() bool, fill fillFunc) (isDone bool, err error) {
	required := r.o.Engine.Required
	isQuick := sync.OnceValue(func() bool { return isSmall() && r.checkSize(ctx, eventsql.HasFewExposures) }) // in PostgreSQL
	onEngine, onProgress, cancel := limitSmallRun(ctx, isQuick)
	defer cancel()
	for failures := 0; onEngine.Err() == nil; {
		status := r.copy.Status()
		if prefersPostgreSQL(status, isSmall, isQuick) {
			return required, status.Problem
		}
		if err = columnar.ErrBehind; status.IsReady() {
			err = r.readEngine(onEngine, r.chooseEngineSlots(isSmall()), fill, onProgress, func() bool { return !r.isUrgent() && !isSmall() })
		} else {
			r.tracker.Set(status.Stage, status.Share)
		}
		if _, ok := errors.AsType[*engine.Error](err); ok {
			if failures++; failures == 2 {
				r.copy.ReportFailure(ctx, fmt.Errorf("PostgreSQL had to compute a report: %w", err))
				return required, err
			}
		} else if err == nil || !errors.Is(err, columnar.ErrBehind) && onEngine.Err() == nil {
			return true, err
		}
		select {
		case <-onEngine.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
	return ctx.Err() != nil, ctx.Err()
}

// prefersPostgreSQL reports whether a result should not wait for a copy with this status.
func prefersPostgreSQL(status columnar.Status, isSmall, isQuick func() bool) bool {
	if status.Problem != nil {
		return true
	}
	if status.IsBuilding() {
		return isSmall()
	}
	return !status.IsReady() && isQuick()
}

// limitSmallRun returns a context that ends when PostgreSQL should take over the report of a small run.
func limitSmallRun(ctx context.Context, isSmall func() bool) (limited context.Context, onProgress, stop func()) {
	limited, cancel := context.WithCancel(ctx)
	started, stall := time.Now(), time.AfterFunc(smallRunStall, func() {
		if isSmall() {
			cancel()
		}
	})
	onProgress = func() {
		if time.Since(started) < smallRunTimeout-smallRunStall {
			stall.Reset(smallRunStall)
		}
	}
	return limited, onProgress, func() {
		stall.Stop()
		cancel()
	}
}

// isSmall reports whether a run has few units.
func (r *Reporter) isSmall(ctx context.Context, run int32) bool {
	return r.checkSize(ctx, func(ctx context.Context, tx pgx.Tx) (bool, error) { return eventsql.IsSmall(ctx, tx, run) })
}

// checkSize returns the result of a query about the size of the data. After an error, the data count as large.
func (r *Reporter) checkSize(ctx context.Context, query func(context.Context, pgx.Tx) (bool, error)) (answer bool) {
	_ = pgtx.Read(ctx, r.o.DB, func(ctx context.Context, tx pgx.Tx) (err error) {
		answer, err = query(ctx, tx)
		return err
	})
	return answer
}

// chooseEngineSlots keeps small runs and the guardrails of new runs from waiting for large reports.
func (r *reading) chooseEngineSlots(isSmall bool) limiter {
	if r.engineSlots.isFull() && (r.guardsNewRun || isSmall) {
		return r.spareEngineSlot
	}
	return r.engineSlots
}

func (r *reading) readEngine(ctx context.Context, slots limiter, fill fillFunc, onProgress func(), mayPause func() bool) error {
	return r.withSlot(ctx, slots, func() error {
		return r.o.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
			var view eventsql.View
			snapshot := func(use func(pgx.Tx) error) error {
				return r.withView(ctx, c, func(v eventsql.View) error {
					view = v
					return use(v.Tx)
				})
			}
			return r.copy.Read(ctx, snapshot, mayPause, func(s *engine.Session) error { return r.measure(ctx, view.OnEngine(s, onProgress), fill) })
		})
	})
}

// readPostgreSQL refreshes outdated planner statistics and then runs fill, on a standby if the DB supports that.
func (r *reading) readPostgreSQL(ctx context.Context, fill fillFunc) error {
	return r.withSlot(ctx, r.postgresSlots, func() error {
		if err := r.o.DB.Read(ctx, eventsql.Analyze); err != nil {
			return err
		}
		return pgtx.ReadLong(ctx, r.o.DB, reportTables, func(ctx context.Context, c *pgx.Conn) error {
			return r.withView(ctx, c, func(v eventsql.View) error { return r.measure(ctx, v, fill) })
		})
	})
}

// withView runs fn in a read-only transaction, with the export offset of the transaction's snapshot.
func (r *reading) withView(ctx context.Context, c *pgx.Conn, fn func(eventsql.View) error) error {
	r.now = r.o.Now()
	return outbox.At(ctx, c, pgx.ReadOnly, r.o.Writer, func(tx pgx.Tx, offset *pipeline.Place) error {
		v, err := eventsql.NewView(ctx, tx)
		if err != nil {
			return err
		}
		v.Offset = offset
		return fn(v)
	})
}

// measure runs fill, and records its progress and duration.
func (r *reading) measure(ctx context.Context, v eventsql.View, fill fillFunc) error {
	stage, done, started := "computing the metrics", 0, time.Now()
	if r.engine = v.Engine(); r.engine == content.FromPostgreSQL {
		stage += " in PostgreSQL"
	}
	r.tracker.Set(stage, 0)
	v.OnSums = func() {
		done++
		r.tracker.Set(stage, float64(done)/float64(max(done, r.queries)+1))
	}
	err := fill(ctx, v)
	r.took = time.Since(started)
	if err == nil && r.seen == nil && r.inputs != nil {
		r.seen, r.changes, err = inputs.Observe(ctx, v.Tx, r.inputs)
	}
	return err
}

// withSlot runs attempt within a concurrency limit.
func (r *reading) withSlot(ctx context.Context, slots limiter, attempt func() error) error {
	err := retryWithoutAggregates(func() error { return slots.run(ctx, r.tracker, attempt) })
	if hasErrorCode(err, pgerrcode.QueryCanceled) {
		err = fmt.Errorf("%w: %w", context.DeadlineExceeded, err)
	}
	if err != nil && ctx.Err() != nil && !errors.Is(err, ctx.Err()) { // between two statements, pgx reports only a closed connection
		err = fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return err
}

// retryWithoutAggregates repeats a read that has failed because frozen.DropAggregates committed in the meantime.
func retryWithoutAggregates(read func() error) error {
	if err := read(); !hasErrorCode(err, pgerrcode.UndefinedTable) {
		return err
	}
	return read()
}

func hasErrorCode(err error, code string) bool {
	pgErr, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pgErr.Code == code
}
