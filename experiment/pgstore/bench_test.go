package pgstore_test

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/migrations"
)

// newSyncDB returns a migrated database with one synchronous standby.
func newSyncDB(b *testing.B) *pgxpool.Pool {
	b.Helper()
	cluster := pgtest.NewCluster(b, 2)
	cluster.SetSync(0, "ANY 1 (n2)")
	pool, err := pgxpool.New(b.Context(), cluster.DSN(0))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(pool.Close)
	if err := pgtest.UseCurrentSchema(b.Context(), pool.Config().ConnConfig, migrations.Apply); err != nil {
		b.Fatal(err)
	}
	return pool
}

func newBenchStore(b *testing.B) *pgstore.Store {
	b.Helper()
	s := storetest.Start(b, storetest.Options(newSyncDB(b)))
	for _, layer := range []string{"page", "price"} {
		storetest.MustLayer(b, s, layer)
		storetest.MustRun(b, s, storetest.EvenSplit(layer+"-test", layer, 0, 10000))
	}
	return s
}

// BenchmarkTreatments_newUnits enrolls each new unit in two experiments, with synchronous replication to one standby.
func BenchmarkTreatments_newUnits(b *testing.B) {
	s := newBenchStore(b)
	var next atomic.Int64
	for _, callers := range []int{1, 8, 64, 256} {
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) {
			measureLatency(b, callers, func() error {
				_, err := s.Treatments(b.Context(), storetest.User(int(next.Add(1))), nil)
				return err
			})
		})
	}
}

// BenchmarkTreatments_returningUnits measures requests that are served from the cache.
func BenchmarkTreatments_returningUnits(b *testing.B) {
	s := newBenchStore(b)
	if _, err := s.Treatments(b.Context(), storetest.User(0), nil); err != nil {
		b.Fatal(err)
	}
	measureLatency(b, 8, func() error {
		_, err := s.Treatments(b.Context(), storetest.User(0), nil)
		return err
	})
}

// BenchmarkTreatments_coldUnits measures requests for enrolled but uncached units. The store must read their rows and
// confirm that a standby has them.
func BenchmarkTreatments_coldUnits(b *testing.B) {
	o := storetest.Options(newSyncDB(b))
	o.CacheUnits = 1
	s := storetest.Start(b, o)
	storetest.MustLayer(b, s, "page")
	storetest.MustRun(b, s, storetest.EvenSplit("page-test", "page", 0, experiment.SlotCount))
	const units = 1000
	for i := range units {
		storetest.MustDecide(b, s, storetest.User(i), "page-test")
	}
	var next atomic.Int64
	for _, callers := range []int{1, 64} {
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) {
			measureLatency(b, callers, func() error {
				_, err := s.Treatments(b.Context(), storetest.User(int(next.Add(1))%units), nil)
				return err
			})
		})
	}
}

// BenchmarkRecord stores events in requests of 100.
func BenchmarkRecord(b *testing.B) {
	s := newBenchStore(b)
	var next atomic.Int64
	const each = 100
	measureLatency(b, 16, func() error {
		events := make([]experiment.Event, each)
		for i := range events {
			n := int(next.Add(1))
			events[i] = storetest.PageView(n, storetest.User(n/10))
		}
		_, err := s.Record(b.Context(), events)
		return err
	})
	b.ReportMetric(float64(b.N*each)/b.Elapsed().Seconds(), "events/s")
}

// BenchmarkRecord_singleEvents stores one event per transaction, which shows the fixed cost of the statements.
func BenchmarkRecord_singleEvents(b *testing.B) {
	s, n := newBenchStore(b), 0
	measureLatency(b, 1, func() error {
		n++
		_, err := s.Record(b.Context(), []experiment.Event{storetest.PageView(n, storetest.User(n))})
		return err
	})
}

// BenchmarkExpose stores the first exposures of enrolled units, in a cluster that expects late assignments from edges.
func BenchmarkExpose(b *testing.B) {
	pool := newSyncDB(b)
	s := storetest.Start(b, storetest.Options(pool))
	storetest.MustLayer(b, s, "page")
	storetest.MustRun(b, s, storetest.EvenSplit("page-test", "page", 0, experiment.SlotCount))
	if _, err := pool.Exec(b.Context(), `SELECT nextval('lease_filter_id_seq')`); err != nil { // as the first SDK lease does
		b.Fatal(err)
	}
	var enrolled, exposed atomic.Int64
	for _, callers := range []int{1, 64} {
		b.Run(fmt.Sprintf("callers=%d", callers), func(b *testing.B) {
			measureLatency(b, 256, func() error { // The next measurement replaces these figures.
				_, err := s.Treatments(b.Context(), storetest.User(int(enrolled.Add(1))), nil)
				return err
			})
			b.StartTimer()
			measureLatency(b, callers, func() error {
				_, err := s.Expose(b.Context(), storetest.User(int(exposed.Add(1))), []experiment.ExposureRequest{{Experiment: "page-test", At: time.Now()}})
				return err
			})
		})
	}
}

// measureLatency runs b.N requests from the given number of concurrent callers, and reports latency percentiles and
// throughput.
func measureLatency(b *testing.B, callers int, request func() error) {
	b.Helper()
	latencies := make([]time.Duration, b.N)
	var taken atomic.Int64
	var wg sync.WaitGroup
	b.ResetTimer()
	for range callers {
		wg.Go(func() {
			for i := taken.Add(1) - 1; i < int64(b.N); i = taken.Add(1) - 1 {
				begun := time.Now()
				if err := request(); err != nil {
					b.Error(err)
					return
				}
				latencies[i] = time.Since(begun)
			}
		})
	}
	wg.Wait()
	b.StopTimer()
	slices.Sort(latencies)
	for name, q := range map[string]float64{"p50-µs": 0.5, "p99-µs": 0.99, "p99.9-µs": 0.999} {
		b.ReportMetric(float64(latencies[int(q*float64(b.N-1))].Microseconds()), name)
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "requests/s")
}
