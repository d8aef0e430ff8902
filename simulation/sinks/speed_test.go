package sinks_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/clickhouse"
	"github.com/xpd-platform/xpd/pipeline/hook"
	"github.com/xpd-platform/xpd/pipeline/kafka"
	"github.com/xpd-platform/xpd/pipeline/outbox"
	"github.com/xpd-platform/xpd/pipeline/parquet"
	"github.com/xpd-platform/xpd/simulation"
)

// lab is a primary with a synchronous standby, and the outbox runner that feeds the sinks.
type lab struct {
	outbox.Store

	t    *testing.T
	pool *pgxpool.Pool
	node apitest.Server
}

func newLab(t *testing.T) lab {
	t.Helper()
	if os.Getenv("XPD_BENCH") != "pipeline" {
		t.Skip("make bench-pipeline runs this test")
	}
	cluster := pgtest.NewCluster(t, 2)
	cluster.SetSync(0, "ANY 1 (n2)")
	config, err := pgxpool.ParseConfig(cluster.DSN(0))
	testkit.NoError(t, err)
	config.MaxConns = 16
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	testkit.NoError(t, err)
	t.Cleanup(pool.Close)
	l := lab{outbox.Store{DB: pgtest.DB{Pool: pool}}, t, pool, apitest.Serve(t, pool)}
	open := map[pipeline.Kind]func(context.Context, pipeline.Sink, pipeline.Keys) (pipeline.Writer, error){
		pipeline.KindParquet: parquet.Open, pipeline.KindKafka: kafka.Open, pipeline.KindClickHouse: clickhouse.Open, pipeline.KindWebhook: hook.Open,
	}
	runner := outbox.New(outbox.Options{
		Store: l.Store, Tick: 500 * time.Millisecond, Logger: slog.Default(), Registry: prometheus.NewRegistry(),
		Here: func() (outbox.Term, bool) { return outbox.Term{Epoch: 1, Timeline: 1}, true },
		Open: func(ctx context.Context, s pipeline.Sink) (pipeline.Writer, error) {
			return open[s.Kind()](ctx, s, func(string) string { return "" })
		},
	})
	var wg sync.WaitGroup
	wg.Go(func() { _ = runner.Run(t.Context()) })
	t.Cleanup(wg.Wait)
	return l
}

func (l lab) exec(sql string, args ...any) {
	_, err := l.pool.Exec(l.t.Context(), sql, args...)
	testkit.NoError(l.t, err)
}

// addSink adds a sink and waits for its backfill. If from is set, the backfill starts at that time.
func (l lab) addSink(name, to string, from *time.Time) {
	testkit.NoError(l.t, l.Add(l.t.Context(), pipeline.Sink{Name: name, To: to, Every: 1, MaxBacklog: 1 << 40}, from, false))
	l.awaitSink(name)
}

func (l lab) awaitSink(name string) {
	var w pipeline.Wait
	testkit.NoError(l.t, poll.Until(l.t.Context(), 100*time.Millisecond, func(ctx context.Context) (bool, error) {
		all, err := l.List(ctx)
		s, _ := all.Named(name)
		if s.Error != "" {
			l.t.Fatal(s.Error)
		}
		return w.Over(all, s), err
	}))
}

// measureEnrollmentRate returns the number of new units per second that the concurrent callers enroll.
func (l lab) measureEnrollmentRate(callers int, next *atomic.Int64) float64 {
	var all errgroup.Group
	began, before := time.Now(), next.Load()
	for range callers {
		all.Go(func() (err error) {
			for err == nil && time.Since(began) < 2*time.Second {
				_, err = l.node.Store.Treatments(l.t.Context(), experiment.Unit{Type: "user", ID: fmt.Sprint(next.Add(1))}, nil)
			}
			return err
		})
	}
	testkit.NoError(l.t, all.Wait())
	return float64(next.Load()-before) / time.Since(began).Seconds()
}

func TestSpeed_newUnits(t *testing.T) { //nolint:paralleltest // a benchmark needs the whole machine
	l := newLab(t)
	c, err := client.NewWith([]string{l.node.URL}, client.Options{})
	testkit.NoError(t, err)
	testkit.NoError(t, simulation.Install(t.Context(), c, simulation.Samples()))
	triggers := func(how string) {
		l.exec(`ALTER TABLE unit ` + how + ` TRIGGER send_insert; ALTER TABLE assignment ` + how + ` TRIGGER send_insert`)
	}
	ways := []struct {
		name  string
		begin func()
	}{
		{"without triggers", func() { testkit.NoError(t, l.Remove(t.Context(), "lake")); triggers("DISABLE") }},
		{"no sink", func() { triggers("ENABLE") }},
		{"an active sink", func() { l.addSink("lake", t.TempDir(), new(time.Now())) }},
		{"a paused sink", func() { testkit.NoError(t, l.Pause(t.Context(), "lake", true)) }},
	}
	const rounds = 5
	var next atomic.Int64
	one, many := make([][]float64, len(ways)), make([][]float64, len(ways))
	for range rounds {
		for i, way := range ways {
			way.begin()
			one[i], many[i] = append(one[i], l.measureEnrollmentRate(1, &next)), append(many[i], l.measureEnrollmentRate(64, &next))
		}
	}
	for i, way := range ways {
		slices.Sort(one[i])
		slices.Sort(many[i])
		t.Logf("%-22s one caller %.2f ms; 64 callers %.0f new units/s (%.0f to %.0f)", way.name, 1000/one[i][rounds/2], many[i][rounds/2], many[i][0], many[i][rounds-1])
	}
}

func TestSpeed_out(t *testing.T) { //nolint:paralleltest // a benchmark needs the whole machine
	const rows = 500_000
	l, servers := newLab(t), startServers(t)
	nowhere := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
	defer nowhere.Close()
	servers[0].to, servers[3].to = t.TempDir(), nowhere.URL
	for _, s := range servers {
		l.addSink(s.name, s.to, nil)
		testkit.NoError(t, l.Pause(t.Context(), s.name, true))
	}
	l.exec(`
INSERT INTO event (id, unit_key, type, occurred_at, received_at, items_total, discounts, currency, order_id, properties)
SELECT gen_random_uuid(), md5((i % 50000)::text)::uuid, 'purchase', now() - i * interval '1s', now(), i % 9000, i % 300, 'EUR', 'A' || i, '{"device": "mobile"}'
FROM generate_series(1, $1) i`, rows)
	l.exec(`VACUUM ANALYZE event`)
	rate := func(do func()) float64 {
		began := time.Now()
		do()
		return rows / time.Since(began).Seconds()
	}
	t.Logf("%-10s %7.0f rows/s", "COPY", rate(func() {
		f, err := os.Create(filepath.Join(t.TempDir(), "events"))
		testkit.NoError(t, err)
		defer f.Close()
		testkit.NoError(t, l.pool.AcquireFunc(t.Context(), func(c *pgxpool.Conn) error {
			_, err := c.Conn().PgConn().CopyTo(t.Context(), f, `COPY event TO STDOUT`)
			return err
		}))
		testkit.NoError(t, f.Sync())
	}))
	all, err := l.List(t.Context())
	testkit.NoError(t, err)
	t.Logf("the backlog is %d bytes a row", all.Sinks[0].Backlog/rows)
	for _, s := range servers {
		changes := rate(func() { testkit.NoError(t, l.Pause(t.Context(), s.name, false)); l.awaitSink(s.name) })
		copied := rate(func() { testkit.NoError(t, l.Replay(t.Context(), s.name, nil)); l.awaitSink(s.name) })
		t.Logf("%-10s %7.0f rows/s of changes, %7.0f rows/s of backfill", s.name, changes, copied)
	}
}
