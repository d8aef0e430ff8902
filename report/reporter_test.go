package report_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/targeting"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/migrations"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/reporttest"
)

// fixture combines an experiment store and a reporter on a test database.
type fixture struct {
	*pgstore.Store
	*report.Reporter

	pool *pgxpool.Pool
}

func newFixture(t *testing.T) fixture {
	t.Helper()
	return newFixtureOn(t, pgtest.NewMigrated(t, migrations.Apply), 0)
}

// newSlowFixture returns a fixture with a running store and a report timeout of one hour.
func newSlowFixture(t *testing.T) fixture {
	t.Helper()
	f := newFixtureOn(t, pgtest.NewMigrated(t, migrations.Apply), time.Hour)
	f.runStore(t)
	return f
}

// runStore runs the store, so that it receives changes of the definitions, until the test ends.
func (f fixture) runStore(t *testing.T) {
	t.Helper()
	running := make(chan error, 1)
	go func() { running <- f.Store.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-running; err != nil {
			t.Errorf("Run() = %v", err)
		}
	})
}

func newFixtureOn(t *testing.T, pool *pgxpool.Pool, timeout time.Duration) fixture {
	t.Helper()
	store, err := pgstore.New(pgstore.Options{
		DB: pgtest.DB{Pool: pool}, Now: time.Now, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
		Compile: targeting.Rules(),
		ListenConn: func(ctx context.Context) (*pgx.Conn, error) {
			return pgx.ConnectConfig(ctx, pool.Config().ConnConfig)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	reporter, err := report.New(report.Options{DB: pgtest.DB{Pool: pool}, Experiments: store, Past: store, Domains: store, Now: time.Now, Timeout: timeout})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := store.CreateLayer(t.Context(), experiment.Layer{Key: "shop", UnitType: "user"}); err != nil {
		t.Fatal(err)
	}
	return fixture{store, reporter, pool}
}

// runReporter returns another reporter for the fixture's database, which runs until the test ends.
func (f fixture) runReporter(t *testing.T, o report.Options) *report.Reporter {
	t.Helper()
	db := pgtest.DB{Pool: f.pool}
	o.DB, o.Writer, o.Experiments, o.Past, o.Domains = db, db, f.Store, f.Store, f.Store
	if o.Now == nil {
		o.Now = time.Now
	}
	reporter, err := report.New(o)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() { _ = reporter.Run(t.Context()) }) // Run returns only nil.
	t.Cleanup(running.Wait)
	return reporter
}

// withEngine returns the fixture with a reporter that computes every result on the report engine.
func (f fixture) withEngine(t *testing.T) fixture {
	t.Helper()
	f.Reporter = f.runReporter(t, report.Options{Engine: reporttest.Engine(t), StoreAbove: math.MaxInt64, Timeout: time.Hour})
	return f
}

// createDraft creates the experiment button as a draft with the given weights. The first treatment is the control.
func (f fixture) createDraft(t *testing.T, metrics []experiment.Metric, weights map[string]int, order ...string) experiment.Definition {
	t.Helper()
	d := experiment.Definition{Key: "button", Layer: "shop", Metrics: metrics}
	for i, key := range order {
		d.Treatments = append(d.Treatments, experiment.Treatment{Key: key, Control: i == 0, Weight: weights[key]})
	}
	if _, err := f.CreateExperiment(t.Context(), d); err != nil {
		t.Fatal(err)
	}
	return d
}

func (f fixture) startExperiment(t *testing.T) {
	t.Helper()
	if _, err := f.MoveExperiment(t.Context(), "button", experiment.StateRunning, 0); err != nil {
		t.Fatal(err)
	}
}

// importExposures assigns units to a treatment and exposes them, both at the given time.
func (f fixture) importExposures(t *testing.T, treatment string, at time.Time, ids ...string) {
	t.Helper()
	in := experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: true}
	for _, id := range ids {
		in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: unit(id), Treatment: treatment, At: at})
	}
	got, err := f.ImportAssignments(t.Context(), in)
	if err != nil || got.Inserted != len(ids) {
		t.Fatalf("import = %+v, %v, want %d rows", got, err, len(ids))
	}
}

func (f fixture) importEvents(t *testing.T, events ...experiment.Event) {
	t.Helper()
	for i := range events {
		events[i].ID = experiment.EventID(uuid.New())
	}
	if _, err := f.ImportEvents(t.Context(), events); err != nil {
		t.Fatal(err)
	}
}

func (f fixture) readReport(t *testing.T) report.Report {
	t.Helper()
	r, err := f.Report(t.Context(), "button")
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func unit(id string) experiment.Unit { return experiment.Unit{Type: "user", ID: id} }

func units(prefix string, n int) []string {
	ids := make([]string, n)
	for i := range ids {
		ids[i] = fmt.Sprintf("%s%d", prefix, i)
	}
	return ids
}

func purchase(id string, at time.Time, total int64, currency string) experiment.Event {
	return experiment.Event{Unit: unit(id), Type: "purchase", OccurredAt: at, ItemsTotal: &total, Currency: currency}
}

func newRoundsEvent(id string, at time.Time, value float64) experiment.Event {
	return experiment.Event{Unit: unit(id), Type: "rounds", OccurredAt: at, Value: &value}
}

func TestReport_countsFromTheExposure(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour).Truncate(time.Microsecond)
	f.importExposures(t, "blue", at, "b1", "b2")
	f.importExposures(t, "green", at, "g1", "g2", "g3")
	// A unit that is assigned but never exposed counts only as assigned, and not in any metric.
	unseen := experiment.AssignmentImport{
		Experiment: "button", UnitType: "user", Rows: []experiment.ImportedAssignment{{Unit: unit("b3"), Treatment: "blue", At: at}},
	}
	if _, err := f.ImportAssignments(t.Context(), unseen); err != nil {
		t.Fatal(err)
	}
	f.importEvents(t,
		purchase("b1", at.Add(-time.Minute-time.Microsecond), 10_000, "EUR"), // earlier than the clock skew tolerance allows
		purchase("g1", at.Add(-time.Minute), 500, "EUR"),                     // exactly at the tolerance, so it counts
		purchase("g1", at.Add(time.Minute), 700, "EUR"),
		purchase("b3", at.Add(time.Minute), 10_000, "EUR"),
		purchase("stranger", at.Add(time.Minute), 10_000, "EUR"),
		newRoundsEvent("b2", at.Add(time.Minute), 5), // an event type that no metric uses
	)
	r := f.readReport(t)
	if got := r.Treatments[0]; got.Assigned != 3 || got.Exposed != 2 || !got.Control {
		t.Errorf("control = %+v, want 3 assigned and 2 exposed", got)
	}
	if len(r.Metrics) != 2 || r.Metrics[0].Metric != "conversion" || r.Metrics[1].Metric != "sales_per_unit" {
		t.Fatalf("metrics = %+v, want the default metrics conversion and sales_per_unit", r.Metrics)
	}
	conversion, sales := r.Metrics[0].Results, r.Metrics[1].Results
	if conversion[0].Converted != 0 || conversion[0].Units != 2 || conversion[1].Converted != 1 || conversion[1].Units != 3 {
		t.Errorf("conversion = %+v, want 0 of 2 and 1 of 3", conversion)
	}
	if sales[0].Value.Value != 0 || sales[1].Value.Value != 400 || r.Metrics[1].Currency != "EUR" {
		t.Errorf("sales per unit = %+v, want 0 and 400 EUR", r.Metrics[1])
	}
	if sales[0].Comparison != nil || sales[1].Comparison == nil {
		t.Error("want a comparison for every treatment except the control")
	}
	if got := r.Metrics[1].LeftOut; got.BeforeExposure != 1 || got.AfterStop != 0 {
		t.Errorf("excluded events = %+v, want the event before the exposure", got)
	}
	strict, err := f.ReportWith(t.Context(), "button", report.Settings{Tolerance: new(time.Duration(0))})
	if err != nil {
		t.Fatal(err)
	}
	if got := strict.Metrics[1]; got.Results[1].Value.Value*3 != 700 || got.LeftOut.BeforeExposure != 2 {
		t.Errorf("without tolerance = %+v, want 700 EUR and two events excluded", got)
	}
}

// Only purchases are read from the whole history, so that the cost of a report does not grow with the age of the database.
func TestReport_looksBackFourteenDays(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, []experiment.Metric{
		{Key: "rounds", Kind: experiment.MetricCount, Event: "rounds"},
		{Key: "bought", Kind: experiment.MetricConversion, Event: "purchase"},
	}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour).Truncate(time.Microsecond)
	limit := at.Add(-14 * 24 * time.Hour)
	f.importExposures(t, "blue", at, "b1")
	f.importEvents(t, newRoundsEvent("b1", limit, 1), newRoundsEvent("b1", limit.Add(-time.Microsecond), 1), purchase("b1", at.AddDate(-1, 0, 0), 500, "EUR"))
	for _, r := range []report.Report{f.readReport(t), f.withEngine(t).readReport(t)} {
		for _, m := range r.Metrics {
			if m.LeftOut.BeforeExposure != 1 {
				t.Errorf("%s counts %d events before the exposure for %s, want 1", r.Engine, m.LeftOut.BeforeExposure, m.Metric)
			}
		}
	}
}

func TestReport_exact(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, []experiment.Metric{{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds"}}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour)
	f.importExposures(t, "blue", at, units("b", 300)...)
	f.importExposures(t, "green", at, units("g", 300)...)
	var events []experiment.Event
	for _, prefix := range []string{"b", "g"} {
		for _, id := range units(prefix, 300) {
			events = append(events, newRoundsEvent(id, at, 0.1), newRoundsEvent(id, at.Add(time.Second), 0.2))
		}
	}
	f.importEvents(t, events...)
	m := f.readReport(t).Metrics[0]
	for _, r := range m.Results {
		// A float8 sum of 0.1 and 0.2 would be 0.30000000000000004, and the variance would not be exactly 0.
		if r.Value.Value != 0.3 || r.Variance.Value != 0 {
			t.Errorf("%s: mean %v, variance %v, want exactly 0.3 and 0", r.Treatment, r.Value.Value, r.Variance.Value)
		}
	}
}

func TestReport_problems(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, []experiment.Metric{
		{Key: "sales", Kind: experiment.MetricSales, Event: "purchase"},
		{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds"},
		{Key: "conversion", Kind: experiment.MetricConversion, Event: "purchase"},
	}, map[string]int{"blue": 1, "green": 1}, "blue", "green")

	_, err := f.Report(t.Context(), "button")
	if invalid, ok := errors.AsType[*experiment.InvalidError](err); !ok || !strings.Contains(invalid.Reason, "start the experiment") {
		t.Errorf("report on a draft = %v, want an InvalidError with a remedy", err)
	}
	if _, err := f.Report(t.Context(), "nothing"); !errors.Is(err, experiment.ErrNotFound) {
		t.Errorf("report on an unknown experiment = %v, want ErrNotFound", err)
	}
	f.startExperiment(t)
	empty := f.readReport(t)
	if empty.SRM.P.Defined || empty.Metrics[0].Results[0].Value.Defined {
		t.Errorf("report without units = %+v, want undefined results", empty)
	}
	at := time.Now().Add(-time.Hour)
	f.importExposures(t, "blue", at, "b1", "b2")
	f.importExposures(t, "green", at, "g1", "g2")
	f.importEvents(t, purchase("b1", at, 100, "EUR"), purchase("g1", at, 100, "USD"), newRoundsEvent("b1", at, 1e200), newRoundsEvent("g1", at, 1))
	r := f.readReport(t)
	if got := r.Metrics[0]; got.Problem != "" || got.Currency != "EUR" || len(got.Others) != 1 || got.Others[0].Currency != "USD" ||
		got.Results[0].Value.Value != 50 || got.Results[1].Value.Value != 0 || got.Others[0].Results[1].Value.Value != 50 {
		t.Errorf("sales in two currencies = %+v, want results for each currency", got)
	}
	if got := r.Metrics[1]; got.LeftOut.OutOfRange != 1 || got.Results[0].Value.Value != 0 || got.Results[1].Value.Value != 0.5 {
		t.Errorf("rounds = %+v, want results without the out-of-range value", got)
	}
	if got := r.Metrics[2]; got.Problem != "" || got.Results[1].Converted != 1 {
		t.Errorf("the other metric = %+v, want results", got)
	}
}

// The SRM check uses the weights that applied when each unit was assigned. The current weights alone would give a mismatch.
func TestReport_srmAfterReweighting(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	d := f.createDraft(t, nil, map[string]int{"blue": 3, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour)
	f.importExposures(t, "blue", at, units("b", 300)...)
	f.importExposures(t, "green", at, units("g", 100)...)
	if got := f.readReport(t).SRM; got.Mismatch || got.P.Value < 0.99 {
		t.Errorf("SRM check with the original weights = %+v, want no mismatch", got)
	}
	d.Treatments[0].Weight, d.Treatments[1].Weight = 0, 1 // A weight of 0 closes blue.
	if _, err := f.ReviseExperiment(t.Context(), d, 0); err != nil {
		t.Fatal(err)
	}
	if got := f.readReport(t).SRM; got.Mismatch || got.P.Value < 0.99 {
		t.Errorf("SRM check after a change of weights = %+v, want no mismatch", got)
	}
	f.importExposures(t, "green", at, units("h", 100)...)
	if got := f.readReport(t).SRM; got.Mismatch || got.P.Value < 0.99 {
		t.Errorf("SRM check with units from both periods = %+v, want no mismatch", got)
	}
	f.importExposures(t, "blue", at, units("c", 100)...) // Blue must get no units at weight 0.
	if got := f.readReport(t).SRM; !got.Mismatch {
		t.Errorf("SRM check with units in a closed treatment = %+v, want a mismatch", got)
	}
}

func TestReport_timesOut(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	tx, err := f.pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tx.Rollback(t.Context()) }()
	if _, err := tx.Exec(t.Context(), "LOCK TABLE event"); err != nil { // The lock simulates a slow query.
		t.Fatal(err)
	}
	hasty, err := report.New(report.Options{DB: pgtest.DB{Pool: f.pool}, Experiments: f.Store, Now: time.Now, Timeout: 50 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := hasty.Report(t.Context(), "button"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("report behind a lock = %v, want DeadlineExceeded", err)
	}
}

// gatedDB is a DB whose reads wait until the gate opens.
type gatedDB struct {
	pgtest.DB
	gate          <-chan struct{}
	running, most *atomic.Int64
}

func (d gatedDB) Read(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	n := d.running.Add(1)
	defer d.running.Add(-1)
	for most := d.most.Load(); n > most; most = d.most.Load() {
		if d.most.CompareAndSwap(most, n) {
			break
		}
	}
	select {
	case <-d.gate:
		return d.DB.Read(ctx, fn)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Only a few reports run concurrently, and a few more wait in a queue. Further requests are rejected immediately, so that connections
// remain available for latency-sensitive requests.
func TestReport_limitsConcurrency(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	gate := make(chan struct{})
	var running, most atomic.Int64
	r, err := report.New(report.Options{
		DB: gatedDB{pgtest.DB{Pool: f.pool}, gate, &running, &most}, Experiments: f.Store, Now: time.Now,
	})
	if err != nil {
		t.Fatal(err)
	}
	const asked, together, waiting = 30, 2, 8
	results := make(chan error, asked)
	for range asked {
		go func() {
			_, err := r.Report(t.Context(), "button")
			results <- err
		}()
	}
	for range asked - together - waiting {
		select {
		case err := <-results:
			if !errors.Is(err, experiment.ErrOverloaded) {
				t.Errorf("report beyond the queue limit = %v, want ErrOverloaded", err)
			}
		case <-time.After(30 * time.Second):
			t.Fatalf("%d reports run at a time, and none is refused", running.Load())
		}
	}
	close(gate)
	for range together + waiting {
		if err := <-results; err != nil {
			t.Errorf("report that waited = %v", err)
		}
	}
	if most.Load() > together {
		t.Errorf("%d reports ran at a time, want at most %d", most.Load(), together)
	}
}
