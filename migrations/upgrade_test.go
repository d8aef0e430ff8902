package migrations_test

import (
	"context"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/pressly/goose/v3"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/migrations"
)

// migrateTo brings the schema to an older version.
func migrateTo(t *testing.T, pool *pgxpool.Pool, version int64) {
	t.Helper()
	db := stdlib.OpenDB(*pool.Config().ConnConfig)
	defer db.Close()
	provider, err := goose.NewProvider(goose.DialectPostgres, db, os.DirFS("."), goose.WithDisableGlobalRegistry(true))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := provider.UpTo(t.Context(), version); err != nil {
		t.Fatal(err)
	}
}

// migrateBehindReport applies a migration that adds a column to event, while a long report reads the
// table and nodes of the previous version insert events.
func migrateBehindReport(t *testing.T, pool *pgxpool.Pool, column string) {
	t.Helper()
	report, err := pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = report.Rollback(t.Context()) }()
	if _, err := report.Exec(t.Context(), `SELECT count(*) FROM event`); err != nil {
		t.Fatal(err)
	}
	migrated := make(chan error, 1)
	go func() { migrated <- migrations.Apply(t.Context(), pool.Config().ConnConfig) }()
	for waits := false; !waits; {
		if err := pool.QueryRow(t.Context(), `
SELECT EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND query LIKE '%ADD COLUMN ' || $1 || '%' AND pid <> pg_backend_pid())
FROM pg_sleep(0.05)`, column).Scan(&waits); err != nil {
			t.Fatal(err)
		}
	}
	for range 5 {
		if _, err := pool.Exec(t.Context(), `
INSERT INTO event (id, unit_key, type, occurred_at, received_at) VALUES ($1, $1, 'page_view', now(), now())`, [16]byte(uuid.New())); err != nil {
			t.Fatal(err)
		}
	}
	select {
	case err := <-migrated:
		t.Fatalf("Apply() = %v while a report reads", err)
	default:
	}
	if err := report.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := <-migrated; err != nil {
		t.Fatal(err)
	}
}

// TestApply_properties checks that nodes of the previous version can still insert and import events
// after another node has added the column properties.
func TestApply_properties(t *testing.T) {
	t.Parallel()
	pool := pgtest.New(t)
	migrateTo(t, pool, 7)
	migrateBehindReport(t, pool, "properties")
	if _, err := pool.Exec(t.Context(), `
BEGIN;
CREATE TEMPORARY TABLE import_event (LIKE event) ON COMMIT DROP;
INSERT INTO import_event (id, unit_key, type, occurred_at, received_at, value, items_total, discounts, currency, order_id)
VALUES (gen_random_uuid(), gen_random_uuid(), 'page_view', now(), now(), 1, NULL, NULL, NULL, NULL);
INSERT INTO event (id, unit_key, type, occurred_at, received_at, value, items_total, discounts, currency, order_id)
SELECT id, unit_key, type, occurred_at, received_at, value, items_total, discounts, currency, order_id FROM import_event
ON CONFLICT DO NOTHING;
COMMIT`); err != nil {
		t.Fatal(err)
	}
	var events int
	if err := pool.QueryRow(t.Context(), `SELECT count(*) FROM event WHERE properties IS NULL`).Scan(&events); err != nil || events != 6 {
		t.Errorf("%d events without properties, %v, want 6", events, err)
	}
}

// TestApply_eventStamps checks that the column created_at reaches every partition and the view event_intake, and that no table is rewritten.
func TestApply_eventStamps(t *testing.T) {
	t.Parallel()
	pool := pgtest.New(t)
	migrateTo(t, pool, 29)
	const files = `SELECT string_agg(pg_relation_filenode(rel) || ' ' || is_current, ',' ORDER BY rel) FROM event_partition`
	var before, after, stamped string
	if _, err := pool.Exec(t.Context(), `SELECT start_event_partition('event_1'); SELECT start_event_partition('event_2')`); err != nil {
		t.Fatal(err)
	}
	if err := pool.QueryRow(t.Context(), files).Scan(&before); err != nil {
		t.Fatal(err)
	}
	migrateBehindReport(t, pool, "created_at")
	if err := pool.QueryRow(t.Context(), files).Scan(&after); err != nil || after != before {
		t.Errorf("the partitions' files are %s, %v, want %s", after, err, before)
	}
	const row = ` (id, unit_key, type, occurred_at, received_at, created_at) VALUES (gen_random_uuid(), gen_random_uuid(), 'view', now(), now(), now());`
	if _, err := pool.Exec(t.Context(), `INSERT INTO event_intake`+row+`SELECT start_event_partition('event_3'); INSERT INTO event`+row); err != nil {
		t.Fatal(err)
	}
	err := pool.QueryRow(t.Context(), `SELECT string_agg(tableoid::regclass::text, ' ' ORDER BY tableoid) FROM event WHERE created_at IS NOT NULL`).Scan(&stamped)
	if err != nil || stamped != "event_2 event_3" {
		t.Errorf("the stamped events are in %q, %v, want event_2 and event_3", stamped, err)
	}
}

// TestApply_behindImport checks that a migration that waits for a long import into one table does not
// block writes to other tables.
func TestApply_behindImport(t *testing.T) {
	t.Parallel()
	pool := pgtest.New(t)
	migrateTo(t, pool, 8)
	long, err := pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = long.Rollback(t.Context()) }()
	const write = `INSERT INTO event (id, unit_key, type, occurred_at, received_at) VALUES (gen_random_uuid(), gen_random_uuid(), 'view', now(), now())`
	if _, err := long.Exec(t.Context(), write); err != nil {
		t.Fatal(err)
	}
	migrated := make(chan error, 1)
	go func() { migrated <- migrations.Apply(t.Context(), pool.Config().ConnConfig) }()
	for waits := false; !waits; {
		if err := pool.QueryRow(t.Context(), `
SELECT EXISTS (SELECT FROM pg_locks WHERE relation = 'event'::regclass AND NOT granted) FROM pg_sleep(0.01)`).Scan(&waits); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := pool.Exec(t.Context(), `
BEGIN;
SET LOCAL lock_timeout = '30s';
INSERT INTO assignment (unit_key, assigned_at, version, run_id, treatment) VALUES (gen_random_uuid(), now(), 1, 1, 0);
COMMIT`); err != nil {
		t.Errorf("assign a unit meanwhile: %v", err)
	}
	if err := long.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := <-migrated; err != nil {
		t.Fatal(err)
	}
}

// TestApply_underLoad migrates the data of an older version while a long report reads the events and
// nodes of that version insert more.
func TestApply_underLoad(t *testing.T) {
	t.Parallel()
	pool := pgtest.New(t)
	migrateTo(t, pool, 2)
	started := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	stopped := started.Add(time.Hour)
	if _, err := pool.Exec(t.Context(), `
WITH l AS (INSERT INTO layer (key, unit_type, salt, created_at) VALUES ('shop', 'user', '', now()) RETURNING id),
e AS (
	INSERT INTO experiment (key, layer_id, state, version, created_at, updated_at)
	SELECT 'button', id, 'archived', 4, now(), now() FROM l RETURNING id
), v AS (
	INSERT INTO experiment_version (experiment_id, version, definition, state, change_id, at)
	SELECT id, version, '{"slots": [], "treatments": []}', state, gen_random_uuid(), at
	FROM e, (VALUES (1, 'draft', now()), (2, 'running', $1::timestamptz), (3, 'stopped', $2), (4, 'archived', now())) AS v (version, state, at)
)
INSERT INTO run (experiment_id, no, salt, started_at) SELECT id, 1, '', $1 FROM e`, started, stopped); err != nil {
		t.Fatal(err)
	}
	if _, err := pool.Exec(t.Context(), `UPDATE experiment SET run_id = (SELECT id FROM run)`); err != nil {
		t.Fatal(err)
	}

	migrateBehindReport(t, pool, "order_id")

	store, err := pgstore.New(pgstore.Options{
		DB: pgtest.DB{Pool: pool}, Now: time.Now, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
		ListenConn: func(context.Context) (*pgx.Conn, error) { return nil, context.Canceled },
	})
	if err != nil {
		t.Fatal(err)
	}
	e, err := store.Experiment(t.Context(), "button")
	if err != nil {
		t.Fatal(err)
	}
	if !e.Run.StoppedAt.Equal(stopped) {
		t.Errorf("the run ended at %s, want %s", e.Run.StoppedAt, stopped)
	}
}
