package pgtest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/internal/oldaggregates"
	"github.com/xpd-platform/xpd/internal/pgtemp"
)

// waitTimeout limits every wait in this package.
const waitTimeout = time.Minute

// shared is the server that holds the databases that New creates. It listens only on a Unix socket in its own
// directory, so it cannot conflict with other servers.
type shared struct {
	*pgtemp.Server

	dir       *pgtemp.Dir // removed when the process exits
	databases atomic.Uint32

	migrateOnce sync.Once
	migrateErr  error
}

//nolint:gochecknoglobals // one server for each test process
var sharedServer = sync.OnceValues(func() (*shared, error) {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	dir, err := pgtemp.NewDir()
	if err != nil {
		return nil, err
	}
	s, err := pgtemp.NewServer(dir.Path, "data", "host="+dir.Path+" user=postgres dbname=postgres",
		"listen_addresses = ''", "unix_socket_directories = '"+dir.Path+"'",
		"jit = off", // as on a cluster
		"shared_preload_libraries = pg_stat_statements", "pg_stat_statements.max = 50000") // enough for the statements of all tests
	if err != nil {
		return nil, err
	}
	return &shared{Server: s, dir: dir}, s.Start(ctx)
})

// New returns a pool of connections to a new empty database, as its superuser.
// When the test ends the pool is closed and the database is dropped.
func New(tb testing.TB) *pgxpool.Pool {
	tb.Helper()
	return startedServer(tb).newDatabase(tb, "template1")
}

// migratedTemplate is the database that NewMigrated copies.
const migratedTemplate = "migrated"

// NewMigrated is New for a database that already has a schema. Only the first call in a test
// process runs migrate, and every call returns a copy of the result, which is several times faster.
// All callers in one process must therefore pass the same function. The schema is that of UseCurrentSchema.
func NewMigrated(tb testing.TB, migrate func(context.Context, *pgx.ConnConfig) error) *pgxpool.Pool {
	tb.Helper()
	s := startedServer(tb)
	s.migrateOnce.Do(func() { s.migrateErr = s.createMigratedTemplate(migrate) })
	if s.migrateErr != nil {
		tb.Fatalf("create the migrated template database: %v", s.migrateErr)
	}
	return s.newDatabase(tb, migratedTemplate)
}

// startedServer returns the shared server, and starts it on first use. Like BinDir, it skips the test if PostgreSQL is missing.
func startedServer(tb testing.TB) *shared {
	tb.Helper()
	BinDir(tb)
	s, err := sharedServer()
	if err != nil {
		tb.Fatalf("start a PostgreSQL server for the tests: %v", err)
	}
	return s
}

func (s *shared) createMigratedTemplate(migrate func(context.Context, *pgx.ConnConfig) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	config, err := pgx.ParseConfig(s.DSN + " dbname=" + migratedTemplate)
	if err != nil {
		return err
	}
	if err := s.Exec(ctx, "CREATE DATABASE "+migratedTemplate); err != nil {
		return err
	}
	if err := UseCurrentSchema(ctx, config, migrate); err != nil {
		return err
	}
	// Otherwise each copy cleans up after the migrations. xpd's tables stay unvacuumed, so that they are planned as in a new cluster.
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return err
	}
	_, err = conn.Exec(ctx, "VACUUM FREEZE pg_class, pg_attribute, pg_attrdef, pg_constraint, pg_depend, pg_index, pg_proc, pg_rewrite, pg_trigger, pg_type")
	if err := errors.Join(err, conn.Close(ctx)); err != nil {
		return err
	}
	// CREATE DATABASE fails while any session is connected to its template.
	return s.Exec(ctx, "ALTER DATABASE "+migratedTemplate+" ALLOW_CONNECTIONS false")
}

// UseCurrentSchema gives a database the schema that a running cluster has: it migrates the database, and drops the aggregates of earlier
// releases. Only a test of an upgrade should call migrate alone.
func UseCurrentSchema(ctx context.Context, config *pgx.ConnConfig, migrate func(context.Context, *pgx.ConnConfig) error) error {
	if err := migrate(ctx, config); err != nil {
		return err
	}
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return err
	}
	var hasAggregates bool
	if err = conn.QueryRow(ctx, `SELECT to_regclass('kept_run') IS NOT NULL`).Scan(&hasAggregates); err == nil && hasAggregates {
		_, err = conn.Exec(ctx, oldaggregates.DropSQL)
	}
	return errors.Join(err, conn.Close(ctx))
}

// newDatabase copies the template database and returns a pool for the copy, which is dropped when the test ends.
func (s *shared) newDatabase(tb testing.TB, template string) *pgxpool.Pool {
	tb.Helper()
	name := fmt.Sprintf("test%d", s.databases.Add(1))
	quoted := pgx.Identifier{name}.Sanitize()
	if err := s.Exec(tb.Context(), "CREATE DATABASE "+quoted+" TEMPLATE "+template+" STRATEGY file_copy"); err != nil {
		tb.Fatalf("create a database: %v", err)
	}
	pool, err := pgxpool.New(tb.Context(), s.DSN+" dbname="+name)
	if err != nil {
		tb.Fatalf("open the test's database: %v", err)
	}
	tb.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(tb.Context()), waitTimeout)
		defer cancel()
		if err := closePool(ctx, pool); err != nil {
			tb.Error(err)
		}
		if err := s.Exec(ctx, "DROP DATABASE "+quoted+" WITH (FORCE)"); err != nil {
			tb.Errorf("drop the test's database: %v", err)
		}
	})
	return pool
}

// DB replaces a cluster's connection pools in tests, with a primary that never changes.
type DB struct{ Pool *pgxpool.Pool }

// Do acquires a connection and runs fn. Canceling ctx ends the wait for a connection, but does not cancel fn.
func (d DB) Do(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	return d.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return fn(context.WithoutCancel(ctx), c)
	})
}

// Read is like Do, but canceling ctx also cancels fn.
func (d DB) Read(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	return d.Pool.AcquireFunc(ctx, func(c *pgxpool.Conn) error { return fn(ctx, c.Conn()) })
}

// closePool closes pool. If the test has leaked a connection, closePool returns an error when ctx ends, instead of
// blocking until the test run times out.
func closePool(ctx context.Context, pool *pgxpool.Pool) error {
	closed := make(chan struct{})
	go func() {
		pool.Close()
		close(closed)
	}()
	select {
	case <-closed:
		return nil
	case <-ctx.Done():
		return errors.New("the test did not release all connections of its pool")
	}
}
