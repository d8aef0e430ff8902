package outbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"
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
)

// memorySink is a sink that stores batches in memory and can simulate failures.
type memorySink struct {
	down         atomic.Bool
	acksToLose   atomic.Int64 // The number of further batches that are stored, but whose acknowledgment is lost.
	refuses      atomic.Int64 // The number of further batches that fail without being stored.
	losesNextAck atomic.Bool  // The acknowledgment of the next batch with records is lost.
	wasEmptied   atomic.Bool  // Has reports the loss even if a batch that was in flight has arrived since.
	beforeAck    atomic.Pointer[func()]
	warning      string
	mu           sync.Mutex
	batches      []pipeline.Batch
	received     []pipeline.Record
}

func (m *memorySink) Write(_ context.Context, b pipeline.Batch) error {
	if m.down.Load() || m.refuses.Add(-1) >= 0 {
		return errors.New("it is down")
	}
	m.mu.Lock()
	m.batches, m.received = append(m.batches, b), append(m.received, b.Records...)
	m.mu.Unlock()
	if hook := m.beforeAck.Swap(nil); hook != nil {
		(*hook)()
	}
	if m.acksToLose.Add(-1) >= 0 || len(b.Records) > 0 && m.losesNextAck.Swap(false) {
		return errors.New("no answer")
	}
	return nil
}

func (m *memorySink) Has(context.Context, pipeline.Place) (bool, error) {
	batches, _ := m.copyContents()
	return !m.wasEmptied.Swap(false) && len(batches) > 0, nil
}

func (m *memorySink) deleteContents() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.batches, m.received = nil, nil
	m.wasEmptied.Store(true)
}

func (m *memorySink) Warning() string { return m.warning }

func (*memorySink) Close() error { return nil }

func (m *memorySink) copyContents() ([]pipeline.Batch, []pipeline.Record) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.batches), slices.Clone(m.received)
}

// fixture is a store with a running experiment, and a Runner.
type fixture struct {
	Store

	t      testing.TB
	pool   *pgxpool.Pool
	shop   *pgstore.Store
	runner *Runner
	sinks  sync.Map
	epoch  atomic.Uint64
	past   atomic.Int64

	stopRunner func() // also waits for the senders
}

func newFixture(tb testing.TB) *fixture {
	tb.Helper()
	config := pgtest.NewMigrated(tb, migrations.Apply).Config()
	config.MaxConns = 16
	pool, err := pgxpool.NewWithConfig(tb.Context(), config)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(pool.Close)
	b, quiet := &fixture{t: tb, pool: pool, Store: Store{pgtest.DB{Pool: pool}}}, slog.New(slog.DiscardHandler)
	b.shop, err = pgstore.New(pgstore.Options{
		DB: b.DB, Now: time.Now, Logger: quiet, Registry: prometheus.NewRegistry(),
		ListenConn: func(ctx context.Context) (*pgx.Conn, error) { return pgx.ConnectConfig(ctx, config.ConnConfig) },
	})
	testkit.NoError(b.t, err)
	b.epoch.Store(1)
	b.runner = New(Options{
		Store: b.Store, Tick: 20 * time.Millisecond, Logger: quiet, Registry: prometheus.NewRegistry(),
		Here:  func() (Term, bool) { return Term{b.epoch.Load(), 1}, b.epoch.Load() > 0 },
		Judge: func(Term) Past { return Past(b.past.Load()) },
		Open:  func(_ context.Context, s pipeline.Sink) (pipeline.Writer, error) { return b.sink(s.Name), nil },
	})
	var wg sync.WaitGroup
	wg.Go(func() { _ = b.shop.Run(tb.Context()) })
	runnerCtx, cancel := context.WithCancel(tb.Context())
	stopped := make(chan struct{})
	wg.Go(func() { _ = b.runner.Run(runnerCtx); close(stopped) })
	b.stopRunner = func() { cancel(); <-stopped }
	tb.Cleanup(wg.Wait)
	_, err = b.shop.CreateLayer(tb.Context(), experiment.Layer{Key: "shop", UnitType: "user"})
	testkit.NoError(b.t, err)
	d := experiment.Definition{Key: "button", Layer: "shop", Treatments: []experiment.Treatment{{Key: "blue", Control: true, Weight: 1}, {Key: "green", Weight: 1}}}
	d.Slots = []experiment.SlotRange{{To: experiment.SlotCount}}
	_, err = b.shop.CreateExperiment(tb.Context(), d)
	testkit.NoError(b.t, err)
	_, err = b.shop.MoveExperiment(tb.Context(), "button", experiment.StateRunning, 0)
	testkit.NoError(b.t, err)
	return b
}

func (b *fixture) exec(sql string, args ...any) {
	b.t.Helper()
	_, err := b.pool.Exec(b.t.Context(), sql, args...)
	testkit.NoError(b.t, err)
}

func (b *fixture) sink(name string) *memorySink {
	m, _ := b.sinks.LoadOrStore(name, &memorySink{})
	return m.(*memorySink)
}

func (b *fixture) addSink(name string, change ...func(*pipeline.Sink)) *memorySink {
	b.t.Helper()
	s, err := pipeline.Sink{Name: name, To: "https://sink.example/" + name}.Checked()
	testkit.NoError(b.t, err)
	s.Every = 0
	for _, f := range change {
		f(&s)
	}
	testkit.NoError(b.t, b.Add(b.t.Context(), s, nil, true))
	return b.sink(name)
}

func unit(n int) experiment.Unit { return experiment.Unit{Type: "user", ID: fmt.Sprint("u", n)} }

// simulateVisit assigns and exposes unit n, and records a purchase.
func (b *fixture) simulateVisit(ctx context.Context, n int) (experiment.EventID, error) {
	e := experiment.Event{
		ID: experiment.EventID(uuid.New()), Unit: unit(n), Type: experiment.EventPurchase, OccurredAt: time.Now(), ItemsTotal: new(int64(n)), Currency: "EUR",
		Order: fmt.Sprint("o", n), Value: new(0.1 + float64(n)/3), Properties: map[string]experiment.Value{"note": experiment.StringValue("\"ü\\\n😀")},
	}
	_, assigned := b.shop.Treatments(ctx, unit(n), nil)
	_, exposed := b.shop.Expose(ctx, unit(n), []experiment.ExposureRequest{{Experiment: "button", At: time.Now()}})
	_, recorded := b.shop.Record(ctx, []experiment.Event{e})
	return e.ID, errors.Join(assigned, exposed, recorded)
}

// insertEvents inserts n events with one statement.
func (b *fixture) insertEvents(n int) {
	b.t.Helper()
	b.exec(`INSERT INTO event (id, unit_key, type, occurred_at, received_at) SELECT gen_random_uuid(), gen_random_uuid(), 'view', now(), now() FROM generate_series(1, $1)`, n)
}

// awaitStatus waits until the status of a sink satisfies ok, and returns that status.
func (b *fixture) awaitStatus(name string, ok func(pipeline.Status) bool) (found pipeline.Status) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), 2*time.Minute)
	defer cancel()
	err := poll.Until(ctx, 10*time.Millisecond, func(ctx context.Context) (bool, error) {
		all, err := b.List(ctx)
		for _, s := range all.Sinks {
			if s.Name == name {
				found = s
			}
		}
		return err == nil && ok(found), err
	})
	if err != nil {
		b.t.Fatalf("%v: %+v", err, found)
	}
	return found
}

func isCaughtUp(s pipeline.Status) bool { return s.Whole && s.LagRows == 0 }

// tableSnapshot holds all rows at one offset, by table and key.
type tableSnapshot struct {
	place pipeline.Place
	rows  map[string]string
}

func flatten(tables map[string]map[string]pipeline.Record) map[string]string {
	out := map[string]string{}
	for table, rows := range tables {
		for key, r := range rows {
			out[table+" "+key] = fmt.Sprintf("%#v", r.Values[pipeline.Common:])
		}
	}
	return out
}

// readTables reads the source tables directly, as a report does. ok is false if the snapshot has no offset.
func (b *fixture) readTables() (m tableSnapshot, ok bool) {
	b.t.Helper()
	ctx := b.t.Context()
	testkit.NoError(b.t, b.DB.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return At(ctx, c, pgx.ReadOnly, b.DB, func(tx pgx.Tx, place *pipeline.Place) (err error) {
			if ok = place != nil; !ok {
				return nil
			}
			var all []pipeline.Record
			for _, s := range sources() {
				if all, err = s.read(ctx, tx, all, s.backfillSQL(), place.Generation, 0, "(0,0)", "(999999,0)", time.Now(), nil); err != nil {
					return err
				}
			}
			m = tableSnapshot{*place, flatten(pipeline.Current(all, *place))}
			return nil
		})
	}))
	return m, ok
}

// expectSinkMatches waits until a sink has caught up. It then checks that the sink matches the tables, both now and at each of the
// earlier snapshots.
func (b *fixture) expectSinkMatches(name string, moments ...tableSnapshot) {
	b.t.Helper()
	b.awaitStatus(name, isCaughtUp)
	now, ok := b.readTables()
	if !ok {
		b.t.Fatal("an idle database has no offset")
	}
	_, got := b.sink(name).copyContents()
	for _, m := range append(moments, now) {
		if shown := flatten(pipeline.Current(got, m.place)); !maps.Equal(m.rows, shown) {
			b.t.Fatalf("%s at %v (-tables +sink):\n%.3000s", name, m.place, cmp.Diff(m.rows, shown))
		}
	}
}
