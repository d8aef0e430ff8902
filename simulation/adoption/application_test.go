package adoption

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/testkit"
)

// application inserts orders on four connections through one multi-host connection string, and remembers each acknowledged order.
type application struct {
	f      *fixture
	dsn    string
	stop   func()
	lastID atomic.Int64

	mu           sync.Mutex
	acknowledged []int64
	lastCommit   time.Time
	longestPause time.Duration
	failures     int
	lastError    error
}

func (f *fixture) createApplication(data, superuser string) {
	f.t.Helper()
	f.psql(data, superuser, "CREATE ROLE shop LOGIN PASSWORD 'shop'", "CREATE DATABASE shop OWNER shop",
		`\c shop`, "SET ROLE shop", "CREATE TABLE orders (id bigint PRIMARY KEY, total bigint NOT NULL)")
}

func (f *fixture) startApplication(options string) *application {
	f.t.Helper()
	var hosts []string
	for _, m := range f.Members() {
		if m.Data() {
			hosts = append(hosts, m.PGAddr())
		}
	}
	a := &application{f: f, lastCommit: time.Now()}
	a.dsn = "postgres://shop:shop@" + strings.Join(hosts, ",") + "/shop?target_session_attrs=read-write&connect_timeout=10&" + options
	ctx, cancel := context.WithCancel(f.t.Context())
	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() { a.runClient(ctx) })
	}
	a.stop = func() { cancel(); clients.Wait() }
	f.t.Cleanup(a.stop)
	a.verify("start")
	return a
}

func (a *application) runClient(ctx context.Context) {
	for ctx.Err() == nil {
		err := a.insertOrders(ctx)
		a.mu.Lock()
		a.failures, a.lastError = a.failures+1, err
		a.mu.Unlock()
		<-time.After(100 * time.Millisecond)
	}
}

func (a *application) insertOrders(ctx context.Context) error {
	conn, err := pgx.Connect(ctx, a.dsn)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	rate := time.NewTicker(10 * time.Millisecond)
	defer rate.Stop()
	for {
		<-rate.C
		id := a.lastID.Add(1)
		if _, err := conn.Exec(ctx, "INSERT INTO orders VALUES ($1, $2)", id, 7*id); err != nil {
			return err
		}
		a.mu.Lock()
		a.acknowledged = append(a.acknowledged, id)
		a.longestPause, a.lastCommit = max(a.longestPause, time.Since(a.lastCommit)), time.Now()
		a.mu.Unlock()
	}
}

// verify waits for 100 more commits, and checks that the primary has every acknowledged order unchanged. It logs the longest time
// without a commit, and returns the number of errors, both since the previous call.
func (a *application) verify(step string) (failures int) {
	t := a.f.t
	t.Helper()
	a.mu.Lock()
	goal := len(a.acknowledged) + 100
	a.mu.Unlock()
	var ids []int64
	a.f.await("commits after "+step, func() (string, bool) {
		a.mu.Lock()
		defer a.mu.Unlock()
		ids = slices.Clone(a.acknowledged)
		return fmt.Sprint(a.lastError), len(ids) >= goal
	})
	conn, err := pgx.Connect(t.Context(), a.dsn)
	testkit.NoError(a.f.t, err)
	defer conn.Close(t.Context())
	var found int
	testkit.NoError(a.f.t, conn.QueryRow(t.Context(), "SELECT count(*) FROM orders WHERE id = ANY ($1) AND total = 7 * id", ids).Scan(&found))
	if found != len(ids) {
		t.Fatalf("after %s, the primary has %d of %d acknowledged orders", step, found, len(ids))
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	t.Logf("%s: longest pause %.2f s, all %d acknowledged orders found", step, a.longestPause.Seconds(), found)
	failures, a.failures, a.longestPause = a.failures, 0, 0
	return failures
}
