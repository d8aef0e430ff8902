package major

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sync/errgroup"
)

const (
	databasesSQL = `SELECT datname::text FROM pg_database WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2`

	// tablesToAnalyzeSQL lists the user tables, largest first. It omits partitions, which are analyzed with their partitioned table.
	tablesToAnalyzeSQL = `
SELECT oid::regclass::text FROM pg_class
WHERE oid >= 16384 AND relkind IN ('r', 'm', 'p') AND NOT relispartition AND relpersistence <> 't' ORDER BY pg_relation_size(oid) DESC`
)

func queryStrings(ctx context.Context, conn *pgx.Conn, sql string) ([]string, error) {
	rows, err := conn.Query(ctx, sql)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

func listDatabases(ctx context.Context, withConn ConnFunc, adminDB string) (names []string, err error) {
	err = withConn(ctx, adminDB, func(conn *pgx.Conn) error {
		names, err = queryStrings(ctx, conn, databasesSQL)
		return err
	})
	return names, err
}

// EachDatabase runs do in every user database. It reads the list of databases through the database adminDB.
func EachDatabase(ctx context.Context, withConn ConnFunc, adminDB string, do func(*pgx.Conn) error) error {
	names, err := listDatabases(ctx, withConn, adminDB)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := withConn(ctx, name, do); err != nil {
			return fmt.Errorf("in database %s: %w", name, err)
		}
	}
	return nil
}

// ErrTables means that ANALYZE failed for some tables and that a retry would fail too. All other tables were analyzed.
var ErrTables = errors.New("ANALYZE failed")

// Analyze collects planner statistics for all user tables. If quick is true, it takes a tenth of the default sample and
// works in parallel, because clients are waiting.
func Analyze(ctx context.Context, withConn ConnFunc, adminDB string, quick bool) error {
	names, err := listDatabases(ctx, withConn, adminDB)
	if err != nil {
		return err
	}
	jobs, setupSQL := 1, ""
	if quick {
		jobs, setupSQL = min(runtime.NumCPU(), 8), "SET default_statistics_target = 10; SET vacuum_cost_delay = 0"
	}
	var allTableErrs []error
	for _, name := range names {
		tableErrs, err := analyzeDatabase(ctx, withConn, name, jobs, setupSQL)
		if err != nil {
			return fmt.Errorf("analyze database %s: %w", name, err)
		}
		allTableErrs = append(allTableErrs, tableErrs...)
	}
	return errors.Join(allTableErrs...)
}

// analyzeDatabase analyzes the tables of one database on up to jobs connections. It returns an error in tableErrs for
// each table that PostgreSQL could not analyze, and continues with the other tables.
func analyzeDatabase(ctx context.Context, withConn ConnFunc, database string, jobs int, setupSQL string) (tableErrs []error, err error) {
	var tables []string
	err = withConn(ctx, database, func(conn *pgx.Conn) (err error) {
		tables, err = queryStrings(ctx, conn, tablesToAnalyzeSQL)
		return err
	})
	if err != nil {
		return nil, err
	}
	todo := make(chan string, len(tables))
	for _, t := range tables {
		todo <- t
	}
	close(todo)
	var mu sync.Mutex
	work := func(conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, setupSQL)
		for table := range todo {
			if err == nil {
				_, err = conn.Exec(ctx, "ANALYZE (SKIP_LOCKED) "+table)
			}
			// For example, the function of an expression index can fail because it has no search path here.
			if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Severity == "ERROR" && pgErr.Code != pgerrcode.QueryCanceled {
				mu.Lock()
				tableErrs, err = append(tableErrs, fmt.Errorf("%w for %s in database %s: %s", ErrTables, table, database, pgErr.Message)), nil
				mu.Unlock()
			}
		}
		return err
	}
	var workers errgroup.Group
	for range min(jobs, len(tables)) {
		workers.Go(func() error { return withConn(ctx, database, work) })
	}
	err = workers.Wait()
	return tableErrs, err
}
