package pgtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/internal/pgtemp"
)

// Schema is the initial content of a database. The zero value is an empty database.
type Schema struct {
	// SQL holds arbitrary statements, such as the output of Snapshot or pg_dump --schema-only. A dump's owners and
	// grants are ignored, because their roles do not exist on the temporary server.
	SQL string
	// Tables, if not empty, lists the only tables to keep, such as orders or shop.orders. Foreign keys, views and
	// triggers that refer to other tables are dropped with those tables.
	Tables []string
}

// Snapshot dumps the schema of the database at url, for use as Schema.SQL.
func Snapshot(ctx context.Context, url string) (string, error) {
	bin, err := pgtemp.BinDir()
	if err != nil {
		return "", err
	}
	var stderr bytes.Buffer
	dump := exec.CommandContext(ctx, filepath.Join(bin, "pg_dump"), "--schema-only", "--no-publications", "--no-subscriptions", "--no-tablespaces", "--dbname="+url)
	dump.Stderr = &stderr
	sql, err := dump.Output()
	if err != nil {
		return "", fmt.Errorf("pg_dump: %w: %s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	return stripServerSpecifics(string(sql)), nil
}

var serverSpecific = regexp.MustCompile(`(?m)^(\\(un)?restrict .*|(ALTER .* OWNER TO|GRANT|REVOKE|ALTER DEFAULT PRIVILEGES|SET transaction_timeout) .*;)\r?$`)

// stripServerSpecifics removes the statements of a dump that work only on the original server. It preserves line
// numbers.
func stripServerSpecifics(sql string) string {
	if !strings.Contains(sql, "-- PostgreSQL database dump") {
		return sql
	}
	return serverSpecific.ReplaceAllString(sql, "")
}

// templateOf returns the name of the template database for schema, and builds that database on first use.
func (s *server) templateOf(ctx context.Context, schema Schema) (string, error) {
	build, _ := s.templates.LoadOrStore(strings.Join(schema.Tables, "\x00")+"\x00\x00"+schema.SQL, sync.OnceValues(func() (string, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout) // other tests share this build
		defer cancel()
		name, err := s.createDatabase(ctx, "template0")
		if err != nil {
			return "", err
		}
		conn, err := pgx.Connect(ctx, s.url(name))
		if err != nil {
			return "", err
		}
		return name, errors.Join(schema.build(ctx, conn), conn.Close(ctx))
	}))
	return build.(func() (string, error))()
}

// dropOthersSQL generates the statements that drop all tables except $1 and their partitions, and the triggers that
// refer to the dropped tables. In the query, "other" lists the tables to drop, and "whole" is a table's name as SQL needs it.
const dropOthersSQL = `
WITH other AS (
	SELECT c.oid::regclass AS whole, relname
	FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
	WHERE relkind IN ('r', 'p') AND nspname <> 'information_schema' AND nspname NOT LIKE 'pg\_%'
		AND coalesce(pg_partition_root(c.oid), c.oid::regclass) <> ALL ($1::text[]::regclass[])
		AND NOT EXISTS (SELECT FROM pg_depend WHERE objid = c.oid AND deptype = 'e')
)
SELECT format('DROP TRIGGER IF EXISTS %I ON %s', tgname, tgrelid::regclass)
FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid
WHERE NOT tgisinternal AND tgparentid = 0 AND EXISTS (SELECT FROM other WHERE lower(relname) = ANY (regexp_split_to_array(lower(prosrc), '\W+')))
UNION ALL
SELECT format('DROP TABLE IF EXISTS %s CASCADE', whole) FROM other`

// build runs s.SQL on conn and then, if s.Tables is not empty, drops all other tables.
func (s Schema) build(ctx context.Context, conn *pgx.Conn) error {
	sql := stripServerSpecifics(strings.TrimPrefix(s.SQL, "\ufeff"))
	_, err := conn.Exec(ctx, sql+"\n;RESET ALL")
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Position > 0 {
		runes := []rune(sql)
		return fmt.Errorf("line %d: %w", 1+strings.Count(string(runes[:min(int(pgErr.Position), len(runes))]), "\n"), err)
	}
	if err != nil || len(s.Tables) == 0 {
		return err
	}
	rows, _ := conn.Query(ctx, dropOthersSQL, s.Tables) // CollectRows returns the error
	drops, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err == nil {
		_, err = conn.Exec(ctx, strings.Join(drops, ";"))
	}
	return err
}
