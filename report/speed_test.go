package report_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/report"
)

// crowd is units with what they do: half of them see blue; each has so many events, and a tenth
// of them buys every fifth time.
type crowd struct {
	units, each int
	run         int32
	from        time.Time
}

// key is that of a unit which nobody has an id of.
func (c crowd) key(n int) (key uuid.UUID) {
	binary.BigEndian.PutUint64(key[:], uint64(n)*0x9e3779b97f4a7c15)
	binary.BigEndian.PutUint64(key[8:], uint64(n))
	return key
}

func (c crowd) at(n int) time.Time { return c.from.Add(time.Duration(n%(50*86_400)) * time.Second) }

// fill loads the crowd by COPY, with indexes made afterwards.
func (c crowd) fill(t *testing.T, f fixture) {
	t.Helper()
	exec := func(sql string) {
		t.Helper()
		if _, err := f.pool.Exec(t.Context(), sql); err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
	}
	exec(`ALTER TABLE assignment DROP CONSTRAINT assignment_pkey`)
	exec(`ALTER TABLE exposure DROP CONSTRAINT exposure_pkey`)
	exec(`ALTER TABLE event DROP CONSTRAINT event_pkey`)
	exec(`DROP INDEX event_unit_key`)
	var version int64
	if err := f.pool.QueryRow(t.Context(), `SELECT version FROM experiment`).Scan(&version); err != nil {
		t.Fatal(err)
	}
	load := func(table string, n int, columns []string, row func(i int) []any) {
		t.Helper()
		i := -1
		source := pgx.CopyFromFunc(func() ([]any, error) {
			if i++; i == n {
				return nil, nil
			}
			return row(i), nil
		})
		if _, err := f.pool.CopyFrom(t.Context(), pgx.Identifier{table}, columns, source); err != nil {
			t.Fatal(err)
		}
	}
	load("assignment", c.units, []string{"unit_key", "assigned_at", "version", "run_id", "treatment"}, func(i int) []any {
		return []any{c.key(i), c.at(i), version, c.run, int16(i % 2)}
	})
	load("exposure", c.units, []string{"unit_key", "exposed_at", "run_id"}, func(i int) []any {
		return []any{c.key(i), c.at(i), c.run}
	})
	load("event", c.units*c.each, []string{"id", "unit_key", "occurred_at", "received_at", "items_total", "discounts", "currency", "type"}, func(i int) []any {
		unit, no := i%c.units, i/c.units
		at := c.at(unit).Add(time.Duration(no) * time.Hour)
		id := c.key(i + 1<<40)
		if unit%20 < 2 && no%5 == 0 {
			return []any{id, c.key(unit), at, at, int64(1000 + unit%997), int64(unit % 7), "EUR", "purchase"}
		}
		return []any{id, c.key(unit), at, at, nil, nil, nil, "view"}
	})
	exec(`ALTER TABLE assignment ADD PRIMARY KEY (unit_key, run_id)`)
	exec(`ALTER TABLE exposure ADD PRIMARY KEY (unit_key, run_id)`)
	exec(`CREATE INDEX event_unit_key ON event (unit_key, occurred_at)`)
	exec(`ALTER TABLE event ADD PRIMARY KEY (id)`)
	exec(`VACUUM ANALYZE`)
}

// TestSpeed measures reports of a large experiment, from its events and from kept sums, in one
// run. make bench-report runs it.
func TestSpeed(t *testing.T) { //nolint:paralleltest // it takes the whole machine
	if os.Getenv("XPD_BENCH") != "report" {
		t.Skip("make bench-report runs this test")
	}
	number := func(name string, otherwise int) int {
		if n, err := strconv.Atoi(os.Getenv(name)); err == nil && n > 0 {
			return n
		}
		return otherwise
	}
	f := newSlowFixture(t)
	d := f.define(t, []experiment.Metric{
		{Key: "conversion", Kind: experiment.MetricConversion, Event: "purchase"},
		{Key: "sales", Kind: experiment.MetricSales, Event: "purchase"},
		{Key: "order_value", Kind: experiment.MetricSales, Event: "purchase", Per: "purchase"},
	}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	e, err := f.Experiment(t.Context(), "button")
	if err != nil {
		t.Fatal(err)
	}
	c := crowd{units: number("UNITS", 1_000_000), each: number("EVENTS", 10), run: e.Run.ID, from: time.Now().Add(-52 * 24 * time.Hour)}
	say := func(what string, took time.Duration) {
		fmt.Fprintf(os.Stdout, "%-64s %12s\n", what, took.Round(100*time.Microsecond)) // at once, as people wait for it
	}
	say(fmt.Sprintf("%d units with %d events are loaded", c.units, c.units*c.each), timed(func() { c.fill(t, f) }))
	ask := func(s report.Settings) func() {
		return func() {
			if _, err := f.ReportWith(t.Context(), "button", s); err != nil {
				t.Fatal(err)
			}
		}
	}
	say("a report from the raw events", timed(ask(report.Settings{Afresh: true})))
	if _, err := f.pool.Exec(t.Context(), `INSERT INTO kept_run VALUES ($1, '', now())`, c.run); err != nil {
		t.Fatal(err)
	}
	keeper := report.Keeper{DB: pgtest.DB{Pool: f.pool}, Experiments: f.Store, Logger: slog.New(slog.DiscardHandler)}
	step := func() {
		if err := keeper.Step(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	say("the first build of the aggregates", timed(step))
	say("a report from the aggregates, median of 21", median(21, ask(report.Settings{})))
	f.timeUpkeep(t, c, step, say)
	f.timeTreatments(t, ask(report.Settings{}), ask(report.Settings{Afresh: true}), say)
	f.timeBreakdowns(t, c, d, step, say)
}

// timeBreakdowns measures reports that tell more apart, and one with a cap by quantile.
func (f fixture) timeBreakdowns(t *testing.T, c crowd, d experiment.Definition, step func(), say func(string, time.Duration)) {
	t.Helper()
	f.tellDevices(t, c)
	d.Metrics = append(d.Metrics, experiment.Metric{Key: "capped", Kind: experiment.MetricSales, Event: "purchase", CapQuantile: 0.99})
	if _, err := f.ReviseExperiment(t.Context(), d, 0); err != nil {
		t.Fatal(err)
	}
	if _, err := f.pool.Exec(t.Context(), `INSERT INTO kept_breakdown VALUES ($1, 'device', 7)`, c.run); err != nil {
		t.Fatal(err)
	}
	say("the build of the aggregates by device and for 7 days", timed(step))
	for _, way := range []struct {
		name string
		with report.Settings
	}{
		{"a report from the aggregates, with a quantile cap", report.Settings{}},
		{"the same by device", report.Settings{By: "device"}},
		{"the same by 7 days", report.Settings{Days: 7}},
	} {
		say(way.name, median(5, func() {
			if r, err := f.ReportWith(t.Context(), "button", way.with); err != nil || r.Watermark.Equal(r.GeneratedAt) {
				t.Errorf("%s: %v, made of events", way.name, err)
			}
		}))
	}
	f.timeUpkeep(t, c, step, say)
}

// tellDevices has each unit come with one of four devices, which nobody is told of.
func (f fixture) tellDevices(t *testing.T, c crowd) {
	t.Helper()
	if _, err := f.pool.Exec(t.Context(), `
WITH quiet AS MATERIALIZED (SELECT set_config('xpd.moves_out', 'on', true))
INSERT INTO event (id, unit_key, occurred_at, received_at, type, properties)
SELECT gen_random_uuid(), unit_key, exposed_at, exposed_at, 'visit', jsonb_build_object('device', 'd' || extract(epoch FROM exposed_at)::bigint % 4)
FROM exposure, quiet
WHERE run_id = $1`, c.run); err != nil {
		t.Fatal(err)
	}
	if _, err := f.pool.Exec(t.Context(), `VACUUM ANALYZE event`); err != nil {
		t.Fatal(err)
	}
}

func timed(do func()) time.Duration {
	begun := time.Now()
	do()
	return time.Since(begun)
}

func median(times int, do func()) time.Duration {
	took := make([]time.Duration, times)
	for i := range took {
		took[i] = timed(do)
	}
	slices.Sort(took)
	return took[times/2]
}

// timeUpkeep records 1,000 events in each of 60 seconds, and brings the sums up to now after
// every five of them.
func (f fixture) timeUpkeep(t *testing.T, c crowd, step func(), say func(string, time.Duration)) {
	t.Helper()
	const seconds, every, rate = 60, 5, 1000
	var took time.Duration
	next := 0
	for range seconds / every {
		ids, units, ats := make([]uuid.UUID, rate*every), make([]uuid.UUID, rate*every), make([]time.Time, rate*every)
		for i := range ids {
			next++
			ids[i], units[i], ats[i] = uuid.New(), c.key(next*7919%c.units), time.Now()
		}
		if _, err := f.pool.Exec(t.Context(), `
INSERT INTO event (id, unit_key, occurred_at, received_at, items_total, discounts, currency, type)
SELECT id, unit, at, at, CASE WHEN n % 10 = 0 THEN 500 END, CASE WHEN n % 10 = 0 THEN 0 END, CASE WHEN n % 10 = 0 THEN 'EUR' END,
	CASE WHEN n % 10 = 0 THEN 'purchase' ELSE 'view' END
FROM unnest($1::uuid[], $2::uuid[], $3::timestamptz[]) WITH ORDINALITY e (id, unit, at, n)`, ids, units, ats); err != nil {
			t.Fatal(err)
		}
		took += timed(step)
	}
	say(fmt.Sprintf("time per second to update the aggregates at %d events/s", rate), took/seconds)
}

// timeTreatments measures what new units wait: alone, with a report each second from kept sums,
// and while one is made from the events.
func (f fixture) timeTreatments(t *testing.T, kept, afresh func(), say func(string, time.Duration)) {
	t.Helper()
	const rounds, each = 3, 2000
	ways := []struct {
		name  string
		every time.Duration
		ask   func()
	}{
		{"p99 of new units", time.Hour, func() {}},
		{"p99 of new units with a report each second", time.Second, kept},
		{"p99 of new units while a report is made from the events", time.Hour, afresh},
	}
	latencies := make([][]time.Duration, len(ways))
	next := 0
	for range rounds {
		for i, way := range ways {
			ctx, cancel := context.WithCancel(t.Context())
			stopped := make(chan struct{})
			go func() {
				defer close(stopped)
				for ctx.Err() == nil {
					way.ask()
					select {
					case <-ctx.Done():
					case <-time.After(way.every):
					}
				}
			}()
			for range each {
				next++
				latencies[i] = append(latencies[i], timed(func() {
					if _, err := f.Treatments(t.Context(), unit(fmt.Sprint("new", next)), nil); err != nil {
						t.Error(err)
					}
				}))
			}
			cancel()
			<-stopped
		}
	}
	for i, way := range ways {
		slices.Sort(latencies[i])
		say(way.name, latencies[i][len(latencies[i])*99/100])
	}
}
