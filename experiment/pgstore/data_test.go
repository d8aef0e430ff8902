package pgstore_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
)

func TestForgetUnit(t *testing.T) {
	t.Parallel()
	pool := newDB(t)
	s, other := start(t, options(pool)), start(t, options(pool))
	mustLayer(t, s, "page")
	mustRun(t, s, half("button", "page", 0, 10000))
	mustTreat(t, s, user(2), "button")
	mustTreat(t, other, user(1), "button") // both remember it
	mustTreat(t, s, user(1), "button")
	if _, err := s.Expose(t.Context(), user(1), []experiment.ExposureRequest{{Experiment: "button", At: noon}}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Record(t.Context(), []experiment.Event{view(1, user(1)), view(2, user(1))}); err != nil {
		t.Fatal(err)
	}
	got, err := s.ForgetUnit(t.Context(), user(1))
	if want := (experiment.Forgotten{Assignments: 1, Exposures: 1, Events: 2}); err != nil || got != want {
		t.Errorf("ForgetUnit() = %+v, %v, want %+v", got, err, want)
	}
	if n := count(t, pool, "SELECT count(*) FROM unit WHERE id = 'u1'"); n != 0 {
		t.Error("the id is still there")
	}
	// What a report counts stays, and belongs together.
	if n := count(t, pool, `SELECT count(*) FROM assignment JOIN exposure USING (unit_key, run_id) JOIN event USING (unit_key)`); n != 2 {
		t.Errorf("%d events belong to an exposed unit, want 2", n)
	}
	h, err := s.UnitHistory(t.Context(), user(1))
	if err != nil || len(h.Assignments)+len(h.Events) != 0 {
		t.Errorf("the history of a deleted unit is %+v, %v", h, err)
	}
	if again, err := s.ForgetUnit(t.Context(), user(1)); err != nil || again != (experiment.Forgotten{}) {
		t.Errorf("a second time: %+v, %v, want nothing", again, err)
	}
	// Who comes back is enrolled anew, also where the old answer was remembered.
	if d := mustTreat(t, other, user(1), "button"); d.Reason != experiment.ReasonAssigned {
		t.Errorf("who comes back gets %+v", d)
	}
	if n := count(t, pool, "SELECT count(*) FROM assignment"); n != 3 {
		t.Errorf("%d assignments, want 3: another unit's, the forgotten one's and the new one's", n)
	}
}

func TestExport(t *testing.T) {
	t.Parallel()
	pool := newDB(t)
	s := start(t, options(pool))
	mustLayer(t, s, "page")
	mustRun(t, s, half("button", "page", 0, 10000))
	mustLayer(t, s, "other")
	mustRun(t, s, half("cart", "other", 0, 10000))
	told := mustTreat(t, s, user(1), "button")
	mustTreat(t, s, user(2), "button")
	seen := time.Now().Truncate(time.Microsecond)
	if _, err := s.Expose(t.Context(), user(1), []experiment.ExposureRequest{{Experiment: "button", At: seen}}); err != nil {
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
		Unit: user(1), Experiment: "button", Run: 1, Treatment: told.Treatment, Version: told.Version,
		AssignedAt: found["u1"].AssignedAt, ExposedAt: &seen,
	}
	if diff := cmp.Diff(want, found["u1"], cmp.Comparer(time.Time.Equal)); diff != "" {
		t.Errorf("the first (-want +got):\n%s", diff)
	}
	if err := s.ExportAssignments(t.Context(), "nothing", nil); !errors.Is(err, experiment.ErrNotFound) {
		t.Errorf("of an unknown experiment: %v, want ErrNotFound", err)
	}

	sent := view(1, user(1))
	sent.Properties, sent.Sender = details(), experiment.SenderSignedPage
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

	const many = 20_000 // with the one that is there, three pages
	_, err = pool.Exec(t.Context(), `INSERT INTO event (id, unit_key, occurred_at, received_at, type)
		SELECT gen_random_uuid(), gen_random_uuid(), $1::timestamptz + n * interval '1 second', $1, CASE n WHEN 7 THEN 'click' ELSE 'view' END
		FROM generate_series(0, $2 - 1) n`, noon, many)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		filter experiment.EventFilter
		want   int
	}{
		{experiment.EventFilter{}, many + 1},
		{experiment.EventFilter{Type: "click"}, 1},
		{experiment.EventFilter{From: noon.Add(time.Minute), To: noon.Add(2 * time.Minute)}, 60},
	} {
		ids := map[experiment.EventID]bool{}
		err := s.ExportEvents(t.Context(), tt.filter, func(page []experiment.EventRow) error {
			for _, e := range page {
				if ids[e.ID] {
					return fmt.Errorf("%v comes twice", e.ID)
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
