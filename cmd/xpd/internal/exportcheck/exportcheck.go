// Package exportcheck tells operators that COPY event TO and pg_dump -t event omit the partitions of the event table.
// docs/internals/decisions/event-partitions.md explains why xpd cannot make these exports complete.
package exportcheck

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/task"
)

// codePartialExports means that an export of the table event by its name is incomplete, or soon will be.
const codePartialExports finding.Code = "XPD-D091"

const (
	// noticeBytes is half of the size at which the table gets its first partition, so that operators can act in time.
	noticeBytes = 128 << 20
	// checkedMark in the comment of the table event ends the notice.
	checkedMark = "xpd:exports-checked"
)

const stateSQL = `
SELECT EXISTS (SELECT FROM pg_inherits WHERE inhparent = 'event'::regclass), pg_total_relation_size('event'),
	strpos(obj_description('event'::regclass, 'pg_class'), '` + checkedMark + `') > 0 IS TRUE`

// eventTable is the result of stateSQL.
type eventTable struct {
	hasPartitions bool
	bytes         int64 // the size of the first partition
	isChecked     bool  // the table's comment has checkedMark
}

// NewTask returns the background task that reports the finding.
func NewTask(db pgtx.Reader) task.Task {
	var latest atomic.Pointer[eventTable]
	return task.Task{
		Name: "event_export_check", Interval: time.Minute,
		Step: func(ctx context.Context) error {
			var t eventTable
			err := pgtx.Read(ctx, db, func(ctx context.Context, tx pgx.Tx) error {
				return tx.QueryRow(ctx, stateSQL).Scan(&t.hasPartitions, &t.bytes, &t.isChecked)
			})
			if err != nil {
				return fmt.Errorf("cannot check whether the table event has partitions: %w", err)
			}
			latest.Store(&t)
			return nil
		},
		Stop:     func() { latest.Store(nil) },
		Findings: func() []finding.Finding { return latest.Load().listFindings() },
	}
}

// listFindings returns only a notice, because xpd cannot see whether anybody exports the table. t may be nil.
func (t *eventTable) listFindings() []finding.Finding {
	if t == nil || t.isChecked || !t.hasPartitions && t.bytes < noticeBytes {
		return nil
	}
	problem := `the table event has partitions, so "\copy event to" and "pg_dump -t event" omit the newer events without an error`
	if !t.hasPartitions {
		problem = `the table event gets partitions from a size of 256 MB, and "\copy event to" and "pg_dump -t event" then omit the newer events without an error`
	}
	return []finding.Finding{{
		Code: codePartialExports, Severity: finding.SeverityNotice, Problem: problem,
		Do: `if your scripts export the table, use "\copy (SELECT * FROM event) to" or "pg_dump -t event -t 'event_[0-9]*'"; ` +
			`to end this notice, run COMMENT ON TABLE event IS '` + checkedMark + `' in the database xpd`,
	}}
}
