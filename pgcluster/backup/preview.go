package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// previewSearchTime is how long one preview searches for a restore point.
const previewSearchTime = 10 * time.Second

// Preview reports which backup a restore to t would use, and which data the restore would discard. Repositories are numbered from 1.
// It first makes the primary archive its latest WAL, if a primary accepts clients. If the result's target has Searched set, the
// search for a named restore point ran out of time, and the caller must repeat the call with that target to continue.
func (r *Runner) Preview(ctx context.Context, repository int, t pgcluster.RestoreTarget) (pgcluster.RestorePreview, error) {
	g := r.Goal()
	out := pgcluster.RestorePreview{Primary: g.Primary, Target: t.On(g.Abandoned)}
	s, err := r.source(r.currentTool(), repository, "preview-"+strconv.Itoa(repository), nil)
	if err != nil {
		return out, err
	}
	if t.At.After(time.Now()) {
		return out, fmt.Errorf("the restore target %s is in the future: the current time is %s", t, pgcluster.Moment(time.Now().Truncate(time.Second)))
	}
	flushCtx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if t.Searched == 0 {
		out.Warning = errorText(r.flushWAL(flushCtx, s, g.Primary))
	}
	s.anyVersion, s.searchDeadline = true, time.Now().Add(previewSearchTime)
	plan, err := s.planRestore(ctx, out.Target, g.Gaps)
	if errors.Is(err, errSearchPaused) {
		out.Target = plan.target
		return out, nil
	}
	if err != nil {
		return out, err
	}
	out.Target, out.Backup = plan.target, plan.backup
	out.Warning = cmp.Or(plan.missingWALWarning(), out.Warning)
	if plan.versionErr != nil {
		out.Warning = plan.versionErr.Error()
	}
	err = r.withNode(ctx, r.Node, func(conn *pgx.Conn) error { return r.collectLaterData(ctx, conn, &out) })
	if err != nil && out.Warning == "" {
		out.Warning = "cannot determine which data the restore would discard: " + errorText(err)
	}
	return out, nil
}

// collectLaterData adds the current databases and tablespaces to out. If the target is a time, it also counts the rows
// of each table that are newer than the target, or were imported after the target.
func (r *Runner) collectLaterData(ctx context.Context, conn *pgx.Conn, out *pgcluster.RestorePreview) error {
	err := conn.QueryRow(ctx, `SELECT (SELECT array_agg(datname::text ORDER BY datname) FROM pg_database WHERE NOT datistemplate),
		(SELECT jsonb_object_agg(oid::text, pg_tablespace_location(oid)) FROM pg_tablespace WHERE pg_tablespace_location(oid) <> '')`).
		Scan(&out.Databases, &out.Tablespaces)
	if err != nil || out.Target.At.IsZero() {
		return err
	}
	if _, err := conn.Exec(ctx, "SET statement_timeout = '4s'"); err != nil {
		return err
	}
	rows := map[string]int64{}
	for _, t := range r.Tables {
		var n int64
		sql := fmt.Sprintf("SELECT count(*) FROM %s WHERE %s > $1", pgx.Identifier{"public", t.Name}.Sanitize(), pgx.Identifier{t.Time}.Sanitize())
		if column, ok := r.ImportTimes[t.Name]; ok {
			sql += " OR " + pgx.Identifier{column}.Sanitize() + " > $1"
		}
		if err := conn.QueryRow(ctx, sql, out.Target.At).Scan(&n); err != nil {
			return err
		}
		rows[t.Name] = n
	}
	out.Rows = rows // In a partial result, a table that was not counted would appear to lose no rows.
	return countRecoveredRows(ctx, conn, out)
}

// countRecoveredRows counts the lost writes that were recovered after the target. Their own times can precede the target.
func countRecoveredRows(ctx context.Context, conn *pgx.Conn, out *pgcluster.RestorePreview) error {
	var hasTable bool
	if err := conn.QueryRow(ctx, `SELECT to_regclass('public.recovery_count') IS NOT NULL`).Scan(&hasTable); err != nil || !hasTable {
		return err
	}
	return conn.QueryRow(ctx, `
SELECT coalesce(sum(c.rows), 0)::int8 FROM public.recovery_count c JOIN public.recovery r ON r.id = c.recovery
WHERE c.outcome = 'recovered' AND coalesce(r.finished_at, 'infinity') > $1`, out.Target.At).Scan(&out.Recovered)
}
