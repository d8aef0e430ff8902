// Package pgfacts collects the input of package checks from a node's PostgreSQL. It reads only catalogs and statistics,
// never user tables.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
package pgfacts

import (
	"context"
	_ "embed" // for the statements
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/tuning/checks"
)

// Limits that keep the collection fast on a server with very many tables.
const (
	maxRelations  = 2000 // tables per database, and separately indexes
	maxStatements = 200
)

var (
	//go:embed server.sql
	serverSQL string
	//go:embed databases.sql
	databasesSQL string
	//go:embed tables.sql
	tablesSQL string
	//go:embed indexes.sql
	indexesSQL string
	//go:embed rest.sql
	restSQL string // unindexed foreign keys, sequences, and outdated extensions and collations
	//go:embed filled.sql
	filledSQL string // integer keys without a sequence that are close to overflow
	//go:embed statements.sql
	statementsSQL string
)

// Reader collects facts from one PostgreSQL server.
type Reader struct {
	// Connect opens a read-only session in a database as a role. The Reader closes the session.
	Connect     func(ctx context.Context, database, role string) (*pgx.Conn, error)
	Admin       string // the superuser to connect as; its transactions and statements are excluded
	AnyDatabase string // the database to connect to first
	Only        string // the only database to inspect; empty for all
}

// withConn runs do in a new session.
func (r Reader) withConn(ctx context.Context, database string, do func(*pgx.Conn) error) error {
	c, err := r.Connect(ctx, database, r.Admin)
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = c.Close(ctx) // If Close fails, the server ends the session eventually.
	}()
	// JIT compilation would take a hundred times as long as these queries.
	if _, err := c.Exec(ctx, "SET jit = off"); err != nil {
		return err
	}
	return do(c)
}

// Read returns all facts except the host's kernel counters.
func (r Reader) Read(ctx context.Context) (checks.Facts, error) {
	f := checks.Facts{Databases: []checks.Database{}, Statements: []checks.Statement{}, Unread: []checks.Unread{}}
	err := r.withConn(ctx, r.AnyDatabase, func(c *pgx.Conn) error {
		sql := strings.Replace(serverSQL, "{writer}", WriterSQL(c), 1)
		return errors.Join(queryJSON(ctx, c, &f.Server, sql, checks.Settings(), r.Admin), queryJSON(ctx, c, &f.Databases, databasesSQL))
	})
	if err != nil {
		return f, fmt.Errorf("read the statistics of PostgreSQL: %w", err)
	}
	f.Databases = slices.DeleteFunc(f.Databases, func(d checks.Database) bool { return r.Only != "" && d.Name != r.Only })
	hasStatementStats := strings.Contains(f.Server.Settings["shared_preload_libraries"], "pg_stat_statements")
	for i := range f.Databases {
		d := &f.Databases[i]
		err := r.withConn(ctx, d.Name, func(c *pgx.Conn) error {
			if hasStatementStats && !f.Counted {
				if err := r.readStatements(ctx, c, &f); err != nil {
					return err
				}
			}
			return errors.Join(queryJSON(ctx, c, &d.Tables, tablesSQL, maxRelations), queryJSON(ctx, c, &d.Indexes, indexesSQL, maxRelations),
				queryJSON(ctx, c, d, restSQL), queryJSON(ctx, c, &d.Filled, filledSQL))
		})
		if ctx.Err() != nil {
			return f, fmt.Errorf("read the statistics of PostgreSQL: %w", ctx.Err())
		}
		if err != nil {
			f.Unread = append(f.Unread, checks.Unread{Database: d.Name, Error: err.Error()})
		}
	}
	return f, nil
}

// readStatements reads the statement statistics of all databases into f.Statements and sets f.Counted, if pg_stat_statements is
// installed in c's database.
func (r Reader) readStatements(ctx context.Context, c *pgx.Conn, f *checks.Facts) error {
	var schema string
	err := c.QueryRow(ctx, "SELECT quote_ident(nspname) FROM pg_extension e JOIN pg_namespace n ON n.oid = e.extnamespace WHERE extname = 'pg_stat_statements'").Scan(&schema)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil
	}
	if err == nil {
		err = queryJSON(ctx, c, &f.Statements, strings.ReplaceAll(statementsSQL, "{schema}", schema), maxStatements, r.Admin)
	}
	f.Counted = err == nil
	return err
}

// queryJSON runs a query that returns one JSON value, and decodes the value into dest. It retries once if the query fails
// because an object was dropped during a lookup by OID, which causes SQLSTATE XX000 (internal_error) or 42P01
// (undefined_table).
func queryJSON(ctx context.Context, c *pgx.Conn, dest any, sql string, args ...any) error {
	var text []byte
	err := c.QueryRow(ctx, sql, args...).Scan(&text)
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && (pgErr.Code == "XX000" || pgErr.Code == "42P01") {
		err = c.QueryRow(ctx, sql, args...).Scan(&text)
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(text, dest)
}
