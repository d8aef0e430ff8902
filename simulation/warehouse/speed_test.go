package warehouse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/clickhouse"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/simulation/clickhousetest"
)

// The benchmark has the data of make bench-report, with a device: each unit has ten events, and a tenth of the units buy twice.
// A backfill of that size would take longer than the reports, so PostgreSQL and ClickHouse each generate the same rows.

// firstExposure returns the time of the earliest exposure, in Unix seconds.
func (b *bed) firstExposure() int64 { return b.now.Add(-52 * 24 * time.Hour).Unix() }

// fillPostgreSQL generates the rows with triggers disabled, so that the sinks do not receive them.
func (b *bed) fillPostgreSQL(units int) {
	run := func(statements ...string) {
		var g errgroup.Group
		for _, sql := range statements {
			g.Go(func() error {
				_, err := b.pool.Exec(b.t.Context(), `SET LOCAL session_replication_role = replica; SET LOCAL maintenance_work_mem = '1GB'; `+sql)
				return err
			})
		}
		testkit.NoError(b.t, g.Wait())
	}
	crowd := fmt.Sprintf(`(SELECT n, md5(n::text)::uuid AS who, to_timestamp(%d + n %% (50 * 86400)) AS at
FROM generate_series(1, %d) n ORDER BY who) crowd`,
		b.firstExposure(), units)
	events := func(first, last int) string {
		return fmt.Sprintf(`
INSERT INTO event (id, unit_key, occurred_at, received_at, type, items_total, discounts, currency, order_id, properties)
SELECT md5(n || '/' || no)::uuid, md5(n::text)::uuid, at, at, CASE WHEN buys THEN 'purchase' ELSE 'view' END,
	CASE WHEN buys THEN 1000 + n %% 9973 END,
	CASE WHEN buys THEN n %% 7 END, CASE WHEN buys THEN 'EUR' END, CASE WHEN buys THEN n || '/' || no END,
	('{"{\"device\": \"d0\"}", "{\"device\": \"d1\"}", "{\"device\": \"d2\"}", "{\"device\": \"d3\"}"}'::jsonb[])[1 + n / 20 %% 4]
FROM (SELECT no, generate_series(1, %d) AS n FROM generate_series(%d, %d) no) numbers,
	LATERAL (SELECT to_timestamp(%d + n %% (50 * 86400) + no * 3600) AS at, n %% 20 < 2 AND no %% 5 = 0 AS buys) what`,
			units, first, last, b.firstExposure())
	}
	run(`INSERT INTO assignment (unit_key, assigned_at, version, run_id, treatment) SELECT who, at, version, run.id, n % 2
FROM `+crowd+`, run, experiment`,
		`INSERT INTO exposure (unit_key, exposed_at, run_id) SELECT who, at, run.id FROM `+crowd+`, run`)
	run(`ALTER TABLE event DROP CONSTRAINT event_pkey; DROP INDEX event_unit_key`)
	run(events(0, 4), events(5, 9))
	run(`CREATE INDEX event_unit_key ON event (unit_key, occurred_at)`, `CREATE UNIQUE INDEX event_pkey ON event (id)`)
	run(`ALTER TABLE event ADD PRIMARY KEY USING INDEX event_pkey`)
	b.exec(`VACUUM ANALYZE`)
}

// startClickHouseFill starts to generate the rows of fillPostgreSQL in the database xpd of a server or of its cluster.
func (b *bed) startClickHouseFill(g *errgroup.Group, server *clickhousetest.Server, address string, units int) {
	var run, version int64
	testkit.NoError(b.t, b.pool.QueryRow(b.t.Context(), `SELECT run.id, version FROM run, experiment`).Scan(&run, &version))
	at, _ := server.Place("xpd")
	crowd := fmt.Sprintf(`(
	SELECT number %% %[1]d + 1 AS n, intDiv(number, %[1]d) AS no, UUIDNumToString(MD5(toString(n))) AS who,
		%[2]d + n %% (50 * 86400) + no * 3600 AS at,
		n %% 20 < 2 AND no %% 5 = 0 AS buys, concat(toString(n), '/', toString(no)) AS name, concat('d', toString(intDiv(n, 20) %% 4)) AS device
	FROM numbers`, units, b.firstExposure())
	ofRun := fmt.Sprintf(`%d, concat(who, '/%d'), who, %[2]d, at * 1000000`, at.Generation, run)
	inserts := []string{
		fmt.Sprintf(`assignments_versions (generation, key, unit_key, run_id, assigned_at_us, treatment_no, version)
SELECT %s, n %% 2, %d FROM %s(%d))`,
			ofRun, version, crowd, units),
		fmt.Sprintf(`exposures_versions (generation, key, unit_key, run_id, exposed_at_us) SELECT %s FROM %s(%d))`, ofRun, crowd, units),
		fmt.Sprintf(`events_versions (generation, key, unit_key, occurred_at_us, received_at_us, type, items_total, discounts, currency, order_id,
	properties, property_names, property_values, property_is_text)
SELECT %d, UUIDNumToString(MD5(name)), who, at * 1000000, 1000000 * at, if(buys, 'purchase', 'view'), if(buys, 1000 + n %% 9973, NULL),
	if(buys, n %% 7, NULL), if(buys, 'EUR', NULL), if(buys, name, NULL), concat('{"device": "', device, '"}'), ['device'], [device], [1]
FROM %s(%d))`, at.Generation, crowd, 10*units),
	}
	c, err := clickhouse.Connect(pipeline.Sink{To: address}, key(""))
	testkit.NoError(b.t, err)
	g.Go(func() error {
		defer c.Close()
		for _, sql := range inserts {
			if err := c.Exec(b.t.Context(), `INSERT INTO xpd.`+sql); err != nil {
				return err
			}
		}
		return nil
	})
}

// addSinks adds a sink for reports for each name and address, and waits for the backfills.
func (b *bed) addSinks(addresses map[string]string) {
	for name, to := range addresses {
		s, err := pipeline.Sink{Name: name, To: to, Reports: true}.Checked()
		testkit.NoError(b.t, err)
		testkit.NoError(b.t, b.sinks.Add(b.t.Context(), s, nil, false))
	}
	testkit.NoError(b.t, poll.Until(b.t.Context(), 50*time.Millisecond, func(ctx context.Context) (bool, error) {
		all, err := b.sinks.List(ctx)
		return err == nil && isCurrent(all.Sinks[0]) && isCurrent(all.Sinks[1]), err
	}))
}

// timeReport prints the duration of a report from a sink, or from PostgreSQL if sink is "". It returns the report's results, or ""
// if the report exceeded the timeout.
func (b *bed) timeReport(sink string, s report.Settings, timeout time.Duration) string {
	begun := time.Now()
	r, err := b.reportWithin(timeout, sink != "", s)
	took, results := fmt.Sprintf("%.2f s", time.Since(begun).Seconds()), ""
	if sink == "" && (errors.Is(err, context.DeadlineExceeded) || err != nil && time.Since(begun) >= timeout) {
		took = "> " + took
	} else {
		testkit.NoError(b.t, err)
		results = fmt.Sprint(r.Treatments, r.Metrics[1].Results[0].Value, len(r.Segments))
	}
	if sink != "" && (r.Source.From != content.FromClickHouse || r.Source.Sink != sink || r.Source.Except != nil) {
		b.t.Errorf("the report's source is %+v, want the sink %s", r.Source, sink)
	}
	load, _ := os.ReadFile("/proc/loadavg") // only Linux has this file
	lastMinute, _, _ := strings.Cut(string(load), " ")
	fmt.Fprintf(os.Stdout, "  %-12s %-12s %11s   load %s\n", cmp.Or(sink, "postgresql"), s.Query().Encode(), took, lastMinute)
	return results
}

// TestSpeed measures the same reports from one ClickHouse server, from two shards and from PostgreSQL. make bench-warehouse runs
// it. PG_LIMIT is the time after which PostgreSQL's reports are abandoned.
func TestSpeed(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	if os.Getenv("XPD_BENCH") != "warehouse" {
		t.Skip("make bench-warehouse runs this test")
	}
	limit, err := time.ParseDuration(cmp.Or(os.Getenv("PG_LIMIT"), "1h"))
	testkit.NoError(t, err)
	for size := range strings.SplitSeq(cmp.Or(os.Getenv("UNITS"), "1000,10000,50000,200000"), ",") { //nolint:paralleltest // as above
		units, err := strconv.Atoi(size)
		testkit.NoError(t, err)
		t.Run(size, func(t *testing.T) { measureReports(newBed(t), units, limit) })
	}
}

func measureReports(b *bed, units int, limit time.Duration) {
	shards := clickhousetest.StartCluster(b.t, 2)
	b.start(metrics(b.t, `
{"key": "conversion", "kind": "conversion", "event": "purchase"}
{"key": "sales", "kind": "sales", "event": "purchase"}
{"key": "order_value", "kind": "sales", "event": "purchase", "per": "purchase"}`))
	b.addSinks(map[string]string{"one-server": b.server.URL("xpd"), "two-shards": shards.URL("xpd")})
	begun := time.Now()
	var fills errgroup.Group
	b.startClickHouseFill(&fills, b.server, b.server.URL("xpd"), units)
	b.startClickHouseFill(&fills, shards[0], shards.URL("xpd"), units)
	b.fillPostgreSQL(units)
	testkit.NoError(b.t, fills.Wait())
	for _, s := range append(shards, b.server) {
		await(b.t, s, `SELECT count() = 0 FROM system.merges`)
	}
	fmt.Fprintf(os.Stdout, "%s units, %s events (generated in %.0f s)\n",
		words.Count(int64(units)), words.Count(int64(10*units)), time.Since(begun).Seconds())

	settings := []report.Settings{{Afresh: true}, {Afresh: true, By: "device"}}
	want := make([]string, len(settings))
	for _, sink := range []string{"one-server", "two-shards", ""} {
		timeout := limit
		if sink != "" {
			timeout = time.Hour
		}
		if sink == "two-shards" {
			testkit.NoError(b.t, b.sinks.Pause(b.t.Context(), "one-server", true)) // reports use the first sink that is usable
		}
		for i, s := range settings {
			got := b.timeReport(sink, s, timeout)
			if want[i] = cmp.Or(want[i], got); got != "" && got != want[i] {
				b.t.Errorf("with %s, %s returned %s, want %s", s.Query().Encode(), cmp.Or(sink, "PostgreSQL"), got, want[i])
			}
		}
	}
}
