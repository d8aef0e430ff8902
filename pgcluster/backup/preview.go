package backup

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Preview says how a target would be reached, and what has happened since. The primary archives
// its latest WAL for that. Without a primary the way is all that is told.
func (r *Runner) Preview(ctx context.Context, repository int, t pgcluster.RestoreTarget) (pgcluster.RestorePreview, error) {
	g := r.Goal()
	out := pgcluster.RestorePreview{Primary: g.Primary, Target: t.On(g.Abandoned)}
	s, err := r.source(r.opened(), repository, "asked", nil)
	if err != nil {
		return out, err
	}
	if t.At.After(time.Now()) {
		return out, fmt.Errorf("%s is in the future: it is %s", t, pgcluster.Moment(time.Now().Truncate(time.Second)))
	}
	flushing, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if err := r.flush(flushing, s, g.Primary); err != nil {
		out.Warning = text(err)
	}
	s.anyVersion = true
	w, err := s.find(ctx, out.Target, g.Gaps)
	if err != nil {
		return out, err
	}
	out.Target, out.Backup = w.target, w.backup
	if w.former != nil {
		out.Warning = w.former.Error()
	}
	err = r.ask(ctx, r.Node, func(conn *pgx.Conn) error { return r.since(ctx, conn, &out) })
	if err != nil && out.Warning == "" {
		out.Warning = "what has happened since is not known: " + text(err)
	}
	return out, nil
}

func (r *Runner) since(ctx context.Context, conn *pgx.Conn, out *pgcluster.RestorePreview) error {
	err := conn.QueryRow(ctx, `SELECT (SELECT array_agg(datname::text ORDER BY datname) FROM pg_database WHERE NOT datistemplate),
		(SELECT jsonb_object_agg(oid::text, pg_tablespace_location(oid)) FROM pg_tablespace WHERE pg_tablespace_location(oid) <> '')`).
		Scan(&out.Databases, &out.Tablespaces)
	if err != nil || out.Target.At.IsZero() {
		return err
	}
	if _, err := conn.Exec(ctx, "SET statement_timeout = '4s'"); err != nil {
		return err
	}
	out.Rows = map[string]int64{}
	for _, t := range r.Tables {
		var n int64
		sql := fmt.Sprintf("SELECT count(*) FROM %s WHERE %s > $1", pgx.Identifier{"public", t.Name}.Sanitize(), pgx.Identifier{t.Time}.Sanitize())
		if err := conn.QueryRow(ctx, sql, out.Target.At).Scan(&n); err != nil {
			return err
		}
		out.Rows[t.Name] = n
	}
	return nil
}
