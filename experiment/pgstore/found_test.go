package pgstore_test

import (
	"context"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/migrations"
)

// newPair returns a cluster with a primary and a synchronous standby, and a pool for the primary.
func newPair(t *testing.T) (*pgtest.Cluster, *pgxpool.Pool) {
	t.Helper()
	cluster := pgtest.NewCluster(t, 2)
	cluster.SetSync(0, "ANY 1 (n2)")
	pool, err := pgxpool.New(t.Context(), cluster.DSN(0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	if err := pgtest.UseCurrentSchema(t.Context(), pool.Config().ConnConfig, migrations.Apply); err != nil {
		t.Fatal(err)
	}
	return cluster, pool
}

// If a node's wait for synchronous replication is interrupted, its rows are visible although no standby has them.
// Another node that finds those rows must not respond until a standby has them (F33).
func TestStore_waitsForStandbysOnExistingRows(t *testing.T) {
	t.Parallel()
	cancelled := "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
	terminated := "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
	treat := func(t *testing.T, s *pgstore.Store) (any, error) {
		t.Helper()
		return s.Treatments(t.Context(), storetest.User(1), []string{"button"})
	}
	tests := []struct {
		name    string
		end     string
		before  func(t *testing.T, first, second *pgstore.Store) // If set, this runs while the standby is still up.
		request func(t *testing.T, s *pgstore.Store) (any, error)
		want    any // The second store's result. If nil, it must equal the first store's result.
	}{
		{name: "an assignment whose commit was cancelled", end: cancelled, request: treat},
		{name: "an assignment whose session was ended", end: terminated, request: treat},
		{
			name: "an assignment that the second store was about to make", end: cancelled, request: treat,
			before: func(t *testing.T, _, second *pgstore.Store) {
				t.Helper()
				storetest.MustDecide(t, second, storetest.User(1), "nothing") // The store caches that the unit has no rows.
			},
		},
		{
			name: "an exposure", end: cancelled,
			before: func(t *testing.T, first, _ *pgstore.Store) {
				t.Helper()
				storetest.MustDecide(t, first, storetest.User(1), "button")
			},
			request: func(t *testing.T, s *pgstore.Store) (any, error) {
				t.Helper()
				got, err := s.Expose(t.Context(), storetest.User(1), []experiment.ExposureRequest{{Experiment: "button", At: time.Now()}})
				for i := range got {
					got[i].At = time.Time{}
				}
				return got, err
			},
			want: []experiment.ExposureResult{{Experiment: "button", Outcome: experiment.ExposureAlready}},
		},
		{
			name: "an event", end: cancelled,
			request: func(t *testing.T, s *pgstore.Store) (any, error) {
				t.Helper()
				return s.Record(t.Context(), []experiment.Event{storetest.PageView(1, storetest.User(1))})
			},
			want: []experiment.EventResult{{ID: storetest.PageView(1, storetest.User(1)).ID, Outcome: experiment.EventDuplicate}},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			cluster, pool := newPair(t)
			first, second := storetest.Start(t, storetest.Options(pool)), storetest.Start(t, storetest.Options(pool))
			storetest.MustLayer(t, first, "page")
			storetest.MustRun(t, first, storetest.EvenSplit("button", "page", 0, experiment.SlotCount))
			storetest.MustDecide(t, second, storetest.User(0), "button") // This loads the definitions.
			if tt.before != nil {
				tt.before(t, first, second)
			}
			cluster.Stop(1)

			type answer struct {
				value any
				err   error
			}
			request := func(s *pgstore.Store) <-chan answer {
				got := make(chan answer, 1)
				go func() {
					value, err := tt.request(t, s)
					got <- answer{value, err}
				}()
				return got
			}
			const waiting = "SELECT count(*) = 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
			mine := request(first)
			cluster.WaitUntil(0, waiting)
			cluster.Exec(0, tt.end)
			left := <-mine // Unlike the production pools, pgtest.DB trusts an interrupted commit.
			others := request(second)
			cluster.WaitUntil(0, waiting)
			select {
			case got := <-others:
				t.Fatalf("the store returned %+v, %v without a standby", got.value, got.err)
			default:
			}
			cluster.Start(1)
			got, want := <-others, tt.want
			if want == nil && left.err == nil {
				want = left.value
			}
			if got.err != nil {
				t.Fatal(got.err)
			}
			if diff := cmp.Diff(want, got.value); want != nil && diff != "" {
				t.Errorf("with a standby again (-want +got):\n%s", diff)
			}
		})
	}
}

// A lookup that finds no rows, which is the common case, needs no commit and no standby.
func TestTreatments_commitsOnlyIfRowsExist(t *testing.T) {
	t.Parallel()
	cluster, pool := newPair(t)
	first, second := storetest.Start(t, storetest.Options(pool)), storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, first, "page")
	storetest.MustRun(t, first, storetest.EvenSplit("button", "page", 0, experiment.SlotCount/2))
	storetest.MustDecide(t, second, storetest.User(0), "button") // This loads the definitions.
	out := 1
	for storetest.MustDecide(t, first, storetest.User(out), "button").Reason != experiment.ReasonTraffic {
		out++
	}
	cluster.Stop(1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	got, err := second.Treatments(ctx, storetest.User(out), []string{"button"})
	if err != nil || got[0].Reason != experiment.ReasonTraffic {
		t.Errorf("Treatments() = %+v, %v without a standby, want the reason traffic", got, err)
	}
}
