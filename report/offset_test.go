package report_test

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/outbox"
	"github.com/xpd-platform/xpd/report"
)

// memorySink is a sink that keeps its records in memory.
type memorySink struct {
	mu      sync.Mutex
	records []pipeline.Record
	through pipeline.Place // the offset, which is set once the backfill is complete
}

func (l *memorySink) Write(_ context.Context, b pipeline.Batch) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.records = append(l.records, b.Records...); b.Whole {
		l.through = b.Through
	}
	return nil
}

func (*memorySink) Close() error { return nil }

// awaitSales waits until the sink reaches an offset, and returns the total sales up to that offset.
func (l *memorySink) awaitSales(t *testing.T, at pipeline.Place) (sum int64) {
	t.Helper()
	if err := poll.Until(t.Context(), 10*time.Millisecond, func(context.Context) (bool, error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.through.Generation == 0 || l.through.Position < at.Position {
			return false, nil
		}
		for _, r := range pipeline.Current(l.records, at)["events"] {
			sum += r.Value("items_total").(int64)
		}
		return true, nil
	}); err != nil {
		t.Fatal(err)
	}
	return sum
}

// While orders keep arriving, a report includes exactly the orders up to its export offset, on PostgreSQL and on DuckDB.
func TestReport_exportOffset(t *testing.T) {
	t.Parallel()
	f, quiet := newSlowFixture(t), slog.New(slog.DiscardHandler)
	f.createDraft(t, []experiment.Metric{{Key: "sales", Kind: experiment.MetricSales, Event: "purchase"}}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	f.importExposures(t, "blue", time.Now().Add(-time.Hour), units("blue", 20)...)
	db, must := pgtest.DB{Pool: f.pool}, func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	reporter, err := report.New(report.Options{DB: db, Writer: db, Experiments: f.Store, Now: time.Now, Timeout: time.Hour})
	must(err)
	if r, err := reporter.Report(t.Context(), "button"); err != nil || r.Place != nil {
		t.Fatalf("without a sink, the offset is %v: %v", r.Place, err)
	}
	sink, sinks := &memorySink{}, outbox.Store{DB: db}
	must(sinks.Add(t.Context(), pipeline.Sink{Name: "lake", MaxBacklog: 1 << 30}, nil, false))
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() {
		_ = outbox.New(outbox.Options{
			Store: sinks, Tick: 100 * time.Millisecond, Logger: quiet, Registry: prometheus.NewRegistry(),
			Here: func() (outbox.Term, bool) { return outbox.Term{Epoch: 1, Timeline: 1}, true },
			Open: func(context.Context, pipeline.Sink) (pipeline.Writer, error) { return sink, nil },
		}).Run(ctx)
	})
	sink.awaitSales(t, pipeline.Place{})
	wg.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			e := purchase(units("blue", 20)[i%20], time.Now(), int64(1+i), "EUR")
			e.ID = experiment.EventID(uuid.New())
			_, _ = f.Record(ctx, []experiment.Event{e}) // An event that is not stored reaches neither the report nor the sink.
		}
	})
	for _, reporter := range []*report.Reporter{reporter, f.withEngine(t).Reporter} {
		for places := map[string]bool{}; len(places) < 4; {
			r, err := reporter.Report(ctx, "button")
			if must(err); r.Place == nil {
				continue
			}
			places[fmt.Sprint(r.Place)] = true
			blue := r.Metrics[0].Results[0]
			if got, want := int64(math.Round(blue.Value.Value*float64(blue.Units))), sink.awaitSales(t, *r.Place); got != want {
				t.Fatalf("%s: at offset %v, the report has sales of %d, and the sink has %d", r.Engine, r.Place, got, want)
			}
		}
	}
}
