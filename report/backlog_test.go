package report_test

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/report"
)

// afterEach calls a function whenever some work is done.
type afterEach struct {
	pgtest.DB

	done func()
}

func (a afterEach) Do(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	defer a.done()
	return a.DB.Do(ctx, fn)
}

// Aggregates that are requested while the Keeper processes a large import do not wait for the import to finish.
func TestKeeper_buildsNewAggregatesBetweenBatches(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.define(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	f.assign(t, "blue", time.Now(), "ann")
	f.reportFromAggregates(t)
	const imported = 45_000
	if _, err := f.pool.Exec(t.Context(), `INSERT INTO touched SELECT gen_random_uuid(), 'purchase' FROM generate_series(1, $1::integer)`, imported); err != nil {
		t.Fatal(err)
	}
	asked, late := false, false
	db := afterEach{pgtest.DB{Pool: f.pool}, func() {
		var left int
		var built bool
		err := f.pool.QueryRow(t.Context(), `SELECT (SELECT count(*) FROM touched), scope <> '' FROM kept_run`).Scan(&left, &built)
		late = late || asked && !built && left < imported/2
		if err == nil && !asked && left < imported {
			_, err = f.pool.Exec(t.Context(), `UPDATE kept_run SET scope = ''`)
			asked = true
		}
		if err != nil {
			t.Error(err)
		}
	}}
	if err := (report.Keeper{DB: db, Experiments: f.Store, Logger: slog.New(slog.DiscardHandler)}).Step(t.Context()); err != nil || !asked || late {
		t.Errorf("Step() = %v; sums were asked for: %t, and waited for another step: %t", err, asked, late)
	}
}

// What was touched before a run's sums are worked out is not added up once more, unless it concerns another run.
func TestKeeper_dropsChangesCoveredByRebuild(t *testing.T) {
	t.Parallel()
	f, _ := newBesideBanner(t)
	at := time.Now().Add(-time.Hour)
	f.assign(t, "blue", at, "ann")
	f.reportFromAggregates(t)
	f.assign(t, "green", at, "bob")
	f.record(t, purchase("ann", time.Now(), 1000, "EUR"), purchase("bob", time.Now(), 500, "EUR"))
	if _, err := f.pool.Exec(t.Context(), `
WITH again AS (UPDATE kept_run SET scope = '' WHERE run_id = (SELECT run_id FROM experiment WHERE key = 'banner'))
INSERT INTO touched SELECT gen_random_uuid(), 'purchase' FROM generate_series(1, 45000)`); err != nil {
		t.Fatal(err)
	}
	sizes := map[int]bool{}
	db := afterEach{pgtest.DB{Pool: f.pool}, func() {
		var left int
		if err := f.pool.QueryRow(t.Context(), `SELECT count(*) FROM touched`).Scan(&left); err != nil {
			t.Error(err)
		}
		sizes[left/1000] = true
	}}
	if err := (report.Keeper{DB: db, Experiments: f.Store, Logger: slog.New(slog.DiscardHandler)}).Step(t.Context()); err != nil || len(sizes) != 2 {
		t.Errorf("Step() = %v, by way of so many thousand changes: %v", err, sizes)
	}
	f.compareAggregates(t, "in the other run", report.Settings{})
}

// stuck is a DB whose first long read goes on until it is given up.
type stuck struct {
	pgtest.DB

	reads *atomic.Int64
}

func (s stuck) ReadLong(ctx context.Context, _ string, fn func(ctx context.Context, c *pgx.Conn) error) error {
	if s.reads.Add(1) == 1 {
		<-ctx.Done()
		return ctx.Err()
	}
	return s.Read(ctx, fn)
}

// A slow report requests incremental aggregates while it reads events, and switches to them as soon as they exist.
func TestReport_switchesToAggregates(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.define(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	f.assign(t, "blue", time.Now(), "ann")
	db := pgtest.DB{Pool: f.pool}
	r, err := report.New(report.Options{DB: stuck{db, new(atomic.Int64)}, Writer: db, Experiments: f.Store, Now: time.Now, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var keeping sync.WaitGroup
	defer keeping.Wait()
	defer stop()
	keeping.Go(func() {
		_ = report.Keeper{DB: db, Experiments: f.Store, Here: func() bool { return true }, Every: time.Millisecond, Logger: slog.New(slog.DiscardHandler)}.Run(ctx) // it never fails
	})
	if got, err := r.Report(t.Context(), "button"); err != nil || got.Exposed() != 1 {
		t.Errorf("Report() has %d units, %v", got.Exposed(), err)
	}
}
