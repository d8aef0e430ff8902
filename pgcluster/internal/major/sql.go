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

	// A partitioned table is analysed with all its partitions.
	analysedSQL = `
SELECT oid::regclass::text FROM pg_class
WHERE oid >= 16384 AND relkind IN ('r', 'm', 'p') AND NOT relispartition AND relpersistence <> 't' ORDER BY pg_relation_size(oid) DESC`
)

func texts(ctx context.Context, conn *pgx.Conn, sql string) ([]string, error) {
	rows, err := conn.Query(ctx, sql)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

func databases(ctx context.Context, within Within, home string) (names []string, err error) {
	err = within(ctx, home, func(conn *pgx.Conn) error {
		names, err = texts(ctx, conn, databasesSQL)
		return err
	})
	return names, err
}

// EachDatabase runs do in all that people work in. They are listed in home.
func EachDatabase(ctx context.Context, within Within, home string, do func(*pgx.Conn) error) error {
	names, err := databases(ctx, within, home)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := within(ctx, name, do); err != nil {
			return fmt.Errorf("in database %s: %w", name, err)
		}
	}
	return nil
}

// ErrTables says that all tables were analysed but some, for which another try would fail as well.
var ErrTables = errors.New("ANALYZE fails")

// Analyze gives the planner statistics of people's tables. Rough ones come from a tenth of the
// usual sample, on all processors: clients wait for them.
func Analyze(ctx context.Context, within Within, home string, rough bool) error {
	names, err := databases(ctx, within, home)
	if err != nil {
		return err
	}
	jobs, first := 1, ""
	if rough {
		jobs, first = min(runtime.NumCPU(), 8), "SET default_statistics_target = 10; SET vacuum_cost_delay = 0"
	}
	var refusals []error
	for _, name := range names {
		refused, err := analyzeIn(ctx, within, name, jobs, first)
		if err != nil {
			return fmt.Errorf("analyse database %s: %w", name, err)
		}
		refusals = append(refusals, refused...)
	}
	return errors.Join(refusals...)
}

func analyzeIn(ctx context.Context, within Within, database string, jobs int, first string) (refused []error, err error) {
	var tables []string
	err = within(ctx, database, func(conn *pgx.Conn) (err error) {
		tables, err = texts(ctx, conn, analysedSQL)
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
		_, err := conn.Exec(ctx, first)
		for table := range todo {
			if err == nil {
				_, err = conn.Exec(ctx, "ANALYZE (SKIP_LOCKED) "+table)
			}
			// Such as for the function of an index, which has no search path here.
			if no, ok := errors.AsType[*pgconn.PgError](err); ok && no.Severity == "ERROR" && no.Code != pgerrcode.QueryCanceled {
				mu.Lock()
				refused, err = append(refused, fmt.Errorf("%w for %s in database %s: %s", ErrTables, table, database, no.Message)), nil
				mu.Unlock()
			}
		}
		return err
	}
	var all errgroup.Group
	for range min(jobs, len(tables)) {
		all.Go(func() error { return within(ctx, database, work) })
	}
	err = all.Wait()
	return refused, err
}
