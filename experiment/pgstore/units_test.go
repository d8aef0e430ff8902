package pgstore_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
)

func TestExpose(t *testing.T) {
	t.Parallel()
	eachDB(t, func(t *testing.T, pool *pgxpool.Pool, o pgstore.Options) { //nolint:thelper // a test, not a helper
		var clock atomic.Int64 // nanoseconds since noon
		o.Now = func() time.Time { return storetest.Noon.Add(time.Duration(clock.Load())) }
		s := storetest.Start(t, o)
		storetest.MustLayer(t, s, "page")
		storetest.MustRun(t, s, storetest.EvenSplit("button", "page", 0, 10000))
		draft := storetest.EvenSplit("draft", "page", 0, 1)
		draft.Slots = nil
		if _, err := s.CreateExperiment(t.Context(), draft); err != nil {
			t.Fatal(err)
		}
		storetest.MustDecide(t, s, storetest.User(1), "button")
		storetest.MustDecide(t, s, storetest.User(3), "button")
		storetest.MustDecide(t, s, storetest.User(4), "button")
		clock.Store(int64(time.Hour))
		expose := func(u experiment.Unit, at time.Time) []experiment.ExposureResult {
			t.Helper()
			var requests []experiment.ExposureRequest
			for _, key := range []string{"nothing", "button", "draft", "button"} {
				requests = append(requests, experiment.ExposureRequest{Experiment: key, At: at})
			}
			got, err := s.Expose(t.Context(), u, requests)
			if err != nil {
				t.Fatal(err)
			}
			return got
		}
		const (
			unknown, none      = experiment.ExposureUnknownExperiment, experiment.ExposureNotAssigned
			confirmed, already = experiment.ExposureConfirmed, experiment.ExposureAlready
		)
		want := []experiment.ExposureResult{
			{Experiment: "nothing", Outcome: unknown},
			{Experiment: "button", Outcome: none},
			{Experiment: "draft", Outcome: none},
			{Experiment: "button", Outcome: none},
		}
		if diff := cmp.Diff(want, expose(storetest.User(2), storetest.Noon)); diff != "" {
			t.Errorf("exposures of a unit without assignment (-want +got):\n%s", diff)
		}
		seen := storetest.Noon.Add(time.Minute)
		want[1] = experiment.ExposureResult{Experiment: "button", Outcome: confirmed, At: seen}
		want[3] = experiment.ExposureResult{Experiment: "button", Outcome: already, At: seen}
		if diff := cmp.Diff(want, expose(storetest.User(1), seen)); diff != "" {
			t.Errorf("the first time (-want +got):\n%s", diff)
		}
		want[1].Outcome = already
		if diff := cmp.Diff(want, expose(storetest.User(1), seen.Add(time.Second))); diff != "" {
			t.Errorf("the second time (-want +got):\n%s", diff)
		}
		if earlier := seen.Add(-time.Second); !expose(storetest.User(1), earlier)[1].At.Equal(earlier) {
			t.Error("an earlier exposure has not replaced the stored time")
		}
		if got := expose(storetest.User(3), time.Unix(0, 0))[1]; !got.At.Equal(storetest.Noon) || got.Outcome != confirmed {
			t.Errorf("in 1970: %+v, want the time of the assignment", got)
		}
		if got := expose(storetest.User(4), storetest.Noon.AddDate(20, 0, 0))[1]; !got.At.Equal(storetest.Noon.Add(time.Hour)) || got.Outcome != confirmed {
			t.Errorf("in the future: %+v, want now", got)
		}
		if got := storetest.Count(t, pool, "SELECT count(*) FROM exposure"); got != 3 {
			t.Errorf("%d exposures are stored, want 3", got)
		}
	})
}

func TestRecord(t *testing.T) {
	t.Parallel()
	eachDB(t, func(t *testing.T, pool *pgxpool.Pool, o pgstore.Options) { //nolint:thelper // a test, not a helper
		s := storetest.Start(t, o)
		purchase := storetest.PageView(3, storetest.User(2))
		purchase.Type, purchase.ItemsTotal, purchase.Discounts, purchase.Currency = "purchase", new(int64(500)), new(int64(20)), "EUR"
		purchase.Value = new(0.5)
		purchase.Properties = storetest.Properties()
		record := func(events ...experiment.Event) (outcomes []experiment.EventOutcome) {
			t.Helper()
			results, err := s.Record(t.Context(), events)
			if err != nil {
				t.Fatal(err)
			}
			for i, r := range results {
				if r.ID != events[i].ID {
					t.Errorf("result %d is of event %v, want %v", i, r.ID, events[i].ID)
				}
				outcomes = append(outcomes, r.Outcome)
			}
			return outcomes
		}
		const accepted, duplicate = experiment.EventAccepted, experiment.EventDuplicate
		got := record(purchase, storetest.PageView(1, storetest.User(1)), storetest.PageView(1, storetest.User(9)), storetest.PageView(2, storetest.User(1)))
		if diff := cmp.Diff([]experiment.EventOutcome{accepted, accepted, duplicate, accepted}, got); diff != "" {
			t.Errorf("the first time (-want +got):\n%s", diff)
		}
		if diff := cmp.Diff([]experiment.EventOutcome{duplicate, accepted}, record(storetest.PageView(2, storetest.User(1)), storetest.PageView(7, storetest.User(1)))); diff != "" {
			t.Errorf("the second time (-want +got):\n%s", diff)
		}
		if got := record(); got != nil {
			t.Errorf("Record() without events = %v", got)
		}
		if n := storetest.Count(t, pool, "SELECT count(*) FROM event"); n != 4 {
			t.Errorf("%d events are stored, want 4", n)
		}
		h, err := s.UnitHistory(t.Context(), storetest.User(2))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(experiment.History{Unit: storetest.User(2), Assignments: []experiment.PastAssignment{}, Events: []experiment.Event{purchase}}, h); diff != "" {
			t.Errorf("UnitHistory() (-want +got):\n%s", diff)
		}
	})
}

func TestUnitHistory(t *testing.T) {
	t.Parallel()
	s := storetest.Start(t, storetest.Options(storetest.NewDB(t)))
	storetest.MustLayer(t, s, "page")
	e := storetest.MustRun(t, s, storetest.EvenSplit("button", "page", 0, 10000))
	told := storetest.MustDecide(t, s, storetest.User(1), "button")
	seen := time.Now().UTC().Truncate(time.Microsecond)
	if _, err := s.Expose(t.Context(), storetest.User(1), []experiment.ExposureRequest{{Experiment: "button", At: seen}}); err != nil {
		t.Fatal(err)
	}
	again, err := s.Expose(t.Context(), storetest.User(1), []experiment.ExposureRequest{{Experiment: "button", At: seen}})
	if err != nil || again[0].Outcome != experiment.ExposureAlready {
		t.Errorf("the same confirmation again: %+v, %v, want already", again, err)
	}
	events := make([]experiment.Event, 1001)
	for i := range events {
		events[i] = storetest.PageView(i, storetest.User(1))
	}
	if _, err := s.Record(t.Context(), events); err != nil {
		t.Fatal(err)
	}
	storetest.MustMove(t, s, "button", experiment.StateStopped)

	got, err := s.UnitHistory(t.Context(), storetest.User(1))
	if err != nil {
		t.Fatal(err)
	}
	if len(got.Assignments) != 1 {
		t.Fatalf("Assignments = %+v, want one", got.Assignments)
	}
	want := experiment.PastAssignment{
		Unit:       storetest.User(1),
		Experiment: "button", Treatment: told.Treatment, Run: 1, Version: e.Version,
		AssignedAt: got.Assignments[0].AssignedAt, ExposedAt: &seen,
	}
	if diff := cmp.Diff(want, got.Assignments[0]); diff != "" {
		t.Errorf("Assignments[0] (-want +got):\n%s", diff)
	}
	if since := time.Since(want.AssignedAt); since < 0 || since > time.Minute {
		t.Errorf("AssignedAt is %s ago", since)
	}
	if len(got.Events) != 1000 || !got.MoreEvents || !cmp.Equal(got.Events[0], events[1000]) {
		t.Errorf("%d events, more %t, newest %+v; want 1000, true, %+v", len(got.Events), got.MoreEvents, got.Events[0], events[1000])
	}
}

// Requests of a browser and of a server can share a commit. If their events have the same ID, the server's event wins.
func TestRecord_mostTrustedSenderInOneCommit(t *testing.T) {
	t.Parallel()
	s := storetest.Start(t, storetest.Options(storetest.NewDB(t)))
	page, server := storetest.PageView(1, storetest.User(1)), storetest.PageView(1, storetest.User(2))
	page.Sender = experiment.SenderSignedPage
	got, err := s.Record(t.Context(), []experiment.Event{page, server})
	if err != nil || got[0].Outcome != experiment.EventDuplicate || got[1].Outcome != experiment.EventAccepted {
		t.Errorf("Record() = %+v, %v, want the server's accepted", got, err)
	}
	if h, err := s.UnitHistory(t.Context(), storetest.User(2)); err != nil || len(h.Events) != 1 {
		t.Errorf("UnitHistory() = %+v, %v, want the server's event", h, err)
	}
}
