package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// codeFragileSequences means that this minor version of PostgreSQL can damage unlogged sequences at a promotion.
const codeFragileSequences finding.Code = "XPD-D079"

// unloggedCheck reports a primary's unlogged tables and sequences, whose contents no standby has.
type unloggedCheck struct {
	publisher *publisher
	dialer    *dialer

	due time.Time  // when run inspects the databases again; used only by the maintainer's loop
	mu  sync.Mutex // held during refresh, so that an older result never replaces a newer result
}

const (
	unloggedInterval    = 10 * time.Second
	unloggedPauseFactor = 100 // keeps the share of time that the check takes at 1 %, on a server with many files
	maxUnlogged         = 50  // the most relations that a report lists

	// unloggedDatabasesSQL lists the databases that have unlogged relations, without a session in each database. Only unlogged
	// relations have a file whose name ends in _init.
	unloggedDatabasesSQL = `
WITH directories (path) AS (
	SELECT 'base'
	UNION ALL SELECT format('pg_tblspc/%s/%s', t.oid, version)
	FROM pg_tablespace t, pg_ls_dir('pg_tblspc/' || t.oid, true, false) version WHERE starts_with(version, 'PG_')
)
SELECT datname::text FROM pg_database d
WHERE datallowconn AND datconnlimit <> -2
  AND EXISTS (SELECT FROM directories, pg_ls_dir(path || '/' || d.oid, true, false) file WHERE file LIKE '%\_init')
ORDER BY 1`

	// unloggedSQL lists up to $1 unlogged tables, and unlogged sequences that do not belong to such a table. It omits the
	// relations that a comment marks as disposable. An empty table counts, because it can get rows at any moment.
	unloggedSQL = `
SELECT format('%s%s (database %s)', CASE relkind WHEN 'S' THEN 'sequence ' END, c.oid::regclass, current_database())
FROM pg_class c
WHERE relpersistence = 'u' AND relkind IN ('r', 'S')
  AND strpos(coalesce(obj_description(c.oid, 'pg_class'), ''), 'xpd:disposable') = 0
  AND NOT (relkind = 'S' AND EXISTS (
	SELECT FROM pg_depend JOIN pg_class owner ON owner.oid = refobjid
	WHERE classid = 'pg_class'::regclass AND objid = c.oid AND refclassid = classid AND owner.relpersistence = 'u'))
ORDER BY 1 LIMIT $1`

	// fragileSequencesSQL lists up to $1 unlogged sequences, if the server is older than the fix for their recovery.
	fragileSequencesSQL = `
SELECT format('%s (database %s)', oid::regclass, current_database()) FROM pg_class
WHERE relpersistence = 'u' AND relkind = 'S'
  AND current_setting('server_version_num')::int <@ '{[150000,150019), [160000,160015), [170000,170011), [180000,180005)}'::int4multirange
ORDER BY 1 LIMIT $1`
)

// run refreshes the report if that is due.
func (c *unloggedCheck) run(ctx context.Context, conn *pgx.Conn, isPrimary bool) error {
	if !isPrimary {
		c.due = time.Time{}
		c.publisher.publish(func(r *pgcluster.Report) { r.Unlogged = nil })
		c.publisher.publishFindings(nil, codeFragileSequences)
		return nil
	}
	began := time.Now()
	if began.Before(c.due) {
		return nil
	}
	_, err := c.refresh(ctx, conn)
	c.due = time.Now().Add(max(unloggedInterval, unloggedPauseFactor*time.Since(began)))
	return err
}

// refresh lists the unlogged relations of all databases, and publishes the list. conn must be connected to the primary.
func (c *unloggedCheck) refresh(ctx context.Context, conn *pgx.Conn) ([]string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	databases, err := queryStrings(ctx, conn, unloggedDatabasesSQL)
	if err != nil {
		return nil, fmt.Errorf("list the databases with unlogged tables: %w", err)
	}
	var found, fragile []string
	for _, name := range databases {
		if len(found) >= maxUnlogged {
			break
		}
		err := c.dialer.withDatabase(ctx, name, func(conn *pgx.Conn) error {
			list := func(sql string, to *[]string) error {
				rows, _ := conn.Query(ctx, sql, maxUnlogged-len(*to)) // CollectRows returns the error
				names, err := pgx.CollectRows(rows, pgx.RowTo[string])
				*to = append(*to, names...)
				return err
			}
			return errors.Join(list(unloggedSQL, &found), list(fragileSequencesSQL, &fragile))
		})
		if ctx.Err() != nil {
			return nil, fmt.Errorf("list the unlogged tables of database %s: %w", name, ctx.Err())
		}
		if err != nil { // The files show that the database has unlogged relations.
			found = append(found, fmt.Sprintf("unknown tables (database %s, which xpd cannot query)", name))
		}
	}
	c.publisher.publish(func(r *pgcluster.Report) { r.Unlogged = found })
	c.publisher.publishFindings(finding.WarnAbout(fragile, codeFragileSequences,
		"this version of PostgreSQL can damage these unlogged sequences in a failover, a switchover or a restore, and inserts then fail",
		"upgrade all nodes to PostgreSQL 15.19, 16.15, 17.11, 18.5 or later, or run ALTER SEQUENCE name SET LOGGED"), codeFragileSequences)
	return found, nil
}
