package pgstore_test

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
)

// roundTripCounter counts pgx batches. Each batch is one round trip of a queue.
type roundTripCounter struct{ atomic.Int64 }

func (*roundTripCounter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}
func (*roundTripCounter) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData)     {}
func (*roundTripCounter) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}
func (*roundTripCounter) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData)     {}
func (n *roundTripCounter) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	n.Add(1)
	return ctx
}

// A request takes at most one round trip. Its statements are prepared in advance and use generic plans.
func TestRequests_takeOneRoundTrip(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	other := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, other, "page")
	storetest.MustRun(t, other, storetest.EvenSplit("button", "page", 0, experiment.SlotCount))
	storetest.MustDecide(t, other, storetest.User(0), "button")
	var made roundTripCounter
	config := pool.Config()
	config.MaxConns, config.ConnConfig.Tracer, config.AfterConnect = 1, &made, pgstore.Prepare
	one, err := pgxpool.NewWithConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(one.Close)
	s := storetest.Start(t, storetest.Options(one))
	storetest.MustDecide(t, s, storetest.User(9), "button") // This loads the definitions.
	const preparedSQL = `SELECT count(*) FROM pg_prepared_statements WHERE statement NOT LIKE '%pg_prepared_statements%'`
	prepared := storetest.Count(t, one, preparedSQL)
	treat := func(u int) func() error {
		return func() error { _, err := s.Treatments(t.Context(), storetest.User(u), nil); return err }
	}
	for _, tt := range []struct {
		name string
		do   func() error
		want int64
	}{
		{"a new unit", treat(1), 1},
		{"a unit that another node has enrolled", treat(0), 1},
		{"a cached unit", treat(1), 0},
		{"an exposure", func() error {
			_, err := s.Expose(t.Context(), storetest.User(1), []experiment.ExposureRequest{{Experiment: "button"}})
			return err
		}, 1},
		{"an event", func() error {
			_, err := s.Record(t.Context(), []experiment.Event{storetest.PageView(1, storetest.User(1))})
			return err
		}, 1},
	} {
		made.Store(0)
		if err := tt.do(); err != nil || made.Load() != tt.want {
			t.Errorf("%s: %d round trips, %v; want %d", tt.name, made.Load(), err, tt.want)
		}
	}
	if n := storetest.Count(t, one, preparedSQL); n != prepared {
		t.Errorf("%d statements were prepared during a request", n-prepared)
	}
	const replannedSQL = `SELECT count(*) FROM pg_prepared_statements WHERE custom_plans > 0 AND 'uuid[]'::regtype = ANY (parameter_types)`
	if n := storetest.Count(t, one, replannedSQL); n > 0 {
		t.Errorf("%d statements were planned for one execution", n)
	}
}

// A node optimistically decides for an uncached unit as if it were new. It must not store that decision if the unit
// already has an assignment in the layer.
func TestTreatments_storesNoWrongGuess(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	first := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, first, "page")
	storetest.MustRun(t, first, storetest.EvenSplit("before", "page", 0, experiment.SlotCount))
	storetest.MustDecide(t, first, storetest.User(1), "before")
	narrow := storetest.EvenSplit("before", "page", 0, 1)
	if _, err := first.ReviseExperiment(t.Context(), narrow, 0); err != nil {
		t.Fatal(err)
	}
	storetest.MustRun(t, first, storetest.EvenSplit("after", "page", 1, experiment.SlotCount))
	second := storetest.Start(t, storetest.Options(pool))
	if got := storetest.MustDecide(t, second, storetest.User(2), "after"); got.Reason != experiment.ReasonAssigned {
		t.Fatalf("a new unit: %+v, want it assigned", got)
	}
	if got := storetest.MustDecide(t, second, storetest.User(1), "after"); got.Reason == experiment.ReasonAssigned {
		t.Errorf("a unit of another experiment of the layer: %+v", got)
	}
	if n := storetest.Count(t, pool, `SELECT count(*) FROM assignment`); n != 2 {
		t.Errorf("%d assignments, want one of each unit", n)
	}
}

// While a change locks the definitions, an enrolled but uncached unit is served, and a new unit waits to be enrolled.
func TestTreatments_strangersDuringAChange(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	first, second := storetest.Start(t, storetest.Options(pool)), storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, first, "page")
	storetest.MustRun(t, first, storetest.EvenSplit("button", "page", 0, experiment.SlotCount))
	want := storetest.MustDecide(t, first, storetest.User(1), "button")
	storetest.MustDecide(t, second, storetest.User(0), "button") // This loads the definitions.
	change, err := pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer change.Rollback(context.WithoutCancel(t.Context())) //nolint:errcheck // the transaction is already committed
	if _, err := change.Exec(t.Context(), `SELECT lock_definitions()`); err != nil {
		t.Fatal(err)
	}
	if got := storetest.MustDecide(t, second, storetest.User(1), "button"); got.Treatment != want.Treatment {
		t.Errorf("a known unit: %+v, want %+v", got, want)
	}
	answered := make(chan error, 1)
	go func() {
		_, err := second.Treatments(t.Context(), storetest.User(2), nil)
		answered <- err
	}()
	const waitsSQL = `SELECT count(*) FROM pg_locks WHERE NOT granted AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`
	for len(answered) == 0 && storetest.Count(t, pool, waitsSQL) == 0 {
		runtime.Gosched()
	}
	if n := storetest.Count(t, pool, `SELECT count(*) FROM unit`); n != 2 {
		t.Errorf("%d units while the definitions are locked, want the 2 from before", n)
	}
	if err := errors.Join(change.Commit(t.Context()), <-answered); err != nil {
		t.Error(err)
	}
}

// notInSegment is a rule that excludes the members of a segment.
type notInSegment string

func (segment notInSegment) Match(f experiment.Facts) (bool, error) {
	on, err := f.InSegment(string(segment))
	return !on, err
}

// A node also discards its optimistic decision for a unit that has no assignment of its own, but is a tester, on a
// segment's list, or an alias.
func TestTreatments_storesNoGuessAboutWhoIsKnown(t *testing.T) {
	t.Parallel()
	for name, know := range map[string]func(*testing.T, *pgstore.Store) error{
		"a tester": func(t *testing.T, s *pgstore.Store) error {
			t.Helper()
			return s.ForceTreatment(t.Context(), "button", storetest.User(1), "green")
		},
		"on a list": func(t *testing.T, s *pgstore.Store) error {
			t.Helper()
			_, err := s.ListUnits(t.Context(), "staff", []experiment.UnitKey{storetest.User(1).Key()})
			return err
		},
		"an alias": func(t *testing.T, s *pgstore.Store) error {
			t.Helper()
			return s.Alias(t.Context(), storetest.User(0), storetest.User(1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pool := storetest.NewDB(t)
			o := storetest.Options(pool)
			o.Compile = func(text string) (experiment.Rule, error) { return notInSegment(text), nil }
			s := storetest.Start(t, o)
			storetest.MustLayer(t, s, "page")
			if _, err := s.PutSegment(t.Context(), experiment.Segment{Key: "staff"}, 0); err != nil {
				t.Fatal(err)
			}
			d := storetest.EvenSplit("button", "page", 0, experiment.SlotCount)
			d.Eligible = "staff"
			storetest.MustRun(t, s, d)
			storetest.MustDecide(t, s, storetest.User(0), "button")
			if err := know(t, s); err != nil {
				t.Fatal(err)
			}
			storetest.MustDecide(t, s, storetest.User(1), "button")
			if n := storetest.Count(t, pool, `SELECT count(*) FROM assignment`); n != 1 {
				t.Errorf("%d assignments, want only the assignment of the other unit", n)
			}
		})
	}
}
