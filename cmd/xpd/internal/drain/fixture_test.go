package drain

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/internal/tracking"
	"github.com/xpd-platform/xpd/pgcluster"
)

// fixture has a dedicated server, whose database postgres stands in for the database xpd. The database shop has tracking.
type fixture struct {
	t       *testing.T
	cluster *pgtest.Cluster
	pool    *pgxpool.Pool
	server  apitest.Server
	drainer *Drainer
	worker  *worker
}

func startFixture(t *testing.T, createOptions string) *fixture {
	t.Helper()
	f := &fixture{t: t, cluster: pgtest.NewCluster(t, 1)}
	f.cluster.Exec(0, "CREATE ROLE xpd LOGIN")
	f.cluster.Exec(0, "CREATE ROLE xpd_tracking")
	f.cluster.Exec(0, "CREATE DATABASE shop TEMPLATE template0 "+createOptions)
	f.cluster.Exec(0, tracking.SetDatabasesSQL([]string{"shop"}))
	f.exec("shop", "CREATE SCHEMA xpd AUTHORIZATION xpd_tracking; SET ROLE xpd_tracking;"+tracking.SchemaSQL)
	var err error
	f.pool, err = pgxpool.New(t.Context(), f.cluster.DSN(0))
	testkit.NoError(f.t, err)
	t.Cleanup(f.pool.Close)
	f.server = apitest.Serve(t, f.pool)
	primary := tracking.Primary{DB: pgtest.DB{Pool: f.pool}, Config: func() (*pgx.ConnConfig, error) {
		config := f.pool.Config().ConnConfig
		config.User, config.RuntimeParams = "xpd", pgcluster.SessionSettings("test")
		return config, nil
	}}
	f.drainer = New(Options{Primary: primary, Store: f.server.Store, Logger: slog.New(slog.DiscardHandler)})
	f.worker = &worker{drainer: f.drainer, queue: queue{primary: primary, database: "shop"}}
	t.Cleanup(func() { f.worker.queue.close(t.Context()) })
	return f
}

func (f *fixture) connect(database string) *pgx.Conn {
	f.t.Helper()
	conn, err := pgx.Connect(f.t.Context(), f.cluster.DSN(0)+" dbname="+database)
	testkit.NoError(f.t, err)
	f.t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(f.t.Context())) })
	return conn
}

func (f *fixture) tryExec(database, sql string) error {
	f.t.Helper()
	conn := f.connect(database)
	defer conn.Close(f.t.Context())
	_, err := conn.Exec(f.t.Context(), sql)
	return err
}

func (f *fixture) exec(database, sql string) {
	f.t.Helper()
	testkit.NoError(f.t, f.tryExec(database, sql))
}

// expect compares the values of a query with one column, sorted and joined by " | ".
func (f *fixture) expect(database, sql, want string) {
	f.t.Helper()
	conn := f.connect(database)
	defer conn.Close(f.t.Context())
	var got string
	testkit.NoError(f.t, conn.QueryRow(f.t.Context(), `SELECT coalesce(string_agg(v::text, ' | ' ORDER BY v::text COLLATE "C"), '') FROM (`+sql+`) q (v)`).Scan(&got))
	if got != want {
		f.t.Errorf("%s\n got %s\nwant %s", sql, got, want)
	}
}

// drain runs one round with a new session, so that a slow test does not reach the session's idle timeout.
func (f *fixture) drain() {
	f.t.Helper()
	f.worker.nextMeasure = time.Now().Add(time.Hour)
	testkit.NoError(f.t, f.worker.drainRound(f.t.Context()))
	f.worker.queue.close(f.t.Context())
}

// countingDB counts reads.
type countingDB struct {
	pgtest.DB

	reads atomic.Int64
}

func (d *countingDB) Read(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	d.reads.Add(1)
	return d.DB.Read(ctx, fn)
}
