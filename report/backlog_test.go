package report_test

import (
	"context"
	"log/slog"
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

// Sums that are asked for while the keeper works off a large import do not wait for its end.
func TestKeeper_beginsSumsBetweenItsSteps(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.define(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	f.assign(t, "blue", time.Now(), "ann")
	const imported = 45_000
	if _, err := f.pool.Exec(t.Context(), `
WITH kept AS (INSERT INTO kept_run SELECT id, '', now() FROM run)
INSERT INTO touched SELECT gen_random_uuid(), 'purchase' FROM generate_series(1, $1::integer)`, imported); err != nil {
		t.Fatal(err)
	}
	asked, inTime := false, false
	db := afterEach{pgtest.DB{Pool: f.pool}, func() {
		var left int
		var built bool
		err := f.pool.QueryRow(t.Context(), `SELECT (SELECT count(*) FROM touched), scope <> '' FROM kept_run`).Scan(&left, &built)
		inTime = inTime || asked && built && left > 0
		if err == nil && !asked && left < imported {
			_, err = f.pool.Exec(t.Context(), `UPDATE kept_run SET scope = ''`)
			asked = true
		}
		if err != nil {
			t.Error(err)
		}
	}}
	if err := (report.Keeper{DB: db, Experiments: f.Store, Logger: slog.New(slog.DiscardHandler)}).Step(t.Context()); err != nil || !inTime {
		t.Errorf("Step() = %v; sums were there before the end: %t", err, inTime)
	}
}
