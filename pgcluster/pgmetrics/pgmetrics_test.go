package pgmetrics_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster/pgmetrics"
)

// scraper scrapes a running Collector. Package simulation/alerts compares the Collector's metrics with those of the
// exporter.
type scraper struct {
	t        *testing.T
	registry *prometheus.Registry
	sessions atomic.Int32 // the number of sessions that the Collector has opened
}

func startScraper(t *testing.T, dsn string) *scraper {
	t.Helper()
	s := &scraper{t: t, registry: prometheus.NewRegistry()}
	c := pgmetrics.New(pgmetrics.Options{
		Server: "here", Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Connect: func(ctx context.Context) (*pgx.Conn, error) {
			s.sessions.Add(1)
			return pgx.Connect(ctx, dsn)
		},
	})
	s.registry.MustRegister(c)
	var wg sync.WaitGroup
	wg.Go(func() { _ = c.Run(t.Context()) })
	t.Cleanup(wg.Wait)
	return s
}

func (s *scraper) scrape() string {
	families, err := s.registry.Gather()
	if err != nil {
		s.t.Errorf("Gather() = %v", err)
	}
	var text strings.Builder
	for _, f := range families {
		_, _ = expfmt.MetricFamilyToText(&text, f)
	}
	return text.String()
}

// awaitLine scrapes until a line of the output starts with the given text, and returns that output.
func (s *scraper) awaitLine(line string) (text string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()
	if err := poll.Until(ctx, 50*time.Millisecond, func(context.Context) (bool, error) {
		text = s.scrape()
		return strings.Contains(text, "\n"+line), nil
	}); err != nil {
		s.t.Fatalf("no scrape has %s: %v\n%s", line, err, text)
	}
	return text
}

func connect(t *testing.T, dsn string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(t.Context())) })
	return conn
}

func TestCollector_unhealthyServer(t *testing.T) {
	t.Parallel()
	c := pgtest.NewCluster(t, 1)
	c.Exec(0, `CREATE TABLE held (id int)`)
	if _, err := connect(t, c.DSN(0)).Exec(t.Context(), `BEGIN; LOCK held`); err != nil {
		t.Fatal(err)
	}
	// Create two conditions that break the scrapes of other exporters: walsenders with identical labels, and a database
	// name that is not valid UTF-8.
	for range 2 {
		sender, err := pgconn.Connect(t.Context(), c.DSN(0)+" replication=true application_name=twin")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = sender.Close(context.WithoutCancel(t.Context())) })
	}
	c.Exec(0, `CREATE CAST (bytea AS text) WITHOUT FUNCTION; UPDATE pg_database SET datname = '\xff'::bytea::text WHERE datname = 'template0'`)
	s := startScraper(t, c.DSN(0))
	var scrapes sync.WaitGroup
	for range 8 {
		scrapes.Go(func() { s.scrape() })
	}
	scrapes.Wait()
	text := s.awaitLine(`xpd_postgres_reading_failed{part="table_sizes"} 1`)
	for _, want := range []string{
		"pg_up 1", "pg_exporter_last_scrape_error 1", `pg_stat_user_tables_n_live_tup{datname="postgres",relname="held"`,
		`pg_stat_replication_pg_current_wal_lsn_bytes{application_name="twin"`, "pg_database_connection_limit{datname=\"\uFFFD\"}",
	} {
		if !strings.Contains(text, "\n"+want) {
			t.Errorf("there is no %s", want)
		}
	}
	if n := s.sessions.Load(); n != 1 {
		t.Errorf("%d sessions were opened, want 1", n)
	}

	c.Hang(0)
	if text := s.awaitLine("pg_up 0"); strings.Contains(text, "pg_stat_") {
		t.Errorf("the scrape has statistics of an unresponsive server:\n%s", text)
	}
	c.Kill9(0)
	c.Start(0)
	s.awaitLine(`xpd_postgres_reading_failed{part="table_sizes"} 0`)
}

func TestCollector_boundsLabels(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("opens 205 sessions")
	}
	c := pgtest.NewCluster(t, 1)
	c.Exec(0, `DO $$ BEGIN FOR i IN 1..210 LOOP EXECUTE format('CREATE TABLE %I ()', 't' || i); END LOOP; END $$`)
	// Catalog rows without files are quick to create, and are enough for every metric except the sizes.
	c.Exec(0, `INSERT INTO pg_database SELECT (jsonb_populate_record(d, jsonb_build_object('oid', 100000 + i, 'datname', 'd' || i))).*
		FROM pg_database d, generate_series(1, 210) i WHERE datname = 'template0'`)
	c.Exec(0, `ALTER SYSTEM SET max_connections = 230`)
	c.Stop(0)
	c.Start(0)
	for i := range 205 {
		if _, err := connect(t, c.DSN(0)).Exec(t.Context(), fmt.Sprintf(`SET application_name = 'worker "%d"'`, i)); err != nil {
			t.Fatal(err)
		}
	}
	text := startScraper(t, c.DSN(0)).awaitLine(`xpd_postgres_reading_failed{part="table_sizes"} 0`)
	for _, name := range []string{"pg_stat_database_xact_commit", "pg_database_connection_limit", "pg_stat_user_tables_seq_scan"} {
		if n := strings.Count(text, "\n"+name+"{"); n != 200 {
			t.Errorf("%d series of %s, want 200", n, name)
		}
	}
	programs, sessions := map[string]bool{}, 0
	for line := range strings.Lines(text) {
		if labels, is := strings.CutPrefix(line, `pg_stat_activity_count{application_name="`); is && !strings.HasSuffix(line, " 0\n") {
			program, _, _ := strings.Cut(labels, `",backend_type`)
			n := 0
			_, _ = fmt.Sscan(line[strings.LastIndex(line, " "):], &n) // A parse error would show in the total.
			programs[program], sessions = true, sessions+n
		}
	}
	if len(programs) > 200 || !programs["(other)"] || sessions < 206 {
		t.Errorf("%d sessions of %d programs, (other) among them: %v; want all 206, of 200 at most", sessions, len(programs), programs["(other)"])
	}
}
