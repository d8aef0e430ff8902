package preflight

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/logical"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
)

// From version 17, REFRESH MATERIALIZED VIEW, REINDEX and ANALYZE run functions with only pg_catalog
// in search_path. pg_upgrade runs none of these commands, so it does not notice.

//go:embed searchpath.sql
var unqualifiedNamesSQL string

const (
	// isolateCopySQL keeps a refresh on the schema copy from reading other servers, by dropping the foreign servers and dblink.
	// refreshTimeoutSQL then limits the duration of each refresh.
	isolateCopySQL = `
SET session_replication_role = replica; SET default_transaction_read_only = off; SET statement_timeout = 0;
DO $$
DECLARE
	server name;
BEGIN
	FOR server IN SELECT srvname FROM pg_foreign_server LOOP
		EXECUTE format('DROP SERVER %I CASCADE', server);
	END LOOP;
END
$$;
DROP EXTENSION IF EXISTS dblink CASCADE`

	refreshTimeoutSQL = `SET statement_timeout = '5s'`

	// materializedViewsSQL lists the materialized views in OID order. That is a valid refresh order, because the dump of
	// pg_dumpall has created each view after the views that it reads.
	materializedViewsSQL = `SELECT oid::regclass::text FROM pg_class WHERE relkind = 'm' ORDER BY oid`
)

// checkSearchPaths starts the upgraded copy of the schema, and adds a preflight finding (a Snag) for each materialized view
// and index that the new version cannot rebuild.
func (s *checker) checkSearchPaths(ctx context.Context, data, superuser string) error {
	s.Step("refreshing materialized views on the schema copy")
	if _, err := s.runProgram(ctx, s.New, "pg_ctl", "start", "-D", data, "-l", filepath.Join(s.Scratch, "new.log"), "-o", "-p "+port); err != nil {
		return err
	}
	withConn := func(database string, do func(*pgx.Conn) error) error {
		conn, err := pgx.Connect(ctx, pgconf.Conninfo(map[string]string{
			"host": s.Sockets, "port": port, "user": superuser, "dbname": database, "sslmode": "disable", "target_session_attrs": "any",
		}))
		if err != nil {
			return err
		}
		defer conn.Close(ctx)
		return do(conn)
	}
	var databases []string
	err := withConn("template1", func(conn *pgx.Conn) (err error) {
		databases, err = collectRows(ctx, conn, pgx.RowTo[string], logical.DatabasesSQL)
		return err
	})
	if err != nil {
		return fmt.Errorf("list the databases of the upgraded copy: %w", err)
	}
	for _, name := range databases {
		// This check only gives warnings, so its failure must not block the upgrade.
		if err := withConn(name, func(conn *pgx.Conn) error { return s.checkDatabaseSearchPaths(ctx, conn, name) }); err != nil {
			s.Snags = append(s.Snags, pgcluster.Snag{Kind: pgcluster.SnagCopy, Database: name, Detail: "cannot check materialized views: " + err.Error()})
		}
	}
	_, err = s.runProgram(ctx, s.New, "pg_ctl", "stop", "-D", data)
	return err
}

// checkDatabaseSearchPaths refreshes each materialized view. The copy has no rows, so a refresh fails
// only for functions that the planner inlines or evaluates. For other functions, searchpath.sql searches the source text.
func (s *checker) checkDatabaseSearchPaths(ctx context.Context, conn *pgx.Conn, database string) error {
	if _, err := conn.Exec(ctx, "SET search_path = pg_catalog"); err != nil {
		return err
	}
	found, err := queryFindings(ctx, conn, unqualifiedNamesSQL)
	if err != nil {
		return err
	}
	s.Snags = append(s.Snags, found...)
	if _, err := conn.Exec(ctx, isolateCopySQL+";"+refreshTimeoutSQL); err != nil {
		return err
	}
	views, err := collectRows(ctx, conn, pgx.RowTo[string], materializedViewsSQL)
	if err != nil {
		return err
	}
	for _, view := range views {
		if slices.ContainsFunc(found, func(n pgcluster.Snag) bool { return n.Name == view }) {
			continue
		}
		_, err := conn.Exec(ctx, "REFRESH MATERIALIZED VIEW "+view)
		pgErr, isPgErr := errors.AsType[*pgconn.PgError](err)
		if err != nil && !isPgErr {
			return err
		}
		// Other errors come from the missing rows, from the timeout, or from a view that is already reported.
		if isPgErr && slices.Contains([]string{pgerrcode.UndefinedFunction, pgerrcode.UndefinedTable, pgerrcode.UndefinedObject}, pgErr.Code) {
			s.Snags = append(s.Snags, pgcluster.Snag{Kind: pgcluster.SnagSearchPath, Database: database, Name: view, Detail: "cannot be refreshed: " + pgErr.Message})
		}
	}
	return nil
}
