package writerecovery

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/lostwrites"
	"github.com/xpd-platform/xpd/internal/lostwrites/late"
	"github.com/xpd-platform/xpd/internal/lostwrites/wire"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/task"
	"github.com/xpd-platform/xpd/internal/throttle"
	"github.com/xpd-platform/xpd/internal/words"
)

const (
	codeUnfinished finding.Code = "XPD-D130" // A node has not yet uploaded its lost writes.
	codeRecovered  finding.Code = "XPD-D131" // A node has returned with lost writes.
)

const (
	stepInterval = 2 * time.Second
	reportFor    = 24 * time.Hour
	keepFor      = 90 * 24 * time.Hour
)

// processor stores the uploaded rows.
type processor struct {
	db       pgtx.DB
	writer   late.Writer
	log      *slog.Logger
	findings atomic.Pointer[[]finding.Finding]

	requeuedAt time.Time // when requeueRefunds last read the waiting refunds
}

// NewTask returns the task that stores the uploaded rows, and deletes old recoveries.
func NewTask(db pgtx.DB, writer late.Writer, log *slog.Logger) task.Task {
	p := &processor{db: db, writer: writer, log: log}
	stop := func() { p.findings.Store(new([]finding.Finding)) }
	stop()
	return task.Task{Name: "lost_writes", Interval: stepInterval, Step: p.step, Stop: stop, Findings: func() []finding.Finding { return *p.findings.Load() }}
}

func (p *processor) step(ctx context.Context) error {
	recoveries, err := lostwrites.ListRecoveries(ctx, p.db)
	if err != nil {
		return err
	}
	p.findings.Store(new(listFindings(recoveries, time.Now())))
	for _, r := range recoveries {
		switch {
		case r.FinishedAt.IsZero() && r.Uploaded == r.Rows:
			err = throttle.Run(ctx, "lost_writes", func(ctx context.Context) error { return p.process(ctx, r) })
		case time.Since(r.SavedAt) > keepFor && (r.FinishedAt.IsZero() || time.Since(r.FinishedAt) > keepFor):
			err = p.exec(ctx, `WITH listed AS (DELETE FROM lost_write WHERE recovery = $1) DELETE FROM recovery WHERE id = $1`, r.ID)
		}
		if err != nil {
			return fmt.Errorf("recover the lost writes of %s: %w", r.Node, err)
		}
	}
	return p.requeueRefunds(ctx, recoveries)
}

// process processes the remaining rows of a recovery.
func (p *processor) process(ctx context.Context, r wire.Recovery) error {
	for processed := r.Processed; processed < r.Rows; {
		b, err := findBatch(ctx, p.db, p.writer, r.ID, processed)
		if err == nil {
			err = b.process(ctx)
		}
		if err == nil {
			err = throttle.Yield(ctx)
		}
		if err != nil {
			return err
		}
		processed = b.end
	}
	if err := p.exec(ctx, `UPDATE recovery SET finished_at = now() WHERE id = $1 AND processed = total`, r.ID); err != nil {
		return err
	}
	p.log.InfoContext(ctx, "finished a recovery of lost writes; pgctl lost-writes shows the counts", "recovery", r.ID, "rows", r.Rows)
	return nil
}

func (p *processor) exec(ctx context.Context, sql string, args ...any) error {
	return p.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		_, err := c.Exec(ctx, sql, args...)
		return err
	})
}

// listFindings describes the recent recoveries. Lost changes of definitions give a warning, because they can include a kill switch.
func listFindings(recoveries []wire.Recovery, now time.Time) (findings []finding.Finding) {
	for _, r := range recoveries {
		var recovered, leftOut, changes int64
		for _, c := range r.Counts {
			switch {
			case c.Outcome == wire.Recovered:
				recovered += c.Rows
			case c.Kind == "change" && c.Outcome == wire.Definition:
				changes += c.Rows
			case c.Outcome != wire.Present:
				leftOut += c.Rows
			}
		}
		if now.Sub(r.FinishedAt) > reportFor || recovered+leftOut+changes == 0 {
			continue
		}
		f := finding.Finding{
			Code: codeRecovered, Severity: finding.SeverityNotice, Do: "run pgctl lost-writes to see the counts and the reasons",
			Problem: fmt.Sprintf("%s returned with lost writes: xpd recovered %s and left out %s", r.Node, words.CountNoun(recovered, "row"), words.Count(leftOut+changes)),
		}
		if changes > 0 {
			f.Severity, f.Problem = finding.SeverityWarning, f.Problem+", including "+words.CountNoun(changes, "change")+" of definitions"
			f.Do = "run pgctl lost-writes " + r.ID + ", and repeat the changes that you still need"
		}
		findings = append(findings, f)
	}
	return findings
}
