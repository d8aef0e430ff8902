package drain

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/internal/tracking"
	"github.com/xpd-platform/xpd/internal/tracking/wire"
)

const countEventsSQL = "SELECT type || ' ' || count(*) FROM event GROUP BY type"

func TestDrain_storesEachCommittedRowOnce(t *testing.T) {
	t.Parallel()
	f := startFixture(t, "")
	late := f.connect("shop")
	_, err := late.Exec(t.Context(), `BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT xpd.track('late', 'user', i) FROM generate_series(1, 1500) i;
		SAVEPOINT s; SELECT xpd.track('undone', 'user', 1); ROLLBACK TO s`)
	testkit.NoError(f.t, err)
	f.exec("shop", "BEGIN; SELECT xpd.track('undone', 'user', 1); ROLLBACK")
	f.exec("shop", "SELECT xpd.track('early', 'user', i) FROM generate_series(1, 2000) i; CREATE TABLE backup AS TABLE xpd.queue")
	f.drain()
	f.drain()
	f.expect("postgres", countEventsSQL, "early 2000")

	f.exec("shop", "SELECT xpd.track('newer', 'user', i) FROM generate_series(1, 700) i")
	_, err = late.Exec(t.Context(), "COMMIT")
	testkit.NoError(f.t, err)
	f.drain()
	f.expect("postgres", countEventsSQL, "early 2000 | late 1500 | newer 700")

	// A round does not visit the transactions that it has drained, so only the measurement finds restored rows.
	f.exec("shop", "UPDATE backup SET queued_at = queued_at - interval '1 hour'; INSERT INTO xpd.queue TABLE backup")
	f.worker.nextMeasure = time.Time{}
	testkit.NoError(f.t, f.worker.drainRound(t.Context()))
	f.expect("shop", "SELECT count(*) FROM xpd.queue", "2000")
	f.worker.queue.close(t.Context())
	f.drain()
	f.expect("shop", "SELECT count(*) FROM xpd.queue", "0")
	f.expect("postgres", countEventsSQL, "early 2000 | late 1500 | newer 700")
}

// The pool retries on the new primary, so only the check of the server keeps the worker from storing an order that was lost.
func TestDrain_ignoresCommitThatFailoverLoses(t *testing.T) {
	t.Parallel()
	f, newPrimary := startFixture(t, ""), pgtest.New(t)
	f.exec("shop", "SET synchronous_commit = off; SELECT xpd.track('lost', 'user', 1)")
	f.worker.queue.primary.DB = pgtest.DB{Pool: newPrimary}
	if err := f.worker.drainRound(t.Context()); err == nil {
		t.Error("the round succeeded, although another server confirmed the replication")
	}
	f.expect("postgres", countEventsSQL, "")
}

func TestDrain_waitsForStandbyBeforeStoring(t *testing.T) {
	t.Parallel()
	f := startFixture(t, "")
	f.exec("shop", "SELECT xpd.track('view', 'user', 1)")
	f.cluster.SetSync(0, "absent")
	done := make(chan error, 1)
	go func() { done <- f.worker.drainRound(t.Context()) }()
	f.cluster.WaitUntil(0, "SELECT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query LIKE '%pg_postmaster_start_time%')")
	f.cluster.WaitUntil(0, "SELECT NOT EXISTS (SELECT FROM pg_stat_activity WHERE datname = 'shop')") // The server ends the stuck worker's session.
	f.cluster.SetSync(0, "")
	if err := <-done; err == nil {
		t.Error("the round succeeded without its session")
	}
	f.expect("postgres", countEventsSQL, "")
}

func TestTask_yieldsToCommandsAndIgnoresCopies(t *testing.T) {
	t.Parallel()
	f := startFixture(t, "")
	task := f.drainer.Task()
	defer task.Stop()
	testkit.NoError(f.t, task.Step(t.Context()))
	awaitEvent := func(eventType string) {
		f.exec("shop", "SELECT xpd.track('"+eventType+"', 'user', 1)")
		f.cluster.WaitUntil(0, "SELECT EXISTS (SELECT FROM event WHERE type = $1)", eventType)
	}
	awaitEvent("first")
	f.exec("postgres", "CREATE DATABASE copy TEMPLATE shop")
	f.exec("copy", "SELECT xpd.track('test', 'user', 1)")
	awaitEvent("second")
	f.exec("postgres", "ALTER DATABASE shop RENAME TO old")
	f.exec("postgres", "ALTER DATABASE copy RENAME TO shop")
	awaitEvent("third")
	f.cluster.WaitUntil(0, "SELECT EXISTS (SELECT FROM pg_stat_activity WHERE datname = 'shop' AND query LIKE '%UNION ALL%')")
	f.expect("shop", "SELECT data ->> 'type' FROM xpd.rejected WHERE data ->> 'type' = 'test'", "test")
	f.exec("postgres", "DROP DATABASE shop")
	f.expect("postgres", countEventsSQL, "first 1 | second 1 | third 1")
}

func TestDrain_refusesTablesOfAnotherOwner(t *testing.T) {
	t.Parallel()
	f := startFixture(t, "")
	f.exec("shop", "CREATE ROLE shop; ALTER TABLE xpd.queue OWNER TO shop")
	if err := f.worker.drainRound(t.Context()); !errors.Is(err, tracking.ErrNotInstalled) {
		t.Errorf("drainRound() = %v, want %v", err, tracking.ErrNotInstalled)
	}
}

func TestTask_sendsNoQueriesWithoutDatabases(t *testing.T) {
	t.Parallel()
	db := &countingDB{DB: pgtest.DB{Pool: pgtest.New(t)}}
	d := New(Options{Primary: tracking.Primary{DB: db}})
	for i, want := range []int64{1, 1, 1, 2, 2} {
		if i == 3 {
			d.Refresh()
		}
		if err := d.Task().Step(t.Context()); err != nil || db.reads.Load() != want {
			t.Fatalf("step %d: %v and %d reads, want %d", i, err, db.reads.Load(), want)
		}
	}
}

func TestHealth_listFindings(t *testing.T) {
	t.Parallel()
	now := time.Now()
	backlog := wire.TrackedDatabase{Backlog: 5}
	conflict := wire.TrackingRejection{Reason: tracking.ConflictPrefix + "shared device", Latest: now}
	rejectedAgo := func(d time.Duration) wire.TrackedDatabase {
		return wire.TrackedDatabase{Rejected: 1, Reasons: []wire.TrackingRejection{{Latest: now.Add(-d)}}}
	}
	for name, c := range map[string]struct {
		health health
		want   string
	}{
		"reused ID":               {health{caughtUpAt: now, reusedAt: now.Add(-time.Hour)}, "XPD-D117 warning"},
		"busy":                    {health{status: backlog, caughtUpAt: now.Add(-time.Second), lastError: ""}, ""},
		"one failure":             {health{status: backlog, caughtUpAt: now.Add(-time.Second), lastError: "error"}, ""},
		"failing":                 {health{status: backlog, caughtUpAt: now.Add(-20 * time.Second), lastError: "error"}, "XPD-D110 warning"},
		"behind":                  {health{status: backlog, caughtUpAt: now.Add(-2 * time.Minute), lastError: ""}, "XPD-D110 warning"},
		"far behind":              {health{status: backlog, caughtUpAt: now.Add(-2 * time.Hour), lastError: ""}, "XPD-D110 critical"},
		"rejected":                {health{status: rejectedAgo(time.Hour), caughtUpAt: now, lastError: ""}, "XPD-D111 warning"},
		"conflict":                {health{status: wire.TrackedDatabase{Rejected: 1, Reasons: []wire.TrackingRejection{conflict}}, caughtUpAt: now}, ""},
		"rejected, then conflict": {health{status: wire.TrackedDatabase{Rejected: 2, Reasons: []wire.TrackingRejection{conflict, {Latest: now}}}, caughtUpAt: now}, "XPD-D111 warning"},
		"rejected before":         {health{status: rejectedAgo(48 * time.Hour), caughtUpAt: now, lastError: ""}, ""},
	} {
		got := ""
		for _, f := range c.health.listFindings("shop", now) {
			got += fmt.Sprint(f.Code, " ", f.Severity)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
