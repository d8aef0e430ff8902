package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/internal/dblock"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/task"
	"github.com/xpd-platform/xpd/report/internal/columnar"
	"github.com/xpd-platform/xpd/report/months"
)

const (
	// minPartitionBytes is the size below which a partition stays current in the next month. Small clusters keep one table.
	minPartitionBytes = 256 << 20
	// partitionsPerTable makes partitions span several months in a long history, because a lookup by unit or ID searches each
	// partition. The current partition is closed only if it has at least this fraction of all events.
	partitionsPerTable = 8
	// partitionLead is how long before its month a partition starts. Events can be dated a few minutes ahead, and a single event
	// of the next month would keep a partition from being dropped.
	partitionLead = time.Hour
)

// partitionsSQL lists the partitions from the oldest to the current one. The sizes are null for a table that was just dropped.
const partitionsSQL = `
SELECT rel::text, coalesce(pg_total_relation_size(rel), 0), is_current FROM event_partition ORDER BY is_current, rel::text COLLATE "C"`

func listPartitions(ctx context.Context, tx pgx.Tx) ([]months.Partition, error) {
	rows, _ := tx.Query(ctx, partitionsSQL) // CollectRows returns the error.
	return pgx.CollectRows(rows, pgx.RowToStructByPos[months.Partition])
}

// obstacleSQL returns why the set of partitions must not change, or "". A publication, such as that of a major upgrade,
// would miss a new partition. So would a user's trigger or foreign key.
const obstacleSQL = `
SELECT coalesce(
	(SELECT 'the table event is part of the publication ' || min(pubname) FROM pg_publication_tables
		WHERE schemaname = current_schema() AND tablename IN (SELECT rel::text FROM event_partition)),
	(SELECT 'the table event has the trigger or foreign key ' || min(coalesce(conname, tgname))
		FROM pg_trigger LEFT JOIN pg_constraint c ON c.oid = tgconstraint
		WHERE tgrelid = 'event'::regclass AND tgfoid::regproc::text NOT IN ('touch', 'log_change', 'send_out', 'redirect_event')),
	'')`

func canAlterPartitions(ctx context.Context, tx pgx.Tx) (bool, error) {
	var obstacle string
	err := tx.QueryRow(ctx, obstacleSQL).Scan(&obstacle)
	return err == nil && obstacle == "", err
}

// alterPartitions runs change in a transaction, unless obstacleSQL finds an obstacle or a lock is not available. It reports
// whether the change was committed.
func alterPartitions(ctx context.Context, db pgtx.Writer, change pgtx.Func) (done bool, err error) {
	// These locks block no request. The first lets the current part of an import finish. The second conflicts with ALTER
	// PUBLICATION, and the timeout exceeds deadlock_timeout, after which PostgreSQL cancels an autovacuum that is in the way.
	const lockSQL = `SET LOCAL lock_timeout = '20s'; SELECT pg_advisory_xact_lock(` + dblock.Imports + `);
SET LOCAL lock_timeout = '3s'; LOCK TABLE ONLY event IN SHARE UPDATE EXCLUSIVE MODE`
	err = pgtx.Write(ctx, db, func(ctx context.Context, tx pgx.Tx) (err error) {
		// An obstacle can last for months. Without this first check, every attempt would cancel autovacuum, which would never finish.
		if done, err = canAlterPartitions(ctx, tx); !done {
			return err
		}
		if _, err := tx.Exec(ctx, lockSQL); err != nil {
			return err
		}
		if done, err = canAlterPartitions(ctx, tx); !done {
			return err
		}
		return change(ctx, tx)
	})
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Code == pgerrcode.LockNotAvailable {
		return false, nil
	}
	return done && err == nil, err
}

// Reclaim drops the partitions whose events have all been removed, which returns their disk space to the operating system.
func (a Archive) Reclaim(ctx context.Context) (months.Reclaimed, error) {
	var empty []months.Partition
	err := pgtx.Read(ctx, a.DB, func(ctx context.Context, tx pgx.Tx) (err error) {
		empty, err = findEmptyPartitions(ctx, tx)
		return err
	})
	if err != nil {
		return months.Reclaimed{}, fmt.Errorf("cannot find the empty event partitions: %w", err)
	}
	var out months.Reclaimed
	for _, p := range empty {
		dropped, err := alterPartitions(ctx, a.DB, func(ctx context.Context, tx pgx.Tx) error { return dropPartition(ctx, tx, p.Name) })
		switch {
		case err != nil:
			return out, fmt.Errorf("cannot drop the empty event partition %s: %w", p.Name, err)
		case dropped:
			out.Bytes += p.Bytes
		default:
			out.PendingBytes += p.Bytes
		}
	}
	return out, nil
}

// findEmptyPartitions returns the partitions that take up space but have no events. Only the current partition gains rows,
// so the result stays valid without a lock.
func findEmptyPartitions(ctx context.Context, tx pgx.Tx) (empty []months.Partition, err error) {
	const truncatedBytes = 256 << 10 // more than the size of a table without rows, including its indexes
	partitions, err := listPartitions(ctx, tx)
	if err != nil {
		return nil, err
	}
	for _, p := range partitions {
		if p.Current || p.Name == "event" && p.Bytes < truncatedBytes {
			continue
		}
		var hasEvents bool
		if err := tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM ONLY `+p.Name+`)`).Scan(&hasEvents); err != nil {
			return nil, err
		}
		if !hasEvents {
			empty = append(empty, p)
		}
	}
	return empty, nil
}

// dropPartition drops a partition, whose name is quoted. It truncates the table event, from which the other partitions inherit.
// The first lock blocks no request, and cancels the autovacuum that follows the removal of the events. Requests queue behind
// the wait for the second lock, so that timeout is short.
func dropPartition(ctx context.Context, tx pgx.Tx, name string) error {
	var exists bool // Another node may have dropped the partition.
	if err := tx.QueryRow(ctx, `SELECT to_regclass($1) IS NOT NULL`, name).Scan(&exists); err != nil || !exists {
		return err
	}
	sql := `DROP TABLE ` + name
	if name == "event" {
		sql = `TRUNCATE ONLY event`
	} else if err := columnar.NoteEmptyPartition(ctx, tx, name); err != nil {
		return err
	}
	_, err := tx.Exec(ctx, `LOCK TABLE ONLY `+name+` IN SHARE UPDATE EXCLUSIVE MODE; SET LOCAL lock_timeout = '100ms'; `+sql)
	return err
}

// Partitioner starts new partitions of the event table, and drops empty ones. All fields except MinBytes are required.
type Partitioner struct {
	Archive Archive
	// OlderNodes lists the hosts whose xpd reads only the first partition in backfills and in the event archive.
	OlderNodes func(ctx context.Context) ([]string, error)
	Logger     *slog.Logger
	MinBytes   int64 // the size below which a partition stays current; 0 means 256 MB

	// removed and reclaimed are the numbers of archived events at the previous step, and at the last complete Reclaim.
	removed, reclaimed int64
}

// Task returns the background task that maintains the partitions.
func (p *Partitioner) Task() task.Task {
	return task.Task{Name: "event_partitions", Interval: time.Minute, Step: p.Step}
}

// Step does the maintenance that is due. A change that has to wait for a report or a major upgrade is left to a later step.
func (p *Partitioner) Step(ctx context.Context) error {
	// Autovacuum analyzes each partition, but not the table as a whole, whose statistics the planner needs for joins.
	const stateSQL = `
SELECT (SELECT coalesce(sum(events), 0) FROM moved_month), pg_stat_get_last_analyze_time('event'::regclass) > now() - interval '1 day' IS TRUE`
	var partitions []months.Partition
	var removed int64
	var isAnalyzed bool
	err := pgtx.Read(ctx, p.Archive.DB, func(ctx context.Context, tx pgx.Tx) (err error) {
		if partitions, err = listPartitions(ctx, tx); err != nil {
			return err
		}
		return tx.QueryRow(ctx, stateSQL).Scan(&removed, &isAnalyzed)
	})
	if err != nil {
		return fmt.Errorf("cannot list the event partitions: %w", err)
	}
	var started bool
	if name, isDue := nextPartition(partitions, p.Archive.Now(), cmp.Or(p.MinBytes, minPartitionBytes)); isDue {
		if started, err = p.start(ctx, name); err != nil {
			return fmt.Errorf("cannot start the event partition %s: %w", name, err)
		}
	}
	if started || len(partitions) > 1 && !isAnalyzed {
		err := pgtx.Write(ctx, throttledWriter{p.Archive.DB}, func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, `SET LOCAL synchronous_commit = local; ANALYZE event`)
			return err
		})
		if err != nil {
			return fmt.Errorf("cannot analyze the event partitions: %w", err)
		}
	}
	return p.reclaimIfDue(ctx, removed)
}

// nextPartition returns the name of the partition for the month of now, and whether to start that partition.
func nextPartition(partitions []months.Partition, now time.Time, minBytes int64) (name string, isDue bool) {
	name = "event_" + strings.ReplaceAll(months.Name(now.Add(partitionLead)), "-", "_")
	var total int64
	for _, p := range partitions {
		total += p.Bytes
	}
	current := partitions[len(partitions)-1]
	exists := slices.ContainsFunc(partitions, func(p months.Partition) bool { return p.Name == name })
	return name, !exists && current.Bytes >= max(minBytes, total/partitionsPerTable)
}

// start makes a new partition the current one, once all nodes support partitions. It reports whether it did so.
func (p *Partitioner) start(ctx context.Context, name string) (started bool, err error) {
	if older, err := p.OlderNodes(ctx); err != nil || len(older) > 0 {
		return false, err
	}
	started, err = alterPartitions(ctx, p.Archive.DB, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `SELECT start_event_partition($1) WHERE to_regclass($1) IS NULL`, name)
		return err
	})
	if started {
		p.Logger.InfoContext(ctx, "started a new partition of the event table", "partition", name)
	}
	return started, err
}

// reclaimIfDue drops the empty partitions that archiving had to leave. removed is the number of archived events. The search
// can read a whole partition, so it runs only after that number has changed and then stayed the same for one step.
func (p *Partitioner) reclaimIfDue(ctx context.Context, removed int64) error {
	isDue := removed == p.removed && removed != p.reclaimed
	if p.removed = removed; !isDue {
		return nil
	}
	result, err := p.Archive.Reclaim(ctx)
	if err == nil && result.PendingBytes == 0 {
		p.reclaimed = removed
	}
	return err
}
