package archive

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/migrations"
	"github.com/xpd-platform/xpd/report/months"
)

const insertEventsSQL = `INSERT INTO event_intake (id, unit_key, type, occurred_at, received_at)
SELECT gen_random_uuid(), gen_random_uuid(), 'view', now(), now() FROM generate_series(1, 3000)`

func TestNextPartition(t *testing.T) {
	t.Parallel()
	const gb = 1 << 30
	midMonth, lastHour := time.Date(2026, 12, 15, 0, 0, 0, 0, time.UTC), time.Date(2026, 12, 31, 23, 30, 0, 0, time.UTC)
	for _, c := range []struct {
		name       string
		partitions []months.Partition
		now        time.Time
		want       string
	}{
		{"a small cluster", []months.Partition{{Name: "event", Bytes: minPartitionBytes - 1}}, midMonth, ""},
		{"a large cluster after the upgrade", []months.Partition{{Name: "event", Bytes: 100 * gb}}, midMonth, "event_2026_12"},
		{"the same month", []months.Partition{{Name: "event", Bytes: gb}, {Name: "event_2026_12", Bytes: gb}}, midMonth, ""},
		{"the end of the month", []months.Partition{{Name: "event", Bytes: gb}, {Name: "event_2026_12", Bytes: gb}}, lastHour, "event_2027_01"},
		{"a long history", []months.Partition{{Name: "event", Bytes: 20 * gb}, {Name: "event_2026_12", Bytes: gb}}, lastHour, ""},
	} {
		if name, isDue := nextPartition(c.partitions, c.now, minPartitionBytes); isDue != (c.want != "") || isDue && name != c.want {
			t.Errorf("%s: got %s, %t, want %q", c.name, name, isDue, c.want)
		}
	}
}

func TestPartitioner(t *testing.T) {
	t.Parallel()
	pool, ctx := pgtest.NewMigrated(t, migrations.Apply), t.Context()
	now, older := time.Date(2026, 12, 15, 0, 0, 0, 0, time.UTC), []string{"10.0.0.1"}
	p := &Partitioner{
		Archive:    Archive{DB: pgtest.DB{Pool: pool}, Now: func() time.Time { return now }},
		OlderNodes: func(context.Context) ([]string, error) { return older, nil },
		Logger:     slog.New(slog.DiscardHandler), MinBytes: 1,
	}
	// step runs sql and a step of the task, and checks the names of the partitions.
	step := func(sql, want string) months.Retention {
		t.Helper()
		if _, err := pool.Exec(ctx, sql); err != nil {
			t.Fatal(err)
		}
		if err := p.Step(ctx); err != nil {
			t.Fatal(err)
		}
		r, err := p.Archive.Retention(ctx)
		var got string
		for _, partition := range r.Partitions {
			got += " " + partition.Name
		}
		if err != nil || got != " "+want {
			t.Fatalf("after %q, the partitions are%s, %v, want %s", sql, got, err, want)
		}
		return r
	}
	step(insertEventsSQL, "event")
	older = nil
	if r := step(`CREATE PUBLICATION upgrade FOR TABLE ONLY event`, "event"); r.PartitioningPaused != "the table event is part of the publication upgrade" {
		t.Errorf("the reason is %q", r.PartitioningPaused)
	}
	step(`DROP PUBLICATION upgrade; CREATE TABLE own_label (id uuid REFERENCES event)`, "event")
	step(`DROP TABLE own_label; CREATE VIEW own AS SELECT * FROM event`, "event event_2026_12")
	now = now.AddDate(0, 1, 0)
	step(insertEventsSQL, "event event_2026_12 event_2027_01")
	var viaView, statistics int
	err := pool.QueryRow(ctx, `SELECT (SELECT count(*) FROM own), (SELECT count(*) FROM pg_stats WHERE tablename = 'event' AND inherited)`).Scan(&viaView, &statistics)
	if err != nil || viaView != 6000 || statistics == 0 {
		t.Errorf("a view of event has %d rows, and %d columns have statistics: %v", viaView, statistics, err)
	}

	// A report that is still reading keeps the empty partitions until a later step.
	report, err := pool.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = report.Rollback(ctx) }()
	if _, err := report.Exec(ctx, `SELECT FROM event`); err != nil {
		t.Fatal(err)
	}
	step(`DELETE FROM event; INSERT INTO moved_month VALUES ('2026-12', now(), 6000, 0)`, "event event_2026_12 event_2027_01")
	step(``, "event event_2026_12 event_2027_01")
	if err := report.Rollback(ctx); err != nil {
		t.Fatal(err)
	}
	if r := step(``, "event event_2027_01"); r.Partitions[0].Bytes > 100_000 {
		t.Errorf("the empty table event still has %d bytes", r.Partitions[0].Bytes)
	}
}

// vacuumsSQL selects the autovacuum workers that hold a lock on the table $1.
const vacuumsSQL = ` FROM pg_stat_progress_vacuum WHERE relid = $1::text::regclass`

// startSlowAutovacuum starts a server, runs setup, and returns once autovacuum works on table, which must be the current
// partition. The table has only dead rows, and the vacuum takes minutes unless PostgreSQL cancels the worker.
func startSlowAutovacuum(t *testing.T, setup, table string) (*pgtest.Cluster, pgtest.DB) {
	t.Helper()
	server := pgtest.NewCluster(t, 1)
	pool, err := pgxpool.New(t.Context(), server.DSN(0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	if err := pgtest.UseCurrentSchema(t.Context(), pool.Config().ConnConfig, migrations.Apply); err != nil {
		t.Fatal(err)
	}
	server.Exec(0, setup)
	server.Exec(0, `ALTER TABLE `+table+` SET (fillfactor = 10, autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1);
`+insertEventsSQL+`; DELETE FROM event`)
	server.Exec(0, `ALTER SYSTEM SET autovacuum_naptime = 1`)
	server.Exec(0, `SELECT pg_reload_conf()`)
	server.WaitUntil(0, `SELECT count(*) = 1`+vacuumsSQL, table)
	return server, pgtest.DB{Pool: pool}
}

func TestReclaim_cancelsAutovacuum(t *testing.T) {
	t.Parallel()
	server, db := startSlowAutovacuum(t, `SELECT start_event_partition('event_1')`, "event_1")
	server.Exec(0, `SELECT start_event_partition('event_2')`)
	if got, err := (Archive{DB: db}).Reclaim(t.Context()); err != nil || got.Bytes == 0 || got.PendingBytes != 0 {
		t.Errorf("Reclaim() = %+v, %v, want the empty partition dropped", got, err)
	}
}

func TestPartitioner_letsAutovacuumFinishWhilePaused(t *testing.T) {
	t.Parallel()
	_, db := startSlowAutovacuum(t, `CREATE TABLE own_label (id uuid REFERENCES event)`, "event")
	worker := func() (pid int) {
		t.Helper()
		if err := db.Pool.QueryRow(t.Context(), `SELECT coalesce(min(pid), 0)`+vacuumsSQL, "event").Scan(&pid); err != nil {
			t.Fatal(err)
		}
		return pid
	}
	p := &Partitioner{
		Archive:    Archive{DB: db, Now: time.Now},
		OlderNodes: func(context.Context) ([]string, error) { return nil, nil },
		Logger:     slog.New(slog.DiscardHandler), MinBytes: 1,
	}
	before := worker()
	if err := p.Step(t.Context()); err != nil {
		t.Fatal(err)
	}
	if after := worker(); after != before {
		t.Errorf("the autovacuum worker is process %d after the step, want %d", after, before)
	}
}
