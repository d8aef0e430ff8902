package drain

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// In these cases, one order reaches xpd by several paths.
func TestOrders_fromSeveralPathsAtTheStop(t *testing.T) {
	t.Parallel()
	placed := time.Now().Add(-time.Hour).Truncate(time.Second).Add(123 * time.Millisecond)
	purchase := func(buyer string, total int64, changedAt time.Time) experiment.Event {
		return experiment.Event{
			ID: newRowID(), Unit: user(buyer), Type: "purchase", Order: "1", OccurredAt: placed, ItemsTotal: &total, Currency: "EUR", ChangedAt: changedAt,
		}
	}
	refund := func(buyer string) experiment.Event { return purchase(buyer, -300, time.Time{}) }
	sendOrder := func(s *shop) { s.record(uuid.New(), purchase("1", 1000, time.Time{})) }
	for name, c := range map[string]struct {
		before, after func(*shop)
		want          string
	}{
		"a file changes an order from the API": {sendOrder, func(s *shop) { s.loadFile(purchase("1", 600, time.Now())) }, "map[1:[1 1000]]"},
		"a correction drops the fraction of the second": {sendOrder, func(s *shop) {
			e := purchase("1", 600, time.Time{})
			e.OccurredAt = placed.Truncate(time.Second)
			s.loadFile(e)
		}, "map[1:[1 1000]]"},
		"a file replaces a wrong file": {
			func(s *shop) { s.loadFile(purchase("1", 1000, placed.Add(time.Minute))) },
			func(s *shop) { s.loadFile(purchase("1", 600, ordertable.RestatedAt())) }, "map[1:[1 600]]",
		},
		"a file replaces a buyer that a file has corrected after the stop": {
			func(s *shop) { s.loadFile(purchase("1", 1000, time.Time{})) },
			func(s *shop) {
				s.loadFile(purchase("2", 1000, time.Time{}))
				s.loadFile(purchase("2", 1000, ordertable.RestatedAt()))
			}, "map[2:[1 1000]]",
		},
		"the version of an earlier buyer arrives last": {func(*shop) {}, func(s *shop) {
			s.loadFile(purchase("2", 600, time.Now()))
			s.loadFile(purchase("1", 1000, placed))
		}, "map[1:[1 1000]]"},
		"an old export follows the changes of a table": {func(s *shop) {
			s.loadFile(purchase("1", 1000, placed), purchase("1", 600, placed.Add(time.Minute)), purchase("2", 600, placed.Add(2*time.Minute)))
			s.loadFile(purchase("1", 1000, time.Time{}))
			s.loadFile(purchase("2", 1000, time.Time{}))
		}, func(*shop) {}, "map[2:[1 600]]"},
		"a purchase arrives after a file's first version, which has changed": {func(s *shop) {
			s.loadFile(purchase("1", 600, placed.Add(time.Minute)))
			sendOrder(s)
		}, func(*shop) {}, "map[1:[1 600]]"},
		"a purchase arrives after a feed's first version, which has changed": {func(s *shop) {
			s.createFeed()
			s.change("INSERT INTO orders (total, created_at) VALUES (6, '" + placed.Format(time.RFC3339Nano) + "')")
			s.runFeed(client.FeedRange{})
			sendOrder(s)
		}, func(*shop) {}, "map[1:[1 600]]"},
		"a feed's source lags": {func(s *shop) {
			s.createFeed()
			s.change("INSERT INTO orders (created_at, updated_at) VALUES (now() - interval '1 hour', now() - interval '1 hour')")
			s.runFeed(client.FeedRange{})
		}, func(s *shop) {
			s.change("UPDATE orders SET total = 6, updated_at = now() - interval '30 min'")
			s.runFeed(client.FeedRange{})
		}, "map[1:[1 600]]"},
		"a guest's order gets a buyer": {
			func(s *shop) { s.createTrigger(); s.change("INSERT INTO orders (user_id) VALUES (NULL)") },
			func(s *shop) { s.change("UPDATE orders SET user_id = 1"); s.drain() }, "map[]",
		},
		"a refund names the next buyer before the order moves": {func(s *shop) {
			s.loadFile(purchase("1", 1000, placed))
			s.record(uuid.New(), refund("2"))
		}, func(s *shop) { s.loadFile(purchase("2", 1000, time.Now())) }, "map[1:[1 700]]"},
		"an order with an outdated purchase moves": {func(s *shop) {
			s.loadFile(purchase("1", 1000, placed), purchase("1", 600, placed.Add(time.Minute)))
			sendOrder(s)
		}, func(s *shop) { s.loadFile(purchase("2", 600, time.Now())) }, "map[1:[1 600]]"},
		"an order moves after a late refund with the time of placing": {func(s *shop) { s.loadFile(purchase("1", 1000, placed)) }, func(s *shop) {
			s.record(uuid.New(), refund("1"))
			s.loadFile(purchase("2", 1000, time.Now()))
		}, "map[1:[1 1000]]"},
		"a cancellation with a derived ID overtakes the move": {func(s *shop) {
			s.loadFile(purchase("1", 1000, placed))
			cancellation, movedAt := purchase("1", 0, time.Time{}), placed.Add(time.Minute)
			cancellation.OccurredAt, cancellation.CreatedAt = movedAt.Add(time.Millisecond), movedAt.Add(time.Millisecond)
			s.record(uuid.NewSHA1(uuid.Nil, nil), cancellation)
			s.loadFile(purchase("2", 1000, movedAt))
		}, func(*shop) {}, "map[2:[1 1000]]"},
		"a cancellation that release 0.5 has stored with a derived ID overtakes the move": {func(s *shop) {
			s.loadFile(purchase("1", 1000, placed))
			cancellation, movedAt := purchase("1", 0, time.Time{}), placed.Add(time.Minute)
			cancellation.OccurredAt, cancellation.CreatedAt = movedAt.Add(time.Millisecond), movedAt.Add(time.Millisecond)
			s.recordAsRelease5(cancellation)
			s.loadFile(purchase("2", 1000, movedAt))
		}, func(*shop) {}, "map[2:[1 1000]]"},
		"a cancellation that release 0.5 has stored with a derived ID follows its order from a merged ID": {func(s *shop) {
			s.signInGuest()
			s.loadFile(purchase("1", 1000, placed))
			cancellation := purchase("guest", 0, time.Time{})
			cancellation.OccurredAt = placed.Add(time.Minute)
			s.recordAsRelease5(cancellation)
			s.loadFile(purchase("2", 1000, placed.Add(10*time.Minute)))
		}, func(*shop) {}, "map[2:[1 1000]]"},
		"a refund with a derived ID follows its order": {func(s *shop) {
			s.loadFile(purchase("1", 1000, placed))
			s.record(uuid.NewSHA1(uuid.Nil, nil), refund("1"))
			s.loadFile(purchase("2", 1000, placed.Add(time.Minute)))
		}, func(*shop) {}, "map[2:[1 700]]"},
		"a purchase and a refund under a merged ID follow their order": {func(s *shop) {
			s.signInGuest()
			s.record(uuid.New(), purchase("guest", 1000, time.Time{}))
			s.record(uuid.New(), refund("guest"))
			s.loadFile(purchase("1", 1000, placed), purchase("2", 1000, placed.Add(time.Minute)))
		}, func(*shop) {}, "map[2:[1 700]]"},
		"a purchase and a refund under a merged ID arrive after the move": {func(s *shop) {
			s.signInGuest()
			s.loadFile(purchase("1", 1000, placed), purchase("2", 1000, placed.Add(time.Minute)))
			s.record(uuid.New(), purchase("guest", 1000, time.Time{}))
			s.record(uuid.New(), refund("guest"))
		}, func(*shop) {}, "map[2:[1 700]]"},
		"a purchase without an order ID is loaded again after a sign-in": {func(s *shop) {
			for _, buyer := range []string{"guest", "1"} {
				e := purchase(buyer, 1000, time.Time{})
				e.Order = ""
				s.loadFile(e)
				s.signInGuest()
			}
		}, func(*shop) {}, "map[1:[1 1000]]"},
		"a refund is loaded again under the pseudonym of an erased buyer": {func(s *shop) {
			s.loadFile(purchase("1", 1000, placed), refund("1"))
			testkit.Must(s.server.Store.ForgetUnit(s.t.Context(), user("1")))(s.t)
			s.loadFile(refund("pseudonym"))
		}, func(*shop) {}, "map[1:[1 700]]"},
		"a refund is loaded again after a sign-in": {func(s *shop) {
			s.loadFile(purchase("guest", 1000, time.Time{}), refund("guest"))
			s.signInGuest()
			s.loadFile(purchase("1", 1000, time.Time{}), refund("1"))
		}, func(*shop) {}, "map[1:[1 700]]"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startShop(t)
			c.before(s)
			_, err := s.server.Store.MoveExperiment(t.Context(), "e", experiment.StateStopped, 0)
			testkit.NoError(s.t, err)
			c.after(s)
			if got := s.sumOrders("e"); got != c.want {
				t.Errorf("got the orders and sales %s at the stop, want %s", got, c.want)
			}
		})
	}
}

// Only a purchase event or an earlier file has the property device. The order then moves from buyer 1 to buyer 2.
func TestOrders_keepPropertiesAndHistoryWhenTheyMove(t *testing.T) {
	t.Parallel()
	placed := time.Now().Add(-time.Hour).Truncate(time.Second)
	purchase := func(buyer string, changedAt time.Time) experiment.Event {
		return experiment.Event{
			ID: newRowID(), Unit: user(buyer), Type: "purchase", Order: "1", OccurredAt: placed, ItemsTotal: new(int64(1000)), Currency: "EUR", ChangedAt: changedAt,
		}
	}
	mobile := purchase("1", time.Time{})
	testkit.NoError(t, json.Unmarshal([]byte(`{"device": "mobile"}`), &mobile.Properties))
	moveByTrigger := func(s *shop) {
		s.createTrigger()
		s.change("INSERT INTO orders (created_at) VALUES ('" + placed.Format(time.RFC3339) + "')")
		s.change("UPDATE orders SET user_id = 2")
		s.drain()
	}
	for name, move := range map[string]func(*shop){
		"an event and the trigger": func(s *shop) { s.record(uuid.New(), mobile); moveByTrigger(s) },
		"a file and the trigger":   func(s *shop) { s.loadFile(mobile); moveByTrigger(s) },
		"two files":                func(s *shop) { s.loadFile(mobile); s.loadFile(purchase("2", time.Time{})) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startShop(t)
			e := testkit.Must(s.server.Store.Experiment(t.Context(), "e"))(t)
			testkit.NoError(t, json.Unmarshal([]byte(`[{"key": "m", "kind": "count", "event": "purchase", "filter": "device == 'mobile'"}]`), &e.Metrics))
			testkit.Must(s.server.Store.ReviseExperiment(t.Context(), e.Definition, e.Version))(t)
			move(s)
			old := purchase("3", placed.AddDate(0, 0, -9))
			old.Order, old.OccurredAt = "old", old.ChangedAt
			s.loadFile(old)
			old.Unit, old.ChangedAt = user("account"), time.Now()
			s.loadFile(old)

			r := testkit.Must(s.reporter.ReportWith(t.Context(), "e", report.Settings{By: content.ReturningDimension}))(t)
			if results := r.Metrics[0].Results; results[0].Converted != 0 || results[1].Converted != 1 {
				t.Errorf("the buyers 1 and 2 have %d and %d mobile orders, want 0 and 1", results[0].Converted, results[1].Converted)
			}
			if !slices.ContainsFunc(r.Segments, func(g content.Segment) bool { return g.Segment == "returning" && g.Treatments[2].Exposed == 1 }) {
				t.Error("buyer 3 had an old order at the exposure, but is not a returning unit")
			}
		})
	}
}

// newRowID returns an event ID like those of a file's rows.
func newRowID() experiment.EventID { return experiment.EventID(uuid.NewSHA1(uuid.New(), nil)) }

// signInGuest merges the ID guest with the user 1.
func (s *shop) signInGuest() {
	s.t.Helper()
	testkit.NoError(s.t, s.server.Store.Alias(s.t.Context(), user("guest"), user("1")))
}

// record stores an event as the events API does.
func (s *shop) record(id uuid.UUID, e experiment.Event) {
	s.t.Helper()
	e.ID = experiment.EventID(id)
	testkit.Must(s.server.Store.Record(s.t.Context(), []experiment.Event{e}))(s.t)
}

// recordAsRelease5 stores an event whose ID the application has derived. Release 0.5 did not mark such an ID.
func (s *shop) recordAsRelease5(e experiment.Event) {
	s.t.Helper()
	s.record(uuid.NewSHA1(uuid.Nil, nil), e)
	testkit.Must(s.pool.Exec(s.t.Context(), "UPDATE event SET id_origin = NULL"))(s.t)
}

func (s *shop) loadFile(events ...experiment.Event) {
	s.t.Helper()
	store := func(_ context.Context, _ pgx.Tx, store func() (experiment.ImportResult, error)) error {
		_, err := store()
		return err
	}
	testkit.NoError(s.t, s.server.Store.Feeding().StoreFileEvents(s.t.Context(), pgstore.EventFile{IDs: experiment.IDsFromContent}, events, store))
}
