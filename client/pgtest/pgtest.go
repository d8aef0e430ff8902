// Package pgtest gives each test a database of its own in a real PostgreSQL. It has nothing of xpd's
// in it, and is for any program's tests:
//
//	//go:embed schema.sql
//	var snapshot string // of pg_dump --schema-only
//
//	func TestRefunds(t *testing.T) {
//		db := pgtest.New(t, pgtest.Schema{SQL: snapshot, Tables: []string{"orders", "refunds"}})
//		db.Pool.Exec(t.Context(), `INSERT INTO orders …`) // or any driver, with db.URL
//	}
//
// It needs PostgreSQL's programs on a Linux host, and neither a running server nor Docker nor a
// TestMain. The first database of a process starts a server, which takes about a second; the first
// of each Schema builds it; all others are copies of that. Server and files go with the process,
// however it ends. The environment variable XPD_PG chooses among installed versions, such as 17.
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

// patience bounds every wait of this package.
const patience = time.Minute

// TB is what New needs of a *testing.T or *testing.B.
type TB interface {
	Helper()
	Context() context.Context
	Cleanup(func())
	Fatal(args ...any)
}

// Database is one that nobody else uses.
type Database struct {
	URL  string        // as its superuser; every other role gets in without a password, too
	Pool *pgxpool.Pool // to there

	name   string
	server *server
}

// New returns one that is dropped when the test ends.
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

// Open is New for programs that are no tests.
func Open(ctx context.Context, s Schema) (*Database, error) {
	server, err := theServer()
	if err != nil {
		return nil, fmt.Errorf("start a temporary PostgreSQL: %w", err)
	}
	template, err := server.templateOf(ctx, s)
	if err != nil {
		return nil, fmt.Errorf("build the schema: %w", err)
	}
	db := &Database{server: server}
	if db.name, err = server.create(ctx, template); err != nil {
		return nil, fmt.Errorf("create a database: %w", err)
	}
	db.URL = server.url(db.name)
	db.Pool, err = pgxpool.New(ctx, db.URL)
	return db, err
}

// Close drops it, and ends all its sessions.
func (db *Database) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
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
	case <-time.After(patience / 10):
		return errors.Join(err, errors.New("a connection of the pool was not released: close all rows, and end all transactions"))
	}
}

type server struct {
	*pgtemp.Server

	dir       *pgtemp.Dir // ends with the process
	databases atomic.Uint32
	templates sync.Map // of func() (string, error), by what the Schema says
}

//nolint:gochecknoglobals // one for each process
var theServer = sync.OnceValues(func() (*server, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	dir, err := pgtemp.NewDir()
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(dir.Path, 0o700); err != nil { //nolint:gosec // a folder: other users of the host must not reach the socket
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

func (s *server) create(ctx context.Context, template string) (string, error) {
	name := fmt.Sprint("test", s.databases.Add(1))
	return name, s.Exec(ctx, "CREATE DATABASE "+name+" TEMPLATE "+template+" STRATEGY file_copy")
}
