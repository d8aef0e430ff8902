// Package archive moves old events out of the database, and restores them. It also maintains the partitions of the event
// table, and applies the retention setting.
package archive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/throttle"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/frozen"
	"github.com/xpd-platform/xpd/report/months"
)

// Archive moves events out of the database by month, and restores them. DB, Experiments and Now are required.
//
// Archive works on one part (a range of blocks) of the event table at a time, and keeps no state about its callers, so
// each step can be repeated on any node. Events are removed from a part only if the caller's checksums match all of
// them, so an event that arrived in the meantime is never lost.
type Archive struct {
	DB interface {
		Read(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error
		pgtx.Writer
	}
	Experiments interface {
		Experiments(ctx context.Context) ([]experiment.Experiment, error)
	}
	Past frozen.VersionHistory // provides earlier versions of experiments; if nil, only the latest run of each experiment keeps its results
	Now  func() time.Time

	// ReadRun calls fill with a snapshot for the reports of a run. If it is nil, the primary computes the final results.
	ReadRun func(ctx context.Context, run int32, fill func(context.Context, eventsql.View) error) error
	// OlderNodes lists the nodes that may run a release that cannot read this release's final results. It may be nil.
	OlderNodes func() []string
}

const (
	stepBudget      = 10 * time.Second     // after this time, a call of Prepare saves no further final results, and closeGaps returns
	prepareValidity = "1 day"              // after this interval, Prepare must verify again that no report needs the events
	partBlocks      = 256                  // 2 MB
	maxPart         = 1<<32/partBlocks - 2 // the last part whose end fits into a 32-bit block number
)

// Plan returns the work that is needed before the events that precede the given month can be archived.
func (a Archive) Plan(ctx context.Context, before string) (months.Plan, error) {
	cutoff, err := a.parseCutoff("before", before)
	if err != nil {
		return months.Plan{}, err
	}
	runs, _, err := a.findDependentRuns(ctx, time.Time{}, cutoff)
	if err != nil {
		return months.Plan{}, err
	}
	out := months.Plan{Experiments: []months.Need{}}
	for _, run := range runs {
		out.Experiments = append(out.Experiments, run.describe())
	}
	err = a.read(ctx, func(ctx context.Context, tx pgx.Tx) error {
		if err := tx.QueryRow(ctx, countPartsSQL, partBlocks).Scan(&out.Parts); err != nil {
			return err
		}
		out.Moved, err = collectMonths(tx.Query(ctx, `SELECT month, events, checksum FROM moved_month WHERE events > 0 ORDER BY month`))
		return err
	})
	if err != nil {
		return months.Plan{}, fmt.Errorf("cannot plan the archiving of events: %w", err)
	}
	return out, nil
}

// parseCutoff returns the start of a month. All earlier months must be over, so the month must not be in the future.
func (a Archive) parseCutoff(field, month string) (time.Time, error) {
	cutoff, err := months.Parse(month)
	if err != nil {
		return cutoff, &experiment.InvalidError{Field: field, Reason: err.Error()}
	}
	if now := months.Name(a.Now()); month > now {
		return cutoff, &experiment.InvalidError{Field: field, Reason: "only months that have ended can be archived, so the cutoff month must be " + now + " or earlier"}
	}
	return cutoff, nil
}

// endOfMonths validates the month names and returns the end of the latest month, which must be over.
func (a Archive) endOfMonths(names []string) (end time.Time, err error) {
	if len(names) == 0 {
		return end, &experiment.InvalidError{Field: "months", Reason: "must list at least one month"}
	}
	begin, err := months.Parse(slices.Max(names))
	if err != nil {
		return end, &experiment.InvalidError{Field: "months", Reason: err.Error()}
	}
	for _, name := range names {
		if _, err := a.parseCutoff("months", name); err != nil {
			return end, err
		}
	}
	return a.parseCutoff("months", months.Name(begin.AddDate(0, 1, 0)))
}

// read runs fn in a read-only transaction, as one batch of a background job.
func (a Archive) read(ctx context.Context, fn func(context.Context, pgx.Tx) error) error {
	return throttle.Run(ctx, jobName, func(ctx context.Context) error {
		return pgtx.Read(ctx, a.DB, func(ctx context.Context, tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, plannerSettingsSQL); err != nil {
				return err
			}
			return fn(ctx, tx)
		})
	})
}

// collectMonths reads a month, an event count and a checksum from each row.
func collectMonths(rows pgx.Rows, err error) ([]months.Month, error) {
	if err != nil {
		return nil, err
	}
	out := []months.Month{}
	var m months.Month
	var checksum int64
	_, err = pgx.ForEachRow(rows, []any{&m.Month, &m.Events, &checksum}, func() error {
		m.Checksum = months.Checksum(checksum) //nolint:gosec // a checksum has 60 bits
		out = append(out, m)
		return nil
	})
	return out, err
}
