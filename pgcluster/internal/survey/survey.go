// Package survey finds out what an upgrade to another major version would meet on a node. It
// only reads of the node's PostgreSQL, and rehearses on a copy of the schema.
package survey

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

// Site is a node's PostgreSQL.
type Site struct {
	Old, New installed.PostgreSQL // New is zero where the host lacks it
	Owner    userfs.Owner
	Env      []string // of its programs
	Within   func(ctx context.Context, database string, do func(*pgx.Conn) error) error
	Home     string // a database
	Source   string // how its programs connect to it
	Sockets  string // a folder to make, with a short name
	Scratch  string // another, on the disk of the data
	Step     func(string)
}

type surveyor struct {
	Site
	pgcluster.Survey

	libraries, extensions string // the folders of New
}

// Take looks at everything, and rehearses if that is wanted and nothing lacks that it needs.
func Take(ctx context.Context, site Site, rehearse bool) (pgcluster.Survey, error) {
	s := &surveyor{Site: site}
	s.From, s.Snags = s.Old.Major, []pgcluster.Snag{}
	free, err := disk.Free(filepath.Dir(s.Scratch))
	if err != nil {
		return s.Survey, err
	}
	s.FreeBytes = int64(free) //nolint:gosec // no disk is so large
	s.Step("reading the catalogs")
	if s.New.Dir != "" {
		out, err := s.run(ctx, s.New, "pg_config", "--pkglibdir", "--sharedir")
		if err != nil {
			return s.Survey, err
		}
		s.libraries, s.extensions, _ = strings.Cut(strings.TrimSpace(out), "\n")
	}
	var databases []string
	err = s.Within(ctx, s.Home, func(conn *pgx.Conn) error {
		if databases, err = collect(ctx, conn, pgx.RowTo[string], logical.DatabasesSQL); err != nil {
			return err
		}
		return s.server(ctx, conn)
	})
	if err != nil {
		return s.Survey, fmt.Errorf("look at the server: %w", err)
	}
	for _, name := range databases {
		if err := s.Within(ctx, name, func(conn *pgx.Conn) error { return s.database(ctx, conn, name) }); err != nil {
			return s.Survey, fmt.Errorf("look into database %s: %w", name, err)
		}
	}
	lacks := slices.ContainsFunc(s.Snags, func(n pgcluster.Snag) bool {
		return n.Kind == pgcluster.SnagExtension || n.Kind == pgcluster.SnagLibrary || n.Kind == pgcluster.SnagRoleSetting
	})
	if rehearse && s.New.Dir != "" && !lacks {
		err = s.rehearse(ctx)
	}
	return s.Survey, err
}

func collect[T any](ctx context.Context, conn *pgx.Conn, to pgx.RowToFunc[T], sql string) ([]T, error) {
	rows, err := conn.Query(ctx, sql)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, to)
}

// Statements whose rows are snags.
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

	// An index sorts by the database's collation, or by one of its own. Two versions on one host share
	// the C library, but may each have an ICU.
	databaseSQL = `
SELECT 'table_without_key', current_database()::text, name, '', bytes FROM (` + logical.UnstreamedSQL + `) t (name, bytes)
	JOIN pg_class c ON c.oid = name::regclass WHERE relpersistence = 'p'
UNION ALL SELECT 'unlogged_table', current_database(), oid::regclass::text, '', pg_total_relation_size(oid) FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r'
UNION ALL SELECT 'large_objects', current_database(), '', count(*) || ' in all', 0 FROM pg_largeobject_metadata HAVING count(*) > 0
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

const (
	// 3,000 rows are the sample of the first statistics.
	sizesSQL = `
SELECT count(*) FILTER (WHERE own AND relkind IN ('r', 'm')),
	coalesce(sum(least(pg_relation_size(oid) / 8192, 3000)) FILTER (WHERE own AND relkind IN ('r', 'm')), 0)::bigint,
	coalesce(sum(pg_total_relation_size(oid)) FILTER (WHERE NOT own AND relkind = 'r' AND NOT relisshared AND relname <> 'pg_largeobject'), 0)::bigint
FROM (SELECT *, oid >= 16384 AS own FROM pg_class WHERE relpersistence <> 't') c`

	// Of those that a file sets twice the last counts. The Database of a role's is the statement that takes it back.
	settingsSQL = `
SELECT * FROM (
	SELECT DISTINCT ON (lower(name)) CASE WHEN sourcefile ~ '/postgresql\.auto\.conf$' THEN 'system_setting' ELSE 'setting' END, '', lower(name), setting, 0::bigint
	FROM pg_file_settings ORDER BY lower(name), seqno DESC
) files
UNION ALL SELECT 'role_setting', CASE WHEN setrole = 0 AND datname IS NOT NULL THEN format('DATABASE %I', datname)
	ELSE 'ROLE ' || coalesce(nullif(setrole, 0)::regrole::text, 'ALL') || coalesce(' IN DATABASE ' || quote_ident(datname), '') END,
	lower(split_part(setting, '=', 1)), substr(setting, strpos(setting, '=') + 1), 0
FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase, unnest(setconfig) setting`

	needsSQL = `
SELECT 'extension', current_database()::text, extname::text, extversion, 0::bigint FROM pg_extension
UNION ALL SELECT DISTINCT 'library', current_database(), probin, '', 0 FROM pg_proc p
WHERE p.oid >= 16384 AND prolang = (SELECT oid FROM pg_language WHERE lanname = 'c')`
)

func snags(ctx context.Context, conn *pgx.Conn, sql string) ([]pgcluster.Snag, error) {
	return collect(ctx, conn, pgx.RowToStructByPos[pgcluster.Snag], sql)
}

func (s *surveyor) server(ctx context.Context, conn *pgx.Conn) error {
	err := conn.QueryRow(ctx, `SELECT NOT pg_is_in_recovery(), sum(pg_database_size(oid))::bigint FROM pg_database`).Scan(&s.Primary, &s.DataBytes)
	if err != nil {
		return err
	}
	if s.Snags, err = snags(ctx, conn, serverSQL); err != nil || s.New.Dir == "" {
		return err
	}
	settings, err := snags(ctx, conn, settingsSQL)
	if err != nil {
		return err
	}
	return s.trySettings(ctx, settings)
}

func (s *surveyor) database(ctx context.Context, conn *pgx.Conn, name string) error {
	var tables int
	var pages, catalogs int64
	if err := conn.QueryRow(ctx, sizesSQL).Scan(&tables, &pages, &catalogs); err != nil {
		return err
	}
	s.Databases, s.Tables, s.SampledPages, s.CatalogBytes = s.Databases+1, s.Tables+tables, s.SampledPages+pages, s.CatalogBytes+catalogs
	found, err := snags(ctx, conn, databaseSQL)
	if s.Snags = append(s.Snags, found...); err != nil || s.New.Dir == "" {
		return err
	}
	needs, err := snags(ctx, conn, needsSQL)
	for _, n := range needs {
		if n.Kind == pgcluster.SnagExtension {
			s.tryExtension(n)
		} else {
			s.tryLibrary(name, n.Name)
		}
	}
	return err
}
