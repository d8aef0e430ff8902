package report_test

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/lostwrites"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// storeRows stores events with the IDs of a file's rows, without comparing them with other events.
func (s *story) storeRows(events ...experiment.Event) {
	s.t.Helper()
	for i := range events {
		events[i].ID = experiment.EventID(uuid.NewSHA1(uuid.New(), nil))
	}
	testkit.Must(s.ImportEvents(s.t.Context(), events))(s.t)
}

func TestReport_warnsOfSuspectedDuplicates(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.Metrics = append(d.Metrics, experiment.Metric{Key: "rounds", Kind: experiment.MetricCount, Event: "rounds"})
	})
	s.runStore(t)
	users := s.exposeNewUnits("a", 30)
	s.advanceClock(time.Hour)
	at := s.now().Truncate(time.Minute).Add(-time.Second) // never a full quarter of an hour
	order := func(user, id string, after time.Duration, total int64) experiment.Event {
		e := purchase(user, at.Add(after), total, "EUR")
		e.Order = id
		return e
	}
	expect := func(want ...content.SuspectedDuplicates) {
		t.Helper()
		s.advanceClock(time.Hour)
		if diff := cmp.Diff(want, s.readCurrentReport().SuspectedDuplicates); diff != "" {
			t.Errorf("the suspected duplicates (-want +got):\n%s", diff)
		}
	}

	for _, user := range users {
		s.storeRows(newRoundsEvent(user, at, 1), newRoundsEvent(user, at, 1))
	}
	s.storeRows(order(users[0], "1", 0, 100), order(users[1], "2", 0, 100), order(users[2], "", 0, 100), order(users[3], "4", 0, -100), order("stranger", "6", 0, 100))
	s.importEvents(t, order(users[0], "1", 0, 100), order(users[1], "2", 0, 100), order(users[1], "3", 0, 100), order(users[2], "", 0, 200), order(users[3], "5", 0, -100))
	s.importEvents(t, order(users[4], "6", 0, 100), order(users[4], "6", time.Minute, 0))
	s.importEvents(t, newRoundsEvent(users[0], at, 2), newRoundsEvent(users[1], at.Add(time.Minute), 1), newRoundsEvent(users[2], at.Add(6*time.Minute), 1))
	expect()

	s.importEvents(t, newRoundsEvent(users[3], at.Add(time.Millisecond), 1), order(users[2], "", 3*time.Second, 100), order(users[5], "1", time.Second, 100))
	s.storeRows(newRoundsEvent("visitor", at, 1))
	testkit.NoError(t, s.Alias(t.Context(), unit("visitor"), unit(users[4])))
	purchases := content.SuspectedDuplicates{Event: "purchase", Events: 1, OtherBuyer: 1, Units: 30}
	expect(purchases, content.SuspectedDuplicates{Event: "rounds", Events: 2, Units: 30})

	for _, user := range users[10:20] { // The clocks of the two sources differ.
		s.importEvents(t, newRoundsEvent(user, at.Add(2*time.Second), 1))
	}
	expect(purchases, content.SuspectedDuplicates{Event: "rounds", Events: 13, Units: 30})
	s.importEvents(t, changedAt(order(users[6], "7", 0, 100), at), order(users[6], "", time.Second, 100)) // a table and an application
	discounted := order(users[7], "8", 0, 100)
	discounted.Discounts = new(int64(20))
	s.importEvents(t, discounted)
	s.advanceClock(time.Minute)
	s.importEvents(t, changedAt(order(users[7], "8", 0, 100), s.now()))
	s.importEvents(t, changedAt(order(users[8], "9", 0, 100), at), order(users[8], "R9", time.Second, 100))
	s.importEvents(t, changedAt(order(users[9], "10", 0, 100), at))
	s.advanceClock(time.Minute)
	s.importEvents(t, order(users[9], "10", s.now().Sub(at), 105), order(users[9], "10", time.Minute, -20))
	s.storeRows(order(users[9], "10", time.Hour, -18))
	s.importEvents(t, order(users[20], "11", 0, 100), changedAt(order("account", "11", 0, 60), s.now()))
	s.importEvents(t, changedAt(order(users[21], "12", 0, 60), at.Add(time.Hour)))
	s.advanceClock(time.Minute)
	s.importEvents(t, order(users[21], "12", 2*time.Second, 100)) // A backfill of the original event does not overrule the table.
	s.importEvents(t, order(users[22], "13", 0, 100), order(users[22], "13", time.Minute, -20))
	s.advanceClock(time.Hour)
	s.storeRows(order(users[22], "13", 0, 80)) // An export has the total after the refund.
	s.importEvents(t, order(users[23], "14", 0, 100), order(users[23], "14", time.Minute, -20), order(users[24], "15", 0, 100))
	s.storeRows(order(users[23], "", time.Hour, -20), order("guest", "15", 0, 90))
	purchases.Events, purchases.Undiscounted, purchases.Overruled, purchases.Refunded, purchases.OtherBuyer = 4, 1, 1, 2, 3
	expect(purchases, content.SuspectedDuplicates{Event: "rounds", Events: 13, Units: 30})
	r := s.readCurrentReport()
	expectText(t, r, `In a sample of 30 units, xpd seems to have 13 events of the type "rounds" from two sources`, "another buyer than the application for 3 orders")
	if !slices.Contains(r.Gist().Troubles, "sources overlap") {
		t.Errorf("the summary has the problems %q", r.Gist().Troubles)
	}
}

func TestReport_warnsOfAFileThatWasLoadedInTwoTimeZones(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.Metrics = append(d.Metrics, experiment.Metric{Key: "rounds", Kind: experiment.MetricCount, Event: "rounds"})
	})
	users := s.exposeNewUnits("a", 5)
	at := s.now().Truncate(time.Minute).Add(2*time.Hour + time.Second)
	load := func(shifts ...time.Duration) []content.SuspectedDuplicates {
		var rows []experiment.Event
		for _, shift := range shifts {
			for _, user := range users {
				rows = append(rows, newRoundsEvent(user, at.Add(shift), 1), newOrder(user, "of "+user, at.Add(shift), -10))
			}
		}
		s.advanceClock(48 * time.Hour)
		s.storeRows(rows...)
		s.advanceClock(time.Hour)
		return s.readCurrentReport().SuspectedDuplicates
	}
	if got := slices.Concat(load(0, 20*time.Hour, 21*time.Hour), load(time.Hour+time.Second)); got != nil {
		t.Errorf("separate events are suspected: %+v", got)
	}
	want := []content.SuspectedDuplicates{{Event: "purchase", Refunded: 5, Units: 5}, {Event: "rounds", Events: 5, Units: 5}}
	if got := load(-time.Hour); !slices.Equal(got, want) {
		t.Errorf("the suspected duplicates are %+v, want %+v", got, want)
	}
}

func TestReport_warnsOfEventsFromBothSQLAndHTTP(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(*experiment.Definition) {})
	s.runStore(t)
	users := s.exposeNewUnits("a", 2)
	send := func(isFromSQL bool) []content.SuspectedDuplicates {
		ctx, at := t.Context(), s.now()
		if isFromSQL {
			ctx = lostwrites.WithSQLOrigin(ctx)
		}
		events := []experiment.Event{newOrder(users[0], "7", at, 100), newOrder(users[0], "7", at, -10), purchase(users[1], at, 100, "EUR")}
		for i := range events {
			events[i].ID = experiment.EventID(uuid.New())
		}
		testkit.Must(s.Record(ctx, events))(t)
		s.advanceClock(time.Minute)
		return s.readCurrentReport().SuspectedDuplicates
	}
	if got := slices.Concat(send(true), send(true)); got != nil {
		t.Errorf("the events of one source are suspected: %+v", got)
	}
	if got, want := send(false), []content.SuspectedDuplicates{{Event: "purchase", Events: 1, Refunded: 1, Units: 2}}; !slices.Equal(got, want) {
		t.Errorf("the suspected duplicates are %+v, want %+v", got, want)
	}
}

func TestHoldout_checksItsEvents(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, nil, func(s *story) {
		testkit.Must(s.PutDomain(s.t.Context(), experiment.Domain{Key: experiment.EveryoneDomain, Holdout: 5000}, 0))(s.t)
		s.advanceClock(time.Hour)
		read := func() report.Report {
			s.advanceClock(time.Hour)
			return testkit.Must(s.Holdout(s.t.Context(), content.HoldoutQuery{Domain: experiment.EveryoneDomain, Afresh: true}))(s.t)
		}
		boughtAt := s.now()
		s.recordPurchases(boughtAt, units("user", 30)...)
		if r := read(); r.Warnings != nil {
			s.t.Errorf("tidy events have the warnings %q", r.Warnings)
		}
		order, refund := purchase("user1", s.now(), 100, "EUR"), purchase("guest", s.now(), -10, "EUR")
		order.Order, refund.Order = "A-1", "A-1"
		s.importEvents(s.t, order, refund, purchase("USER2", s.now(), 100, "EUR"), purchase("user3", boughtAt, 100, "EUR"))
		s.storeRows(purchase("user0", boughtAt.Add(20*time.Second), 100, "EUR"))
		if r := read(); len(r.SuspectedDuplicates) != 1 || r.StrayRefunds != 1 || r.LookalikeIDs == nil || len(r.OrderProblems) != 1 || len(r.Warnings) != 4 {
			s.t.Errorf("the warnings are %q", r.Warnings)
		}
	})
}
