package pgstore_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
	"github.com/xpd-platform/xpd/internal/poll"
)

func TestForgetUnit(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	s, other := storetest.Start(t, storetest.Options(pool)), storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, s, "page")
	storetest.MustRun(t, s, storetest.EvenSplit("button", "page", 0, 10000))
	storetest.MustDecide(t, s, storetest.User(2), "button")
	storetest.MustDecide(t, other, storetest.User(1), "button") // Both stores cache unit 1.
	storetest.MustDecide(t, s, storetest.User(1), "button")
	if _, err := s.Expose(t.Context(), storetest.User(1), []experiment.ExposureRequest{{Experiment: "button", At: storetest.Noon}}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Record(t.Context(), []experiment.Event{storetest.PageView(1, storetest.User(1)), storetest.PageView(2, storetest.User(1))}); err != nil {
		t.Fatal(err)
	}
	got, err := s.ForgetUnit(t.Context(), storetest.User(1))
	if want := (experiment.Forgotten{Assignments: 1, Exposures: 1, Events: 2}); err != nil || got != want {
		t.Errorf("ForgetUnit() = %+v, %v, want %+v", got, err, want)
	}
	if n := storetest.Count(t, pool, "SELECT count(*) FROM unit WHERE id = 'u1'"); n != 0 {
		t.Error("the unit's ID is still stored")
	}
	// The anonymized rows remain and still join, so reports do not change.
	if n := storetest.Count(t, pool, `SELECT count(*) FROM assignment JOIN exposure USING (unit_key, run_id) JOIN event USING (unit_key)`); n != 2 {
		t.Errorf("%d events belong to an exposed unit, want 2", n)
	}
	h, err := s.UnitHistory(t.Context(), storetest.User(1))
	if err != nil || len(h.Assignments)+len(h.Events) != 0 {
		t.Errorf("the history of a deleted unit is %+v, %v", h, err)
	}
	if again, err := s.ForgetUnit(t.Context(), storetest.User(1)); err != nil || again != (experiment.Forgotten{}) {
		t.Errorf("a second time: %+v, %v, want nothing", again, err)
	}
	// A returning unit is enrolled again, also by a store that had cached it, once that store is notified.
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	assignments := 0
	for ; assignments < 3 && ctx.Err() == nil; <-poll.Tick(10 * time.Millisecond) {
		if d := storetest.MustDecide(t, other, storetest.User(1), "button"); d.Reason != experiment.ReasonAssigned {
			t.Errorf("the returning unit gets %+v", d)
		}
		assignments = storetest.Count(t, pool, "SELECT count(*) FROM assignment")
	}
	if assignments != 3 {
		t.Errorf("%d assignments, want 3: another unit's, the erased unit's and the new enrollment", assignments)
	}
}

func TestExport(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	s := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, s, "page")
	storetest.MustRun(t, s, storetest.EvenSplit("button", "page", 0, 10000))
	storetest.MustLayer(t, s, "other")
	storetest.MustRun(t, s, storetest.EvenSplit("cart", "other", 0, 10000))
	told := storetest.MustDecide(t, s, storetest.User(1), "button")
	storetest.MustDecide(t, s, storetest.User(2), "button")
	seen := time.Now().Truncate(time.Microsecond)
	if _, err := s.Expose(t.Context(), storetest.User(1), []experiment.ExposureRequest{{Experiment: "button", At: seen}}); err != nil {
		t.Fatal(err)
	}
	found := map[string]experiment.AssignmentRow{}
	err := s.ExportAssignments(t.Context(), "button", func(page []experiment.AssignmentRow) error {
		for _, a := range page {
			found[a.Unit.ID] = a
		}
		return nil
	})
	if err != nil || len(found) != 2 {
		t.Fatalf("%d assignments of button, %v, want 2: %+v", len(found), err, found)
	}
	want := experiment.AssignmentRow{
		Unit: storetest.User(1), Experiment: "button", Run: 1, Treatment: told.Treatment, Version: told.Version,
		AssignedAt: found["u1"].AssignedAt, ExposedAt: &seen,
	}
	if diff := cmp.Diff(want, found["u1"], cmp.Comparer(time.Time.Equal)); diff != "" {
		t.Errorf("the assignment of u1 (-want +got):\n%s", diff)
	}
	if err := s.ExportAssignments(t.Context(), "nothing", nil); !errors.Is(err, experiment.ErrNotFound) {
		t.Errorf("export of an unknown experiment: %v, want ErrNotFound", err)
	}

	sent := storetest.PageView(1, storetest.User(1))
	sent.Properties, sent.Sender, sent.CreatedAt = storetest.Properties(), experiment.SenderSignedPage, storetest.Noon
	if _, err := s.Record(t.Context(), []experiment.Event{sent}); err != nil {
		t.Fatal(err)
	}
	err = s.ExportEvents(t.Context(), experiment.EventFilter{}, func(page []experiment.EventRow) error {
		if diff := cmp.Diff([]experiment.EventRow{{Event: sent, ReceivedAt: page[0].ReceivedAt}}, page, cmp.Comparer(time.Time.Equal)); diff != "" {
			t.Errorf("the event (-want +got):\n%s", diff)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	const many = 20_000 // Together with the existing event, these fill three pages.
	_, err = pool.Exec(t.Context(), `INSERT INTO event (id, unit_key, occurred_at, received_at, type)
		SELECT gen_random_uuid(), gen_random_uuid(), $1::timestamptz + n * interval '1 second', $1, CASE n WHEN 7 THEN 'click' ELSE 'view' END
		FROM generate_series(0, $2 - 1) n`, storetest.Noon, many)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		filter experiment.EventFilter
		want   int
	}{
		{experiment.EventFilter{}, many + 1},
		{experiment.EventFilter{Type: "click"}, 1},
		{experiment.EventFilter{From: storetest.Noon.Add(time.Minute), To: storetest.Noon.Add(2 * time.Minute)}, 60},
	} {
		ids := map[experiment.EventID]bool{}
		err := s.ExportEvents(t.Context(), tt.filter, func(page []experiment.EventRow) error {
			for _, e := range page {
				if ids[e.ID] {
					return fmt.Errorf("%v is exported twice", e.ID)
				}
				ids[e.ID] = true
			}
			return nil
		})
		if err != nil || len(ids) != tt.want {
			t.Errorf("%+v: %d events, %v, want %d", tt.filter, len(ids), err, tt.want)
		}
	}
}
