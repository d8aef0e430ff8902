package results_test

import (
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/migrations"
	"github.com/xpd-platform/xpd/report/internal/refresh"
	"github.com/xpd-platform/xpd/report/internal/results"
)

// counter is a job whose result is the number of its computations.
type counter struct {
	calls        atomic.Int64
	refreshAfter time.Duration
	release      chan struct{} // Computations wait until the channel is closed.
}

func (c *counter) job(basis string) results.Job {
	return results.Job{Request: json.RawMessage(`{"kind":"count"}`), Basis: basis, Compute: func(ctx context.Context, t *results.Tracker) (results.Outcome, error) {
		n := c.calls.Add(1)
		t.Set("counting", 0.5)
		select {
		case <-c.release:
		case <-ctx.Done():
		}
		return results.Outcome{Value: n, RefreshAfter: c.refreshAfter}, ctx.Err()
	}}
}

// startNode returns a running Store, and a function that stops it.
func startNode(t *testing.T, db pgtest.DB) (*results.Store, func()) {
	t.Helper()
	s := results.New(db, db)
	stop := s.Start()
	t.Cleanup(stop)
	return s, stop
}

func expectValue(t *testing.T, s *results.Store, job results.Job, recompute bool, want int64) {
	t.Helper()
	if got, _, err := results.Get[int64](t.Context(), s, job, results.Wait{Timeout: time.Minute, Recompute: recompute}); got != want || err != nil {
		t.Fatalf("Get() = %d, %v, want %d", got, err, want)
	}
}

// abandonRequest repeats a short request until the request ends with the progress of the computation.
func abandonRequest(t *testing.T, s *results.Store, job results.Job) {
	t.Helper()
	await(t, func(ctx context.Context) (bool, error) {
		_, _, err := results.Get[int64](ctx, s, job, results.Wait{Timeout: 200 * time.Millisecond})
		computing, ok := errors.AsType[*results.ComputingError](err)
		return ok && computing.Progress.Text() == "counting (50 %)", nil
	})
}

func await(t *testing.T, isDone func(context.Context) (bool, error)) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := poll.Until(ctx, 20*time.Millisecond, isDone); err != nil {
		t.Fatal(err)
	}
}

func TestStore_sharesALongComputation(t *testing.T) {
	t.Parallel()
	for name, losesNode := range map[string]bool{"the node finishes": false, "the node is lost": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, c := pgtest.DB{Pool: pgtest.NewMigrated(t, migrations.Apply)}, &counter{refreshAfter: time.Hour, release: make(chan struct{})}
			first, stopFirst := startNode(t, db)
			second, _ := startNode(t, db)
			abandonRequest(t, first, c.job("v1"))
			await(t, func(ctx context.Context) (bool, error) {
				state, err := second.State(ctx, c.job("v1"))
				return state.Progress != nil, err
			})
			abandonRequest(t, second, c.job("v1"))
			want := int64(1)
			if losesNode {
				stopFirst()
				want++
			}
			close(c.release)
			expectValue(t, second, c.job("v1"), false, want)
		})
	}
}

func TestStore_replacesAStoredResult(t *testing.T) {
	t.Parallel()
	db, c := pgtest.DB{Pool: pgtest.NewMigrated(t, migrations.Apply)}, &counter{refreshAfter: time.Hour, release: make(chan struct{})}
	close(c.release)
	s, _ := startNode(t, db)
	refresh := func(sql string, describeErr error) {
		t.Helper()
		_, err := db.Pool.Exec(t.Context(), `UPDATE report_result SET `+sql)
		err = errors.Join(err, s.Refresh(t.Context(), func(context.Context, json.RawMessage) (results.Job, error) { return c.job("v2"), describeErr }))
		if err != nil {
			t.Fatal(err)
		}
	}
	expectValue(t, s, c.job("v1"), false, 1)
	expectValue(t, s, c.job("v1"), false, 1)
	expectValue(t, s, c.job("v1"), true, 2)
	expectValue(t, s, c.job("v1"), false, 2)
	expectValue(t, s, c.job("v2"), false, 3)
	refresh(`computed_at = now() - interval '59 minutes'`, nil)
	expectValue(t, s, c.job("v2"), false, 3)
	refresh(`computed_at = now() - interval '61 minutes', viewed_at = DEFAULT, requested_at = now() - interval '1 day'`, nil) // No client has requested the result recently.
	expectValue(t, s, c.job("v2"), false, 3)
	refresh(`computed_at = now() - interval '61 minutes'`, nil)
	expectValue(t, s, c.job("v2"), false, 4)
	refresh(`computed_at = now() - interval '61 minutes'`, experiment.ErrNotFound)
	expectValue(t, s, c.job("v2"), false, 5)
}

// A small result must include the caller's own writes, which a computation that started earlier may lack.
func TestStore_repeatsASmallComputation(t *testing.T) {
	t.Parallel()
	c := &counter{release: make(chan struct{})}
	s, _ := startNode(t, pgtest.DB{Pool: pgtest.NewMigrated(t, migrations.Apply)})
	abandonRequest(t, s, c.job("v1"))
	time.AfterFunc(100*time.Millisecond, func() { close(c.release) }) // The next request normally arrives first. Either order is valid.
	expectValue(t, s, c.job("v1"), false, 2)
	expectValue(t, s, c.job("v1"), false, 3)
}

// Guardrails and alerts repeat their requests for small results, which are not stored.
func TestStore_repeatsNoComputationForAMonitorWithoutNewData(t *testing.T) {
	t.Parallel()
	db, calls := pgtest.DB{Pool: pgtest.NewMigrated(t, migrations.Apply)}, 0
	s, _ := startNode(t, db)
	job := results.Job{Request: json.RawMessage(`{}`), Compute: func(ctx context.Context, _ *results.Tracker) (results.Outcome, error) {
		calls++
		out := results.Outcome{Value: calls, Facts: refresh.Facts{ValidFor: time.Hour}}
		err := db.Pool.QueryRow(ctx, `SELECT count_changes()`).Scan(&out.Facts.Changes)
		return out, err
	}}
	expect := func(isMonitor bool, want int) {
		t.Helper()
		if got, _, err := results.Get[int](t.Context(), s, job, results.Wait{Timeout: time.Minute, IsMonitor: isMonitor}); got != want || err != nil {
			t.Errorf("Get() = %d, %v, want %d", got, err, want)
		}
	}
	expect(true, 1)
	expect(true, 1)
	expect(false, 2)
	testkit.Must(db.Pool.Exec(t.Context(), `INSERT INTO assignment VALUES (gen_random_uuid(), now(), 1, 1, 0)`))(t)
	expect(true, 3)
}
