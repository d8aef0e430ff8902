package warehouse

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/migrations"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/clickhouse"
	"github.com/xpd-platform/xpd/pipeline/outbox"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/simulation/clickhousetest"
)

// bed is an experiment store with a ClickHouse sink.
type bed struct {
	*pgstore.Store

	t      *testing.T
	pool   *pgxpool.Pool
	server *clickhousetest.Server // the only server, or the first shard
	shards clickhousetest.Cluster // nil for a single server
	sinks  outbox.Store
	now    time.Time // the clock for all reports

	twice atomic.Bool // each batch is written twice
	aged  atomic.Bool // changes appear to be two days old, so that erased users are due to be purged
	gate  sync.Mutex  // held while a batch is checked or written
}

// faultyWriter wraps the sink's writer. It can block, backdate changes, and write a batch twice, as happens after a
// lost response.
type faultyWriter struct {
	pipeline.Writer

	bed *bed
}

func (d faultyWriter) Write(ctx context.Context, b pipeline.Batch) error {
	d.bed.gate.Lock()
	defer d.bed.gate.Unlock()
	if d.bed.aged.Load() {
		for _, r := range b.Records {
			r.Values[pipeline.Common-1] = time.Now().Add(-48 * time.Hour) // changed_at
		}
	}
	err := d.Writer.Write(ctx, b)
	if d.bed.twice.Load() {
		err = errors.Join(err, d.Writer.Write(ctx, b))
	}
	return err
}

func (d faultyWriter) Has(ctx context.Context, at pipeline.Place) (bool, error) {
	d.bed.gate.Lock()
	defer d.bed.gate.Unlock()
	return pipeline.Has(ctx, d.Writer, at)
}

func newBed(t *testing.T) *bed {
	t.Helper()
	return newBedOn(t, clickhousetest.Start(t), nil)
}

func newShardedBed(t *testing.T) *bed {
	t.Helper()
	shards := clickhousetest.StartCluster(t, 2)
	return newBedOn(t, shards[0], shards)
}

// onEachLayout runs a test with a single server and with two shards.
func onEachLayout(t *testing.T, test func(*testing.T, *bed)) {
	t.Helper()
	for name, start := range map[string]func(*testing.T) *bed{"single": newBed, "sharded": newShardedBed} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, start(t))
		})
	}
}

func newBedOn(t *testing.T, server *clickhousetest.Server, shards clickhousetest.Cluster) *bed {
	t.Helper()
	b, quiet := &bed{t: t, server: server, shards: shards, now: time.Now().Add(time.Hour)}, slog.New(slog.DiscardHandler)
	config := pgtest.New(t).Config()
	config.MaxConns = 12
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	testkit.NoError(t, err)
	t.Cleanup(pool.Close)
	b.pool, b.sinks = pool, outbox.Store{DB: pgtest.DB{Pool: pool}}
	testkit.NoError(t, pgtest.UseCurrentSchema(t.Context(), config.ConnConfig, migrations.Apply))
	b.Store, err = pgstore.New(pgstore.Options{
		DB: pgtest.DB{Pool: pool}, Now: time.Now, Logger: quiet, Registry: prometheus.NewRegistry(),
		ListenConn: func(ctx context.Context) (*pgx.Conn, error) { return pgx.ConnectConfig(ctx, config.ConnConfig) },
	})
	testkit.NoError(t, err)
	runner := outbox.New(outbox.Options{
		Store: b.sinks, Tick: 100 * time.Millisecond, Logger: quiet, Registry: prometheus.NewRegistry(),
		Here: func() (outbox.Term, bool) { return outbox.Term{Epoch: 1, Timeline: 1}, true },
		Open: func(ctx context.Context, s pipeline.Sink) (pipeline.Writer, error) {
			w, err := clickhouse.Open(ctx, s, key(""))
			return faultyWriter{w, b}, err
		},
	})
	var wg sync.WaitGroup
	wg.Go(func() { _ = b.Run(t.Context()) })
	wg.Go(func() { _ = runner.Run(t.Context()) })
	t.Cleanup(wg.Wait)
	_, err = b.CreateLayer(t.Context(), experiment.Layer{Key: "shop", UnitType: "user"})
	testkit.NoError(t, err)
	return b
}

// start creates and starts the experiment "button".
func (b *bed) start(metrics []experiment.Metric, change ...func(*experiment.Definition)) experiment.Definition {
	b.t.Helper()
	d := experiment.Definition{
		Key: "button", Layer: "shop", Metrics: metrics, Treatments: []experiment.Treatment{{Key: "blue", Control: true, Weight: 1}, {Key: "green", Weight: 1}},
	}
	for _, f := range change {
		f(&d)
	}
	_, err := b.CreateExperiment(b.t.Context(), d)
	testkit.NoError(b.t, err)
	_, err = b.MoveExperiment(b.t.Context(), d.Key, experiment.StateRunning, 0)
	testkit.NoError(b.t, err)
	return d
}

func (b *bed) exec(sql string, args ...any) {
	b.t.Helper()
	_, err := b.pool.Exec(b.t.Context(), sql, args...)
	testkit.NoError(b.t, err)
}

// feed adds a sink for reports in the given ClickHouse database, and waits until the sink has caught up.
func (b *bed) feed(database string) {
	b.t.Helper()
	if b.shards != nil {
		b.feedAt(b.shards.URL(database))
		return
	}
	b.feedAt(b.server.URL(database))
}

// stopMerges keeps the duplicate rows in the existing tables.
func (b *bed) stopMerges() {
	b.t.Helper()
	for _, s := range append(clickhousetest.Cluster{b.server}, b.shards...) {
		testkit.NoError(b.t, s.Client("system").Exec(b.t.Context(), `SYSTEM STOP MERGES`))
	}
}

func (b *bed) feedAt(address string) {
	b.t.Helper()
	s, err := pipeline.Sink{Name: "house", To: address, Reports: true}.Checked()
	testkit.NoError(b.t, err)
	s.Every = 0
	testkit.NoError(b.t, b.sinks.Add(b.t.Context(), s, nil, true))
	b.caughtUp()
}

// holding runs do while writes to the sink are blocked.
func (b *bed) holding(do func()) {
	b.gate.Lock()
	defer b.gate.Unlock()
	do()
}

func (b *bed) caughtUp() {
	b.t.Helper()
	testkit.NoError(b.t, poll.Until(b.t.Context(), 50*time.Millisecond, func(ctx context.Context) (bool, error) {
		all, err := b.sinks.List(ctx)
		if err == nil && all.Sinks[0].Error != "" {
			err = errors.New(all.Sinks[0].Error)
		}
		return err == nil && all.Sinks[0].Whole && all.Sinks[0].LagRows == 0, err
	}))
}

// reportWithin computes a report with a timeout. If house is true, the report may read from ClickHouse.
func (b *bed) reportWithin(timeout time.Duration, house bool, s report.Settings) (report.Report, error) {
	db := pgtest.DB{Pool: b.pool}
	o := report.Options{DB: db, Writer: db, Experiments: b.Store, Past: b.Store, Now: func() time.Time { return b.now }, Timeout: timeout}
	if house {
		o.SinkKeys = func(pipeline.Sink) (pipeline.Keys, error) { return key(""), nil }
	}
	r, err := report.New(o)
	testkit.NoError(b.t, err)
	return r.ReportWith(b.t.Context(), "button", s)
}

func (b *bed) report(house bool, s report.Settings) report.Report {
	b.t.Helper()
	b.exec(`DELETE FROM report_result`) // A busy machine makes a report slow enough to be stored, and the other source would return it.
	r, err := b.reportWithin(time.Hour, house, s)
	testkit.NoError(b.t, err)
	return r
}
