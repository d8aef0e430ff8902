// Package preflight runs the preflight checks for a major upgrade on one node. It only reads from the node's PostgreSQL,
// and does a dry run of pg_upgrade on a copy of the schema. Each finding is a [pgcluster.Snag].
package preflight

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/disk"
	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
	"github.com/xpd-platform/xpd/pgcluster/internal/logical"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// Site describes the PostgreSQL server to check. Old is its current version, and New is the version to upgrade to.
type Site struct {
	Old, New installed.PostgreSQL // New is zero if the new version is not installed
	Owner    userfs.Owner
	Env      []string                                                                   // environment for PostgreSQL's binaries
	WithConn func(ctx context.Context, database string, do func(*pgx.Conn) error) error // runs do on a connection to a database
	AdminDB  string                                                                     // the database for cluster-wide queries
	Source   string                                                                     // conninfo with which PostgreSQL's tools connect to the server
	Sockets  string                                                                     // temporary directory for sockets; the path must be short
	Scratch  string                                                                     // temporary directory on the same disk as the data
	Step     func(string)                                                               // receives the name of the current step
}

type checker struct {
	Site
	pgcluster.Survey // the result, with the findings in Snags

	libraries, extensions string // the library and share directories of New
}

// Run runs all preflight checks. If dryRun is true and the new version has everything that the schema needs, it also
// runs pg_upgrade on a copy of the schema.
func Run(ctx context.Context, site Site, dryRun bool) (pgcluster.Survey, error) {
	s := &checker{Site: site}
	s.From, s.Snags = s.Old.Major, []pgcluster.Snag{}
	free, err := disk.Free(filepath.Dir(s.Scratch))
	if err != nil {
		return s.Survey, err
	}
	s.FreeBytes = int64(free) //nolint:gosec // no disk is so large
	s.Step("reading the catalogs")
	if s.New.Dir != "" {
		out, err := s.runProgram(ctx, s.New, "pg_config", "--pkglibdir", "--sharedir")
		if err != nil {
			return s.Survey, err
		}
		s.libraries, s.extensions, _ = strings.Cut(strings.TrimSpace(out), "\n")
	}
	var databases []string
	err = s.WithConn(ctx, s.AdminDB, func(conn *pgx.Conn) error {
		if databases, err = collectRows(ctx, conn, pgx.RowTo[string], logical.DatabasesSQL); err != nil {
			return err
		}
		return s.checkServer(ctx, conn)
	})
	if err != nil {
		return s.Survey, fmt.Errorf("cannot check the server for upgrade blockers: %w", err)
	}
	for _, name := range databases {
		if err := s.WithConn(ctx, name, func(conn *pgx.Conn) error { return s.checkDatabase(ctx, conn, name) }); err != nil {
			return s.Survey, fmt.Errorf("cannot check database %s for upgrade blockers: %w", name, err)
		}
	}
	hasMissing := slices.ContainsFunc(s.Snags, func(n pgcluster.Snag) bool {
		return n.Kind == pgcluster.SnagExtension || n.Kind == pgcluster.SnagLibrary || n.Kind == pgcluster.SnagRoleSetting
	})
	if dryRun && s.New.Dir != "" && !hasMissing {
		err = s.dryRun(ctx)
	}
	return s.Survey, err
}

func collectRows[T any](ctx context.Context, conn *pgx.Conn, to pgx.RowToFunc[T], sql string) ([]T, error) {
	rows, err := conn.Query(ctx, sql)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, to)
}

// Queries whose rows are preflight findings. The columns are the fields of pgcluster.Snag: kind, database, name, detail and bytes.
// serverSQL runs once per server, and databaseSQL once per database.
const (
	serverSQL = `
SELECT 'tablespace', '', spcname::text, '', 0::bigint FROM pg_tablespace WHERE oid >= 16384
UNION ALL SELECT 'logical_slot', database, slot_name, '', 0 FROM pg_replication_slots
	WHERE slot_type = 'logical' AND NOT temporary AND NOT pg_is_in_recovery() AND NOT starts_with(slot_name, '` + logical.SlotPrefix + `')
UNION ALL SELECT 'subscription', datname, subname, '', 0 FROM pg_subscription JOIN pg_database d ON d.oid = subdbid
UNION ALL SELECT 'prepared_transaction', database, gid, '', 0 FROM pg_prepared_xacts
UNION ALL SELECT 'own_archive', '', name, '', 0 FROM pg_settings
	WHERE name IN ('archive_command', 'archive_library') AND setting NOT IN ('', 'true', '(disabled)') AND current_setting('archive_mode') <> 'off'
UNION ALL SELECT 'closed_database', '', datname, '', 0 FROM pg_database WHERE datallowconn = (datname = 'template0') OR datconnlimit = -2`

	// databaseSQL finds unlogged tables, large objects, and indexes whose sort order may change. An index is listed if the
	// collation version that it was built with (built) differs from the current one (now), or if it uses ICU: two PostgreSQL
	// versions on one host share the C library, but may use different ICU versions.
	databaseSQL = `
SELECT 'unlogged_table', current_database()::text, oid::regclass::text, '', pg_total_relation_size(oid) FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r'
UNION ALL SELECT 'large_objects', current_database(), '', count(*) || ' in all', pg_total_relation_size('pg_largeobject') FROM pg_largeobject_metadata HAVING count(*) > 0
UNION ALL (
	SELECT DISTINCT ON (indexrelid) 'collation', current_database(), indexrelid::regclass::text,
		format('%s, built with %s, ', name, built) || CASE WHEN built <> now THEN 'now ' || now ELSE 'of ICU' END, pg_relation_size(indexrelid)
	FROM pg_index JOIN pg_class c ON c.oid = indexrelid, unnest(indcollation) used JOIN (
		SELECT 100::oid, 'default', datlocprovider, datcollversion, pg_database_collation_actual_version(oid) FROM pg_database WHERE datname = current_database()
		UNION ALL SELECT oid, collname, collprovider, collversion, pg_collation_actual_version(oid) FROM pg_collation
		WHERE collversion IS NOT NULL AND oid IN (SELECT unnest(indcollation) FROM pg_index)
	) collations (oid, name, provider, built, now) ON collations.oid = used
	WHERE (built <> now OR provider = 'i' AND built IS NOT NULL) AND relkind = 'i' AND relpersistence <> 't' AND relam <> (SELECT oid FROM pg_am WHERE amname = 'hash')
)`
)

// unstreamedSQL lists, as preflight findings, the permanent tables that a server of the given major version cannot stream.
// After an upgrade, logical replication streams changes back to the old version, so that a rollback loses no writes.
func unstreamedSQL(major int) string {
	return `
SELECT 'table_without_key', current_database()::text, name,
	CASE WHEN pg_get_replica_identity_index(c.oid) IS NOT NULL OR relreplident = 'f' AND EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary AND indimmediate)
		THEN 'has a generated column in its replica identity' ELSE '' END, bytes
FROM (` + logical.UnstreamedSQL(major) + `) t (name, bytes) JOIN pg_class c ON c.oid = name::regclass WHERE relpersistence = 'p'`
}

const (
	// sizesSQL returns the number of user tables, the pages that ANALYZE will sample, the bytes of the catalogs and the number
	// of large objects. The first, rough ANALYZE after the upgrade samples 3,000 rows per table.
	sizesSQL = `
SELECT count(*) FILTER (WHERE own AND relkind IN ('r', 'm')),
	coalesce(sum(least(pg_relation_size(oid) / 8192, 3000)) FILTER (WHERE own AND relkind IN ('r', 'm')), 0)::bigint,
	coalesce(sum(pg_total_relation_size(oid)) FILTER (WHERE NOT own AND relkind = 'r' AND NOT relisshared AND relname <> 'pg_largeobject'), 0)::bigint,
	(SELECT count(*) FROM pg_largeobject_metadata)
FROM (SELECT *, oid >= 16384 AS own FROM pg_class WHERE relpersistence <> 't') c`

	// settingsSQL lists the settings of the configuration files, roles and databases as candidate findings, with the value in
	// Detail. If the files set a parameter twice, the last value counts. For a role setting, the Database column holds the
	// target of the ALTER statement that resets it.
	settingsSQL = `
SELECT * FROM (
	SELECT DISTINCT ON (lower(name)) CASE WHEN sourcefile ~ '/postgresql\.auto\.conf$' THEN 'system_setting' ELSE 'setting' END, '', lower(name), setting, 0::bigint
	FROM pg_file_settings ORDER BY lower(name), seqno DESC
) files
UNION ALL SELECT 'role_setting', CASE WHEN setrole = 0 AND datname IS NOT NULL THEN format('DATABASE %I', datname)
	ELSE 'ROLE ' || coalesce(nullif(setrole, 0)::regrole::text, 'ALL') || coalesce(' IN DATABASE ' || quote_ident(datname), '') END,
	lower(split_part(setting, '=', 1)), substr(setting, strpos(setting, '=') + 1), 0
FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase, unnest(setconfig) setting`

	// dependenciesSQL lists the extensions and C libraries that a database uses, as candidate findings.
	dependenciesSQL = `
SELECT 'extension', current_database()::text, extname::text, extversion, 0::bigint FROM pg_extension
UNION ALL SELECT DISTINCT 'library', current_database(), probin, '', 0 FROM pg_proc p
WHERE p.oid >= 16384 AND prolang = (SELECT oid FROM pg_language WHERE lanname = 'c')`
)

func queryFindings(ctx context.Context, conn *pgx.Conn, sql string) ([]pgcluster.Snag, error) {
	return collectRows(ctx, conn, pgx.RowToStructByPos[pgcluster.Snag], sql)
}

func (s *checker) checkServer(ctx context.Context, conn *pgx.Conn) error {
	err := conn.QueryRow(ctx, `SELECT NOT pg_is_in_recovery(), sum(pg_database_size(oid))::bigint FROM pg_database`).Scan(&s.Primary, &s.DataBytes)
	if err != nil {
		return err
	}
	if s.Snags, err = queryFindings(ctx, conn, serverSQL); err != nil || s.New.Dir == "" {
		return err
	}
	settings, err := queryFindings(ctx, conn, settingsSQL)
	if err != nil {
		return err
	}
	return s.checkSettings(ctx, settings)
}

func (s *checker) checkDatabase(ctx context.Context, conn *pgx.Conn, name string) error {
	var tables int
	var pages, catalogs, largeObjects int64
	if err := conn.QueryRow(ctx, sizesSQL).Scan(&tables, &pages, &catalogs, &largeObjects); err != nil {
		return err
	}
	s.Databases, s.Tables, s.SampledPages, s.CatalogBytes = s.Databases+1, s.Tables+tables, s.SampledPages+pages, s.CatalogBytes+catalogs
	s.LargeObjects += largeObjects
	found, err := queryFindings(ctx, conn, unstreamedSQL(s.New.Major)+" UNION ALL "+databaseSQL)
	if s.Snags = append(s.Snags, found...); err != nil || s.New.Dir == "" {
		return err
	}
	dependencies, err := queryFindings(ctx, conn, dependenciesSQL)
	for _, n := range dependencies {
		if n.Kind == pgcluster.SnagExtension {
			s.checkExtension(n)
		} else {
			s.checkLibrary(name, n.Name)
		}
	}
	return err
}
