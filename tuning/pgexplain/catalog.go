package pgexplain

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/tuning/queries"
)

const statementsLibrary = "pg_stat_statements"

// statsUnavailableError means that pg_stat_statements is unavailable, and says how to enable it.
type statsUnavailableError struct{ remedy string }

func (e *statsUnavailableError) Error() string {
	return "statement statistics (pg_stat_statements) are unavailable on this node: " + e.remedy
}

// statementsSQL returns the columns of queries.Statement for the statements with the highest total time. %[1]s is the schema of
// pg_stat_statements, $1 is the only database to include (empty for all), and $2 is the role whose statements are excluded.
const statementsSQL = `
SELECT d.datname::text, r.rolname::text, s.query, 86400 * s.calls / greatest(extract(epoch FROM now() - coalesce(s.since, i.stats_reset)), 60)::float8,
       s.mean_exec_time, (s.shared_blks_hit + s.shared_blks_read)::float8 / s.calls
FROM (SELECT *, (to_jsonb(p)->>'stats_since')::timestamptz AS since
      FROM %[1]s.pg_stat_statements p
      WHERE calls > 0 AND query IS NOT NULL AND userid IS DISTINCT FROM (SELECT oid FROM pg_roles WHERE rolname = $2::text) AND ($1::text = '' OR dbid = (SELECT oid FROM pg_database WHERE datname = $1::text)) ORDER BY total_exec_time DESC LIMIT 2000) s
JOIN pg_database d ON d.oid = s.dbid JOIN pg_roles r ON r.oid = s.userid CROSS JOIN %[1]s.pg_stat_statements_info i
ORDER BY s.total_exec_time DESC`

// readTopStatements returns the statements with the highest total time. It uses the first database that has
// pg_stat_statements, because the extension covers all databases.
func (r Reader) readTopStatements(ctx context.Context, databases []string) ([]queries.Statement, error) {
	var found []queries.Statement
	installed := false
	for _, database := range databases {
		err := r.withConn(ctx, database, r.Admin, func(c *pgx.Conn) error {
			var schema string
			err := c.QueryRow(ctx, "SELECT n.nspname::text FROM pg_extension e JOIN pg_namespace n ON n.oid = e.extnamespace WHERE e.extname = $1", statementsLibrary).Scan(&schema)
			if errors.Is(err, pgx.ErrNoRows) {
				return nil
			}
			if err != nil {
				return err
			}
			installed = true
			found, err = r.queryStatementStats(ctx, c, schema)
			return err
		})
		if err != nil || installed {
			return found, err
		}
	}
	return nil, r.diagnoseMissingStats(ctx)
}

// diagnoseMissingStats returns an error with the next step to enable pg_stat_statements. Loading the library comes
// before creating the extension.
func (r Reader) diagnoseMissingStats(ctx context.Context) error {
	var loaded string
	err := r.withConn(ctx, r.AnyDatabase, r.Admin, func(c *pgx.Conn) error {
		return c.QueryRow(ctx, "SELECT current_setting('shared_preload_libraries')").Scan(&loaded)
	})
	if err != nil {
		return err
	}
	if strings.Contains(loaded, statementsLibrary) {
		return &statsUnavailableError{"run CREATE EXTENSION " + statementsLibrary + " in database " + r.AnyDatabase + ", on the primary, as a superuser"}
	}
	return libraryNotLoadedError(loaded)
}

// libraryNotLoadedError says how to load pg_stat_statements. others is the current value of shared_preload_libraries.
func libraryNotLoadedError(others string) error {
	libraries := statementsLibrary
	if others != "" {
		libraries = fmt.Sprintf("'%s, %s'", others, statementsLibrary)
	}
	return &statsUnavailableError{"run pgctl settings set shared_preload_libraries=" + libraries + ", then pgctl restart --all, then try again"}
}

func (r Reader) queryStatementStats(ctx context.Context, c *pgx.Conn, schema string) ([]queries.Statement, error) {
	rows, err := c.Query(ctx, fmt.Sprintf(statementsSQL, pgx.Identifier{schema}.Sanitize()), r.Only, r.Admin) //nolint:rowserrcheck // ForEachRow returns it
	var out []queries.Statement
	if err == nil {
		var s queries.Statement
		_, err = pgx.ForEachRow(rows, []any{&s.Database, &s.Role, &s.Text, &s.CallsPerDay, &s.Mean, &s.Blocks}, func() error {
			if s.Text = queries.Planned(s.Text); s.Text != "" && len(out) < maxStatements {
				out = append(out, s)
			}
			return nil
		})
	}
	pgErr, ok := errors.AsType[*pgconn.PgError](err)
	switch {
	case err == nil:
		return out, nil
	case ok && pgErr.Code == pgerrcode.ObjectNotInPrerequisiteState:
		return nil, r.diagnoseMissingStats(ctx)
	case ok && (pgErr.Code == pgerrcode.UndefinedColumn || pgErr.Code == pgerrcode.UndefinedTable):
		return nil, &statsUnavailableError{"run ALTER EXTENSION " + statementsLibrary + " UPDATE on the primary"}
	}
	return nil, fmt.Errorf("read %s: %w", statementsLibrary, err)
}

const userSchemasSQL = `n.nspname NOT IN ('pg_catalog', 'information_schema', 'pg_toast') AND n.nspname NOT LIKE 'pg\_%temp\_%'`

// tablesSQL returns one row per table, with its columns in the order of the fields of queries.Table.
const tablesSQL = `
SELECT n.nspname::text, c.relname::text, greatest(c.reltuples, 0)::float8, c.relpages::float8,
       ARRAY(SELECT a.attname::text FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attnum > 0 AND a.attnotnull AND NOT a.attisdropped),
       ARRAY(SELECT a.attname::text FROM pg_attribute a JOIN pg_statistic s ON s.starelid = a.attrelid AND s.staattnum = a.attnum AND NOT s.stainherit
             WHERE a.attrelid = c.oid ORDER BY CASE WHEN s.stadistinct < 0 THEN -s.stadistinct * c.reltuples ELSE s.stadistinct END DESC, a.attnum),
       (SELECT coalesce(json_object_agg(a.attname, CASE b.base WHEN 'varchar'::regtype THEN 'text' WHEN 'cidr'::regtype THEN 'inet' ELSE format_type(b.base, -1) END), '{}')
        FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid, LATERAL (SELECT coalesce(nullif(t.typbasetype, 0), t.oid) AS base) b
        WHERE a.attrelid = c.oid AND a.attnum > 0 AND (t.typtype = 'd' OR t.oid IN ('varchar'::regtype, 'cidr'::regtype)))
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind IN ('r', 'p', 'm') AND ` + userSchemasSQL

// indexesSQL returns one row per valid index, with its columns in the order of the fields of queries.Index.
const indexesSQL = `
SELECT n.nspname::text, t.relname::text, x.relname::text,
       substr(pg_get_indexdef(i.indexrelid), 1 + length(format('CREATE %sINDEX %I ON ', CASE WHEN i.indisunique THEN 'UNIQUE ' END, x.relname))),
       coalesce(pg_get_expr(i.indpred, i.indrelid), ''), m.amname::text,
       ARRAY(SELECT concat_ws(' ', pg_get_indexdef(i.indexrelid, k, false), i.indclass[k-1], i.indcollation[k-1], i.indoption[k-1]) FROM generate_series(1, i.indnkeyatts) k),
       ARRAY(SELECT coalesce((SELECT a.attname::text FROM pg_attribute a WHERE a.attrelid = i.indrelid AND a.attnum = i.indkey[k-1]), '') FROM generate_series(1, i.indnkeyatts) k),
       i.indnatts - i.indnkeyatts, i.indisunique,
       i.indisreplident OR i.indisclustered OR i.indnullsnotdistinct OR x.relkind = 'I' OR EXISTS (SELECT FROM pg_constraint o WHERE o.conindid = i.indexrelid)
         OR EXISTS (SELECT FROM pg_inherits h WHERE h.inhrelid = i.indexrelid),
       pg_relation_size(x.oid)
FROM pg_index i JOIN pg_class x ON x.oid = i.indexrelid JOIN pg_class t ON t.oid = i.indrelid
JOIN pg_namespace n ON n.oid = t.relnamespace JOIN pg_am m ON m.oid = x.relam
WHERE i.indisvalid AND i.indisready AND ` + userSchemasSQL + ` ORDER BY 1, 2, 3`

func readCatalog(ctx context.Context, conn *pgx.Conn) (c queries.Catalog, err error) {
	rows, err := conn.Query(ctx, tablesSQL)
	if err != nil {
		return c, fmt.Errorf("read the tables from the system catalog: %w", err)
	}
	if c.Tables, err = pgx.CollectRows(rows, pgx.RowToStructByPos[queries.Table]); err != nil {
		return c, fmt.Errorf("read the tables from the system catalog: %w", err)
	}
	rows, err = conn.Query(ctx, indexesSQL)
	if err != nil {
		return c, fmt.Errorf("read the indexes from the system catalog: %w", err)
	}
	if c.Indexes, err = pgx.CollectRows(rows, pgx.RowToStructByPos[queries.Index]); err != nil {
		return c, fmt.Errorf("read the indexes from the system catalog: %w", err)
	}
	for i, index := range c.Indexes {
		c.Indexes[i].Definition = strings.TrimSuffix(index.Definition, " WHERE "+index.Predicate)
	}
	return c, nil
}
