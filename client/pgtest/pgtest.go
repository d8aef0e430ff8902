// Package pgtest gives each test its own database in a real PostgreSQL server. It does not depend on xpd's schema, and
// can be used in the tests of any program:
//
//	//go:embed schema.sql
//	var snapshot string // output of pg_dump --schema-only
//
//	func TestRefunds(t *testing.T) {
//		db := pgtest.New(t, pgtest.Schema{SQL: snapshot, Tables: []string{"orders", "refunds"}})
//		db.Pool.Exec(t.Context(), `INSERT INTO orders …`) // or any driver, with db.URL
//	}
//
// It needs PostgreSQL's binaries on a Linux host, but no running server, Docker or TestMain. The first database of a
// process starts a server, which takes about a second. Each Schema is built once as a template, and every database is a
// copy of its template. The server and its files are removed when the process exits, even after a crash. The
// environment variable XPD_PG selects an installed version, such as 17, and XPD_PG_BIN selects a directory of binaries.
package pgtest

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/internal/pgtemp"
)

// timeout limits every wait in this package.
const timeout = time.Minute

// TB is the subset of testing.TB that New needs.
type TB interface {
	Helper()
	Context() context.Context
	Cleanup(func())
	Fatal(args ...any)
}

// Database is a temporary database for one test.
type Database struct {
	URL  string        // connects as the superuser; no role needs a password
	Pool *pgxpool.Pool // connected to URL

	name   string
	server *server
}

// New creates a database with the given schema, and drops it when the test ends.
func New(tb TB, s Schema) *Database {
	tb.Helper()
	db, err := Open(tb.Context(), s)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := db.Close(); err != nil {
			tb.Fatal(err)
		}
	})
	return db
}

// Open is like New, for use outside of tests. The caller must close the database.
func Open(ctx context.Context, s Schema) (*Database, error) {
	server, err := sharedServer()
	if err != nil {
		return nil, fmt.Errorf("start a temporary PostgreSQL server: %w", err)
	}
	template, err := server.templateOf(ctx, s)
	if err != nil {
		return nil, fmt.Errorf("build the schema: %w", err)
	}
	db := &Database{server: server}
	if db.name, err = server.createDatabase(ctx, template); err != nil {
		return nil, fmt.Errorf("create a database: %w", err)
	}
	db.URL = server.url(db.name)
	db.Pool, err = pgxpool.New(ctx, db.URL)
	return db, err
}

// Close terminates the database's sessions and drops the database.
func (db *Database) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	closed := make(chan struct{})
	go func() {
		db.Pool.Close()
		close(closed)
	}()
	err := db.server.Exec(ctx, "DROP DATABASE IF EXISTS "+db.name+" WITH (FORCE)")
	select {
	case <-closed:
		return err
	case <-time.After(timeout / 10):
		return errors.Join(err, errors.New("a connection of the pool was not released: close all rows and end all transactions"))
	}
}

// server is the temporary PostgreSQL server that all databases of a process share.
type server struct {
	*pgtemp.Server

	dir       *pgtemp.Dir   // removed when the process exits
	databases atomic.Uint32 // counts the created databases, to give each a unique name
	templates sync.Map      // a func() (string, error) for each Schema, which returns the template's name
}

//nolint:gochecknoglobals // one for each process
var sharedServer = sync.OnceValues(func() (*server, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	dir, err := pgtemp.NewDir()
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(dir.Path, 0o700); err != nil { //nolint:gosec // a directory; other users of the host must not reach the socket
		return nil, err
	}
	s := &server{dir: dir}
	s.Server, err = pgtemp.NewServer(dir.Path, "data", s.url("postgres"),
		"listen_addresses = ''", "unix_socket_directories = '"+dir.Path+"'", "timezone = UTC", "synchronous_commit = off")
	if err != nil {
		return nil, err
	}
	return s, s.Start(ctx)
})

func (s *server) url(database string) string {
	return "postgres://postgres@/" + database + "?" + url.Values{"host": {s.dir.Path}, "port": {"5432"}, "sslmode": {"disable"}}.Encode()
}

func (s *server) createDatabase(ctx context.Context, template string) (string, error) {
	name := fmt.Sprint("test", s.databases.Add(1))
	return name, s.Exec(ctx, "CREATE DATABASE "+name+" TEMPLATE "+template+" STRATEGY file_copy")
}
