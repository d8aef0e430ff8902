package pgstore

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/migrations"
)

type onePool struct{ *pgxpool.Pool }

func (p onePool) Do(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	return p.AcquireFunc(ctx, func(c *pgxpool.Conn) error { return fn(ctx, c.Conn()) })
}

func (p onePool) Read(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	return p.Do(ctx, fn)
}

// newIdleStore returns a store that is not running, so the test calls the flush functions directly.
func newIdleStore(t *testing.T) (*Store, *pgxpool.Pool) {
	t.Helper()
	pool := pgtest.NewMigrated(t, migrations.Apply)
	s, err := New(Options{
		DB:         onePool{pool},
		ListenConn: func(context.Context) (*pgx.Conn, error) { return nil, context.Canceled },
		Now:        time.Now,
		Logger:     slog.New(slog.DiscardHandler),
		Registry:   prometheus.NewRegistry(),
	})
	if err != nil {
		t.Fatal(err)
	}
	return s, pool
}

func newEmptySnapshot(t *testing.T, version int64) *experiment.Snapshot {
	t.Helper()
	return testkit.Must(experiment.Definitions{Version: version}.Snapshot())(t)
}

// A request that was decided under a definitions version other than the current one stores nothing, whether it is alone
// or shares a batch with a current request. Other tests reach this case only through races.
func TestEnroll_rejectsStaleDefinitions(t *testing.T) {
	t.Parallel()
	s, pool := newIdleStore(t)
	ctx := t.Context()
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	request := func(id string, version int64) enrollRequest {
		u := experiment.Unit{Type: "user", ID: id}
		return enrollRequest{unit: u, key: u.Key(), snap: newEmptySnapshot(t, version), newAssignments: []experiment.Assignment{{RunID: 7, Treatment: 1, Version: 1, At: at}}}
	}
	rows := func() (n int) {
		t.Helper()
		if err := pool.QueryRow(ctx, "SELECT (SELECT count(*) FROM assignment) + (SELECT count(*) FROM unit)").Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	for _, version := range []int64{0, 2} { // The current version is 1.
		got, err := s.flushEnrollments(ctx, []enrollRequest{request("a", version)})
		if err != nil || !got[0].stale || rows() != 0 {
			t.Errorf("flushEnrollments() under version %d = %+v, %v with %d rows; want stale and no row", version, got, err, rows())
		}
	}
	got, err := s.flushEnrollments(ctx, []enrollRequest{request("a", 0), request("b", 1)})
	if err != nil || !got[0].stale || got[1].stale || rows() != 2 {
		t.Errorf("flushEnrollments() of both = %+v, %v with %d rows; want only the current one stored", got, err, rows())
	}
}

func TestEnroll_returnsStoredRows(t *testing.T) {
	t.Parallel()
	s, _ := newIdleStore(t)
	u, snap := experiment.Unit{Type: "user", ID: "a"}, newEmptySnapshot(t, 1)
	first := experiment.Assignment{RunID: 7, Treatment: 1, Version: 3, At: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}
	second := experiment.Assignment{RunID: 7, Treatment: 2, Version: 4, At: first.At.Add(time.Hour)}
	fresh := experiment.Assignment{RunID: 8, Treatment: 0, Version: 4, At: second.At}
	if _, err := s.flushEnrollments(t.Context(), []enrollRequest{{unit: u, key: u.Key(), snap: snap, newAssignments: []experiment.Assignment{first}}}); err != nil {
		t.Fatal(err)
	}
	got, err := s.flushEnrollments(t.Context(), []enrollRequest{
		{unit: u, key: u.Key(), snap: snap, newAssignments: []experiment.Assignment{second}},
		{unit: u, key: u.Key(), snap: snap, newAssignments: []experiment.Assignment{fresh, second}},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []enrollResult{{rows: []experiment.Assignment{first}}, {rows: []experiment.Assignment{fresh, first}}}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(enrollResult{})); diff != "" {
		t.Errorf("flushEnrollments() (-want +got):\n%s", diff)
	}
	found, err := s.flushLookups(t.Context(), []experiment.UnitKey{{1}, u.Key()})
	if err != nil {
		t.Fatal(err)
	}
	if len(found) != 2 || len(found[0].known.Assignments) != 0 || len(found[1].known.Assignments) != 2 || found[0].version != 1 {
		t.Errorf("flushLookups() = %+v, want nothing for the first unit and two rows for the second", found)
	}
}
