package alerts_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	promclient "github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/pgmetrics"
)

const exporter = "prometheus-postgres-exporter"

// exporterOnlySeries matches the series that only postgres_exporter has, which describe the exporter itself and roles.
var exporterOnlySeries = regexp.MustCompile(`^pg_(exporter_(last_scrape_duration_seconds|scrapes_total)|scrape_collector_|roles_)`)

// sessionSpecificSeries matches the series that depend on the scraping session, and so differ between xpd and the
// exporter.
var sessionSpecificSeries = regexp.MustCompile(`^pg_(stat_activity_|locks_|stat_database_numbackends).*datname="postgres"|^pg_settings_(statement_timeout|lock_timeout|jit\{|transaction_read_only|extra_float_digits)`)

// pidAsSlot matches a bug in the exporter. pg_stat_replication has no slot_name column, so the exporter uses the first
// column.
var pidAsSlot = regexp.MustCompile(`slot_name="\d+",state=`)

// The test runs TestExporter in other Debian releases, for the PostgreSQL versions that this machine lacks.
func TestExporter_inOtherDebians(t *testing.T) { //nolint:tparallel // one at a time
	t.Parallel()
	program := requireProgram(t, exporter)
	if os.Geteuid() != 0 {
		t.Skip("only root can enter another Debian")
	}
	dir, err := filepath.Abs("../../bin/alerts") // The checkout is also visible in the other Debian roots.
	testkit.NoError(t, err)
	run := func(t *testing.T, name string, args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "CI=true")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
		}
	}
	run(t, "go", "test", "-c", "-o", dir+"/test", ".")
	run(t, "cp", program, dir)
	for _, v := range pgcluster.Versions() { //nolint:paralleltest // one at a time
		if major := strconv.Itoa(v.Major); !v.Untried && major != pgtest.Major(t) {
			t.Run(major, func(t *testing.T) {
				run(t, "../../scripts/in-debian.sh", major, "sh", "-c", `PATH=$PATH:$0 exec "$0/test" -test.run='^TestExporter$'`, dir)
			})
		}
	}
}

// xpd and postgres_exporter must report the same names, types, labels and values for a primary and for a standby.
func TestExporter(t *testing.T) {
	t.Parallel()
	program := requireProgram(t, exporter)
	c := pgtest.NewCluster(t, 2)
	generateActivity(t, c)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for i := range 2 {
		theirs := startExporter(t, program, c.DSN(i))
		// Some values change, so xpd's value must lie between two of the exporter's values. A few values fluctuate, so
		// one match per series is enough.
		agreed := map[string]bool{}
		awaitNoProblems(ctx, t, func() (complaints []string) {
			before, ours, after := theirs(), scrapeXPD(t, c, i), theirs()
			all := maps.Clone(after)
			maps.Copy(all, ours)
			for _, series := range slices.Sorted(maps.Keys(all)) {
				a, ok := before[series]
				b, still := after[series]
				v, has := ours[series]
				between := min(a, b)-1e-6 <= v && v <= max(a, b)+1e-6 || math.IsNaN(v) && math.IsNaN(b)
				if agreed[series] = agreed[series] || ok && still && has && between; !agreed[series] {
					complaints = append(complaints, fmt.Sprintf("%s: %s: xpd %v (%v), the exporter %v and %v (%v)", c.Name(i), series, v, has, a, b, still))
				}
			}
			return complaints
		})
		if t.Logf("%s: %d series and types agree", c.Name(i), len(agreed)); len(agreed) < 500 {
			t.Error("too few series were compared")
		}
	}
}

// generateActivity gives the statistics distinct values, so that the test notices swapped columns.
func generateActivity(t *testing.T, c *pgtest.Cluster) {
	t.Helper()
	ctx := t.Context()
	for _, sql := range []string{
		`CREATE DATABASE "shöp ""1""" CONNECTION LIMIT 17`,
		`CREATE TABLE orders (id int PRIMARY KEY, note text) WITH (autovacuum_enabled = off); CREATE TABLE plain (id int)`,
		`INSERT INTO orders SELECT generate_series(1, 3000)`, `VACUUM orders`, `ANALYZE orders`, `ANALYZE orders`,
		`UPDATE orders SET note = 'a' WHERE id < 70; DELETE FROM orders WHERE id > 2990`,
		`SET work_mem = '64kB'; SELECT count(*) FROM (SELECT * FROM generate_series(1, 20000) g ORDER BY -g) s`,
		`SELECT pg_create_physical_replication_slot('waits', true), pg_create_physical_replication_slot('unused')`,
		`ALTER SYSTEM SET max_slot_wal_keep_size = '1GB'`, `SELECT pg_reload_conf()`, `CHECKPOINT`,
	} {
		c.Exec(0, sql)
	}
	session := func(sql string) *pgx.Conn {
		config, err := pgx.ParseConfig(c.DSN(0))
		testkit.NoError(t, err)
		config.Database, config.RuntimeParams["application_name"] = `shöp "1"`, "till"
		conn, err := pgx.ConnectConfig(ctx, config)
		testkit.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(ctx)) })
		_, err = conn.Exec(ctx, sql)
		testkit.NoError(t, err)
		return conn
	}
	session(`CREATE TABLE held ()`)
	session(`BEGIN; LOCK held`)
	pgtest.ExecInBackground(t, session(`SELECT`), `TABLE held`)
	pgtest.ExecInBackground(t, session(`SELECT`), `TABLE held`)
	c.WaitUntil(0, `SELECT count(*) = 2 FROM pg_locks WHERE NOT granted`)
	c.WaitUntil(1, `SELECT count(*) = 1 FROM pg_database WHERE datconnlimit = 17`)
}

type seriesValues = map[string]float64

func startExporter(t *testing.T, program, dsn string) (scrape func() seriesValues) {
	t.Helper()
	address := fmt.Sprintf("127.0.0.1:%d", pgtest.FreePorts(t, 1)[0])
	cmd := exec.CommandContext(t.Context(), program, "--web.listen-address="+address, "--config.file=/dev/null", "--log.level=error",
		"--collector.database_wraparound", "--collector.long_running_transactions", "--collector.postmaster", "--collector.stat_checkpointer")
	config, err := pgx.ParseConfig(dsn)
	testkit.NoError(t, err)
	cmd.Env = append(os.Environ(), fmt.Sprintf("DATA_SOURCE_NAME=postgres://%s@%s:%d/postgres?sslmode=disable", config.User, config.Host, config.Port))
	cmd.Stderr = t.Output()
	testkit.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // The end of the test kills the process.
	return func() seriesValues {
		resp, err := http.Get("http://" + address + "/metrics")
		if err != nil {
			return seriesValues{} // The exporter is still starting.
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		testkit.NoError(t, err)
		return parseSeries(t, pidAsSlot.ReplaceAllString(string(text), `slot_name="",state=`))
	}
}

// scrapeXPD reads xpd's series from a new collector, which has no cached values.
func scrapeXPD(t *testing.T, c *pgtest.Cluster, i int) (all seriesValues) {
	t.Helper()
	collector := pgmetrics.New(pgmetrics.Options{
		Connect: func(ctx context.Context) (*pgx.Conn, error) { return pgx.Connect(ctx, c.DSN(i)) },
		Server:  fmt.Sprintf("127.0.0.1:%d", c.Ports()[i]), Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	var wg sync.WaitGroup
	wg.Go(func() { _ = collector.Run(ctx) })
	defer wg.Wait()
	defer cancel()
	registry := promclient.NewRegistry()
	registry.MustRegister(collector)
	awaitNoProblems(ctx, t, func() []string {
		w := httptest.NewRecorder()
		promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
		if all = parseSeries(t, w.Body.String()); !strings.Contains(w.Body.String(), `{part="table_sizes"}`) {
			return []string{"the last part is not read", w.Body.String()}
		}
		return nil
	})
	return all
}

// parseSeries returns the series to compare. It also returns each TYPE line as a series.
func parseSeries(t *testing.T, text string) seriesValues {
	t.Helper()
	all := seriesValues{}
	for line := range strings.Lines(text) {
		series, isType := strings.CutPrefix(strings.TrimSpace(line), "# TYPE ")
		if !strings.HasPrefix(series, "pg_") || exporterOnlySeries.MatchString(series) || sessionSpecificSeries.MatchString(series) {
			continue
		}
		at := strings.LastIndex(series, " ")
		if isType {
			// The exporter has no type for the metrics that it does not know.
			if name := series[:at]; name != "pg_stat_database_conflicts_confl_active_logicalslot" && !strings.HasPrefix(name, "pg_settings_") {
				all["type of "+strings.Replace(series, " untyped", " gauge", 1)] = 0
			}
			continue
		}
		v, err := strconv.ParseFloat(series[at+1:], 64)
		testkit.NoError(t, err)
		all[series[:at]] = v
	}
	return all
}
