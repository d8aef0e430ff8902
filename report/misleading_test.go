package report_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
)

// The tests in this file cover results whose arithmetic is right, but which would mislead without a warning.

func TestReport_failsASplitWhoseImbalancesCancel(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, func(*experiment.Definition) {}, func(s *story) {
		firstDay := s.now().UTC().Format(time.DateOnly)
		for _, wave := range []struct{ a, b, buyersOneIn int }{{800, 200, 10}, {200, 800, 3}} {
			for treatment, n := range map[string]int{"a": wave.a, "b": wave.b} {
				s.recordPurchases(s.now(), s.exposeNewUnits(treatment, n)[:n/wave.buyersOneIn]...)
			}
			s.advanceClock(48 * time.Hour)
		}
		s.moveToState(experiment.StateStopped)
		for range 2 {
			r := s.readCurrentReport()
			if !r.SRM.Mismatch || r.SRM.EarlierDay < firstDay || r.Winner != "" {
				s.t.Errorf("the check is %+v, and the answer is %q", r.SRM, r.Answer)
			}
			expectText(s.t, r, "The totals match the weights only because")
			if !r.MovedOut {
				s.moveEventsOut()
			}
		}
	})
}

func TestReport_warnsIfATreatmentMovesBuyersToAnotherCurrency(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.Metrics = append(salesMetrics(),
			experiment.Metric{Key: "large", Kind: experiment.MetricCount, Event: "purchase", Filter: `items_total > 1001`},
			experiment.Metric{Key: "large_in_euros", Kind: experiment.MetricCount, Event: "purchase", Filter: `items_total > 1001 && currency == "EUR"`},
			experiment.Metric{Key: "paid", Kind: experiment.MetricCount, Event: "purchase", Filter: `items_total > 0`})
	})
	buy := func(currency string, ids []string) {
		var events []experiment.Event
		for i, id := range ids {
			events = append(events, purchase(id, s.now(), int64(1000+i%5), currency))
		}
		s.importEvents(t, events...)
	}
	a, b := s.exposeNewUnits("a", 1000), s.exposeNewUnits("b", 1000)
	buy("EUR", slices.Concat(a[:400], b[:250]))
	if r := s.readCurrentReport(); len(r.Warnings) > 0 {
		t.Errorf("one currency has the warnings %q", r.Warnings)
	}
	buy("USD", b[250:450])
	s.advanceClock(time.Hour)
	s.moveToState(experiment.StateStopped)
	r := s.readCurrentReport()
	expectText(t, r, "This result covers only EUR, and the treatments differ in the currencies that their buyers pay in",
		"The filter of large compares items_total with one number in several currencies")
	if len(r.DoubtfulConditions) != 1 || !slices.Contains(r.Gist().Troubles, "buyers moved between currencies") {
		t.Errorf("the doubtful conditions are %v, and the summary's problems are %q", r.DoubtfulConditions, r.Gist().Troubles)
	}
}

func TestReport_warnsOfACapThatLimitsManyBuyers(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{
			{Key: "low", Kind: experiment.MetricSales, Event: "purchase", CapQuantile: 0.96},
			{Key: "high", Kind: experiment.MetricSales, Event: "purchase", CapQuantile: 0.995},
		}
	})
	var events []experiment.Event
	for i, id := range slices.Concat(s.exposeNewUnits("a", 1000)[:50], s.exposeNewUnits("b", 1000)[:50]) {
		events = append(events, purchase(id, s.now(), int64(1000+100*i), "EUR"))
	}
	s.importEvents(t, events...)
	r := s.readCurrentReport()
	if expectText(t, r, "The cap of low limits 80 of the 100 units that have a value"); len(r.Warnings) != 1 {
		t.Errorf("the warnings are %q", r.Warnings)
	}
}

func TestReport_warnsOfRefundsThatNameAnotherBuyer(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, func(*experiment.Definition) {}, func(s *story) {
		s.runStore(s.t)
		users := s.exposeNewUnits("a", 4)
		order := func(user string, no int, total int64) experiment.Event {
			e := purchase(user, s.now(), total, "EUR")
			e.Order = fmt.Sprint("order-", no)
			return e
		}
		expect := func(want int64) {
			s.t.Helper()
			s.advanceClock(time.Hour)
			if got := s.readCurrentReport().StrayRefunds; got != want {
				s.t.Errorf("%d orders have stray refunds, want %d", got, want)
			}
		}
		s.importEvents(s.t, order(users[0], 0, 100), order(users[1], 1, 100), order(users[2], 2, 100))
		s.advanceClock(time.Hour)
		s.importEvents(s.t, order(users[2], 6, 100), order("company", 6, 100), order(users[2], 6, -10), order("company", 6, -10))
		s.importEvents(s.t, order(users[0], 0, -10), order("other shop", 2, 100), order("other shop", 2, -10), order("guest", 9, -10))
		s.importEvents(s.t, order(users[0], 5, 100), order(users[1], 5, 100), order("guest", 5, -10)) // Each customer has an order with this number.
		expect(0)
		s.importEvents(s.t, order("guest", 0, -10), order("guest", 0, -20))
		s.storeRows(order(users[3], 1, -10))
		expect(2)
		expectText(s.t, s.readCurrentReport(), "The refunds or cancellations of 2 orders are not subtracted")
		s.mergeIdentities(s.t, "guest", users[0])
		expect(1)
		s.storeRows(order(users[3], 7, 100)) // The table names the account, and the application's events name a guest.
		s.importEvents(s.t, order("another guest", 7, 100), order("another guest", 7, -10))
		expect(2)
		s.importEvents(s.t, order(users[0], 8, 100), order(users[1], 10, 100), order(users[2], 11, 100), order("guest", 11, 100))
		s.advanceClock(time.Hour)
		s.importEvents(s.t, order("account", 8, 0), order("account", 10, 0), order(users[1], 10, 0), order("guest", 11, 0)) // Only order 8 lacks its cancellation.
		expect(3)
	})
}

func TestReport_warnsOfCorrectionsThatNameAnotherBuyer(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, func(*experiment.Definition) {}, func(s *story) {
		s.runStore(s.t)
		users := s.exposeNewUnits("a", 3)
		send := func(user, order string, total int64) {
			s.advanceClock(time.Hour)
			e := purchase(user, s.now(), total, "EUR")
			e.Order = order
			s.importEvents(s.t, e)
		}
		expect := func(want ...string) {
			s.t.Helper()
			s.advanceClock(time.Hour)
			if got := s.readCurrentReport().OrderProblems; !slices.Equal(got, want) {
				s.t.Errorf("the problems are %q, want %q", got, want)
			}
		}
		for i, user := range users {
			send(user, "first", int64(100+i)) // Each customer has an order with this ID.
		}
		for _, total := range []int64{100, 80} {
			send(users[0], "copied", total)
			send("company", "copied", total)
		}
		send("other shop", "older", 50)
		send(users[1], "older", 100)
		send(users[2], "corrected", 100)
		expect()
		send("account", "corrected", 60)
		expect("stray_totals")
		expectText(s.t, s.readCurrentReport(), "Some order IDs have another total under a second user's ID")
		s.mergeIdentities(s.t, users[2], "account")
		expect()
	})
}

func TestFilter_takesAnEmptyStringForAMissingProperty(t *testing.T) {
	t.Parallel()
	var metrics []experiment.Metric
	for _, event := range []string{"purchase", "view"} {
		for i, rule := range []string{`"tier" in attributes`, `tier != "gold"`, `tier == ""`} {
			metrics = append(metrics, experiment.Metric{Key: fmt.Sprint(event, i), Kind: experiment.MetricCount, Event: event, Filter: rule})
		}
		metrics = append(metrics, experiment.Metric{Key: event, Kind: experiment.MetricDistinct, Event: event, Property: "tier"})
	}
	runOnBothEngines(t, func(d *experiment.Definition) { d.Metrics = metrics }, func(s *story) {
		user := s.exposeNewUnits("a", 1)[0]
		for i, tier := range []string{"gold", "silver", "", "", ""} {
			s.advanceClock(time.Minute)
			s.importEvents(s.t, withTier(newOrder(user, fmt.Sprint("o", i), s.now(), 10), tier), withTier(newEvent(user, "view", s.now()), tier))
		}
		s.advanceClock(time.Hour)
		s.expectValues(2, 1, 3, 2, 2, 1, 3, 2)
	})
}

func TestReport_showsNoIntervalWithoutVariation(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(*experiment.Definition) {})
	s.recordPurchases(s.now(), slices.Concat(s.exposeNewUnits("a", 20), s.exposeNewUnits("b", 20))...)
	s.advanceClock(time.Hour)
	r := s.readCurrentReport()
	if difference, lift, _ := r.Metrics[0].Results[1].Comparison.Shown(r.Method); difference.Interval.Defined || lift.Interval.Defined {
		t.Errorf("the report shows the intervals %+v and %+v", difference.Interval, lift.Interval)
	}
}

func TestFunnel_warnsIfAnEarlierAttemptHidesCompletions(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, withFunnel, func(s *story) {
		a, b := s.exposeNewUnits("a", 400), s.exposeNewUnits("b", 400)
		attempt := func(ids []string) {
			var events []experiment.Event
			for _, id := range ids {
				events = append(events, newRoundsEvent(id, s.now(), 1))
			}
			s.importEvents(s.t, events...)
			s.advanceClock(24 * time.Hour)
		}
		attempt(slices.Concat(a[:30], b[:30], b[100:]))
		s.recordPurchases(s.now(), b[300:]...) // These units are only slow.
		s.enterFunnel(a[:100], b[:100])
		if s.advanceClock(24 * time.Hour); len(s.readCurrentReport().RetriedFunnels) > 0 {
			s.t.Error("equal numbers of second attempts get a warning")
		}
		s.enterFunnel(a[100:300], b[100:300])
		s.advanceClock(24 * time.Hour)
		expectText(s.t, s.readCurrentReport(), "complete the funnel bought only in a later attempt")
	})
}

func TestReport_warnsOfEventsUnderAnotherSpellingOfAnID(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(*experiment.Definition) {})
	s.importExposures(t, "a", s.now(), "00123", "456", "ab-CD", "ef", "EF", "gh", "42")
	s.recordPurchases(s.now(), "EF", "gh", "1230", "stranger")
	if got := s.readCurrentReport().LookalikeIDs; got != nil {
		t.Errorf("separate units are taken for other spellings: %+v", got)
	}
	s.recordPurchases(s.now(), "123", "000456", "AB-CD", "ab-cd", "42.00")
	s.advanceClock(time.Hour)
	expectText(t, s.readCurrentReport(), "For 4 units in a sample of 7, some events name an ID that differs")
}

func TestReport_warnsOfTheEventThatLedToTheExposure(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(*experiment.Definition) {})
	s.advanceClock(time.Hour)
	users := s.exposeNewUnits("a", 100)
	s.recordPurchases(s.now().Add(time.Second), users...)
	s.recordPurchases(s.now().Add(-time.Second), users[:25]...)
	if s.advanceClock(time.Hour); s.readCurrentReport().EarlyEvents != nil {
		t.Error("a few skewed clocks get a warning")
	}
	s.recordPurchases(s.now().Add(-time.Hour-5*time.Second), users...)
	s.advanceClock(time.Hour)
	expectText(t, s.readCurrentReport(), `Over a quarter of the counted events of the type "purchase" precede the exposure`)
	if r := testkit.Must(s.ReportWith(t.Context(), "button", content.Settings{Tolerance: new(time.Duration(0))}))(t); r.EarlyEvents != nil {
		t.Errorf("without a tolerance, the early events are %q", r.EarlyEvents)
	}
}

func TestReport_warnsOfWindowsAfterTheLastEvent(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) { d.Metrics[0].Window = &experiment.Window{FromHours: 24, ToHours: 48} })
	var earlier []string
	addDay := func(hasEvents bool) []string {
		if hasEvents {
			s.recordPurchases(s.now().Add(time.Hour), earlier[:len(earlier)/2]...)
		}
		earlier = s.exposeNewUnits("a", 30)
		s.advanceClock(24 * time.Hour)
		return s.readCurrentReport().WindowsWithoutData
	}
	if got := slices.Concat(addDay(false), addDay(true), addDay(true), addDay(true)); got != nil {
		t.Errorf("while the events continue, the windows of %q lack data", got)
	}
	addDay(false)
	addDay(false)
	expectText(t, s.readCurrentReport(), "The metric bought counts units whose window began after the last event")
}

func TestReport_warnsOfSalesWithoutASession(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{{Key: "session_sales", Kind: experiment.MetricSales, Event: "purchase", Per: "session"}}
	})
	visit := func(lead time.Duration) content.Report {
		var events []experiment.Event
		for _, id := range s.exposeNewUnits("a", 50) {
			events = append(events, newEvent(id, "session", s.now().Add(-lead)), purchase(id, s.now(), 100, "EUR"))
		}
		s.importEvents(t, events...)
		s.advanceClock(time.Hour)
		return s.readCurrentReport()
	}
	if r := visit(time.Second); len(r.Warnings) > 0 {
		t.Errorf("sessions that begin with the exposure have the warnings %q", r.Warnings)
	}
	expectText(t, visit(3*time.Minute), "Many units of session_sales have no counted session")
}

func TestReport_warnsOfEventsLongAfterAnImportedExperiment(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	s := newStory(t, func(*experiment.Definition) {})
	ids, last := units("past", 50), s.now().Add(-30*day)
	s.importExposures(t, "a", last, ids...)
	if s.recordPurchases(last.Add(6*day), ids...); s.readCurrentReport().CountsPastItsEnd {
		t.Error("the events of the first week get a warning")
	}
	s.recordPurchases(last.Add(20*day), ids...)
	s.advanceClock(time.Hour)
	expectText(t, s.readCurrentReport(), "many counted events are from over a week after the last exposure")
}

func TestFunnel_warnsOfAFirstStepBeforeTheExposure(t *testing.T) {
	t.Parallel()
	s := newStory(t, withFunnel)
	enter := func(lead time.Duration) content.Report {
		var events []experiment.Event
		for _, id := range s.exposeNewUnits("a", 50) {
			events = append(events, newRoundsEvent(id, s.now().Add(-lead), 1))
		}
		s.importEvents(t, events...)
		s.advanceClock(time.Hour)
		return s.readCurrentReport()
	}
	if got := slices.Concat(enter(time.Second).EarlyFunnels, enter(24*time.Hour).EarlyFunnels); got != nil {
		t.Errorf("a step that counts, or one from an earlier visit, gets a warning for %q", got)
	}
	expectText(t, enter(3*time.Minute), "Many units took the first step of the funnel bought shortly before their exposure")
}

func TestHistory_repeatsTheWarningsOfTheReport(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{{Key: "low", Kind: experiment.MetricSales, Event: "purchase", Cap: new(50.0)}}
	})
	s.simulateWave(200, 50, 50)
	s.advanceClock(time.Hour)
	want := s.expectReport("50/200 50/200", "The cap of low limits").Warnings
	if got := testkit.Must(s.History(t.Context(), "button", content.HistoryQuery{}))(t).Warnings; !slices.Equal(got, want) {
		t.Errorf("the history has the warnings %q, want %q", got, want)
	}
}

func TestReport_warnsOfAFirstGoalThatWasChosenLater(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	bought, sales := newBoughtMetric(), experiment.Metric{Key: "sales", Kind: experiment.MetricSales, Event: "purchase"}
	expect := func(isWarned bool, metrics ...experiment.Metric) {
		t.Helper()
		s.revise(func(d *experiment.Definition) { d.Metrics = metrics })
		if got := s.readCurrentReport().Warnings; isWarned != strings.Contains(fmt.Sprint(got), "The first goal was sales when the first unit was exposed") {
			t.Errorf("with the metrics %v, the warnings are %q", metrics, got)
		}
	}
	expect(false, sales) // No unit has been exposed yet.
	s.simulateWave(200, 50, 50)
	expect(false, sales, bought)
	expect(true, bought, sales)
	renamed, filtered := sales, sales
	renamed.Key, filtered.Filter = "revenue", "items_total > 50"
	expect(false, renamed)
	expect(true, filtered)
}

// Only purchases have the property. Few values are late, because most units have an earlier order, but the late values belong to the new buyers.
func TestBreakdown_warnsIfManyBuyersHaveALateValue(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, nil, func(s *story) {
		var events []experiment.Event
		buy := func(at time.Time, ids []string) {
			for _, id := range ids {
				e := purchase(id, at, 100, "EUR")
				e.Properties = map[string]experiment.Value{"payment": experiment.StringValue("card")}
				events = append(events, e)
			}
		}
		for _, treatment := range []string{"a", "b"} {
			ids := s.exposeNewUnits(treatment, 500)
			buy(s.now().Add(-30*day), ids[:300])
			buy(s.now(), ids[290:310])
		}
		s.importEvents(s.t, events...)
		s.advanceClock(time.Hour)
		expectText(s.t, testkit.Must(s.ReportWith(s.t.Context(), "button", content.Settings{By: "payment"}))(s.t), "for 50 % of the units that have converted")
	})
}

// Nothing was paid, so the amount that was paid cannot tell a partial return from a full return.
func TestReport_keepsAVoucherOrderAfterAPartialReturn(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, nil, func(s *story) {
		for treatment, returned := range map[string]int64{"a": 10, "b": 100} {
			buyer := s.exposeNewUnits(treatment, 1)[0]
			order, refund := newOrder(buyer, treatment, s.now().Add(time.Minute), 100), newOrder(buyer, treatment, s.now().Add(time.Hour), -returned)
			order.Discounts, refund.Discounts = new(int64(100)), new(-returned)
			s.advanceClock(2 * time.Hour)
			s.importEvents(s.t, order, refund)
		}
		s.advanceClock(time.Hour)
		s.expectReport("1/1 0/1")
	})
}
