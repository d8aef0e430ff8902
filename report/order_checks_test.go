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

// The tests in this file cover the warnings on orders that count in an unexpected way.

func TestReport_warnsOfOrderProblems(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, func(*experiment.Definition) {}, func(s *story) {
		user, at := s.exposeNewUnits("a", 1)[0], s.now()
		s.importEvents(s.t, newOrder(user, "corrected", at, 100), purchase(user, at, 8, "EUR"), purchase(user, at, 9, "EUR"))
		s.advanceClock(time.Minute)
		s.importEvents(s.t, newOrder(user, "corrected", at, 60), newOrder(user, "refunded", at, 100), newOrder(user, "refunded", at, -10))
		if got := s.readCurrentReport().OrderProblems; got != nil {
			s.t.Errorf("a correction and a refund have the problems %q", got)
		}
		s.importEvents(s.t, newOrder(user, "itemized", at, 100), newOrder(user, "itemized", at, 5))
		voucher := purchase(user, at, 20, "EUR")
		voucher.Discounts = new(int64(50))
		s.importEvents(s.t, voucher, newOrder(user, "refunded", at, -10), purchase(user, at, 70, "EUR"), purchase(user, at, 70, "EUR"))
		s.advanceClock(time.Minute)
		expectText(s.t, s.readCurrentReport(), "If these events are line items", "discounts above their total", "equal refunds with one timestamp", "equal purchases")
		s.importEvents(s.t, newOrder(user, "net", at, 100), newOrder(user, "net", s.now(), -30))
		s.advanceClock(time.Minute)
		if got := s.readCurrentReport().OrderProblems; slices.Contains(got, "net_totals") {
			s.t.Errorf("a refund has the problems %q", got)
		}
		s.importEvents(s.t, newOrder(user, "net", s.now(), 70))
		s.advanceClock(time.Minute)
		expectText(s.t, s.readCurrentReport(), "equals their earlier total less their refunds")
		s.recordPurchases(s.now(), s.exposeNewUnits("a", 40)[:20]...)
		s.advanceClock(8 * day)
		plan := testkit.Must(s.Power(s.t.Context(), content.PowerQuery{Experiment: "button", Lift: 0.1}))(s.t)
		if !strings.Contains(fmt.Sprint(plan.Notes), "less their refunds") {
			s.t.Errorf("a plan from these orders has the notes %q", plan.Notes)
		}
	})
}

func TestReport_warnsOfACancellationThatCountsAsAFreeOrder(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, func(*experiment.Definition) {}, func(s *story) {
		expect := func(want ...string) {
			s.t.Helper()
			s.advanceClock(time.Hour)
			if got := s.readCurrentReport().OrderProblems; !slices.Equal(got, want) {
				s.t.Errorf("the problems are %q, want %q", got, want)
			}
		}
		user, at := s.exposeNewUnits("a", 1)[0], s.now()
		s.importEvents(s.t, newOrder(user, "free", at, 0))
		expect() // The product may have only free orders.
		s.importEvents(s.t, newOrder(user, "earlier", at.Add(-day), 100), newOrder(user, "A", at, 100), newOrder(user, "B", at, 200), newOrder(user, "C", at, 300))
		s.importEvents(s.t, newOrder(user, "earlier", s.now(), 0), newOrder(user, "C", s.now(), 0))
		expect("zero_totals")
		expectText(s.t, s.readCurrentReport(), "count as free orders")
		s.importEvents(s.t, newOrder(user, "free", at.Add(-time.Second), 50))
		expect()
	})
}

// The other experiment's exposures fill the samples that read the lowest unit keys.
func TestReport_checksASmallRunBesideALargeRun(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(*experiment.Definition) {})
	at := s.now().Add(-3*day + 7*time.Second)
	s.importExposures(t, "a", at, "ann")
	s.startRival("rival")
	s.exec(`
		INSERT INTO exposure (unit_key, run_id, exposed_at)
		SELECT lpad(to_hex(i), 32, '0')::uuid, (SELECT max(id) FROM run), now() FROM generate_series(1, 100000) i`)
	s.importEvents(t, newOrder("ann", "A", at, 100), newOrder("guest", "A", at.Add(time.Hour), -40), purchase("ann", at.Add(time.Hour), 70, "EUR"))
	s.storeRows(newOrder("ann", "B", at.Add(time.Hour), 70))
	s.advanceClock(time.Hour)
	if r := s.readCurrentReport(); r.StrayRefunds != 1 || len(r.SuspectedDuplicates) != 1 {
		t.Errorf("the report has %d stray refunds and the duplicates %+v, want one of each", r.StrayRefunds, r.SuspectedDuplicates)
	}
}

func TestSeries_warnsOfMiscountedOrders(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{{Key: "views", Kind: experiment.MetricCount, Event: "view"}}
	}, func(s *story) {
		user, at := s.exposeNewUnits("a", 1)[0], s.now().Add(7*time.Second)
		expect := func(orders int64, phrases ...string) {
			s.t.Helper()
			s.advanceClock(time.Hour)
			for _, key := range []string{"", "button"} {
				series := testkit.Must(s.Series(s.t.Context(), content.SeriesQuery{By: content.ByMonth, Experiment: key, Event: "purchase"}))(s.t)
				problems := slices.DeleteFunc(series.Problems, func(p string) bool { return !strings.HasSuffix(p, ".") })
				var events int64
				for _, p := range series.Points {
					events += *p.Events
				}
				if events != orders || len(problems) != len(phrases) {
					s.t.Fatalf("the series of %q has %d purchases and the warnings %q, want %d and %q", key, events, problems, orders, phrases)
				}
				for i, phrase := range phrases {
					if !strings.Contains(problems[i], phrase) {
						s.t.Errorf("the series of %q has the warning %q, want %q", key, problems[i], phrase)
					}
				}
			}
		}
		s.advanceClock(time.Hour)
		s.importEvents(s.t, newOrder(user, "A", at, 100), newOrder(user, "A", at.Add(time.Minute), -10), newOrder(user, "A", at.Add(10*time.Minute), 80))
		expect(1)
		s.importEvents(s.t, newOrder("guest", "A", s.now(), -5), newOrder(user, "itemized", at, 30), newOrder(user, "itemized", at, 5), purchase(user, at, 70, "EUR"))
		s.storeRows(newOrder(user, "B", at, 70))
		expect(4, "from two sources", "are not subtracted", "line items")
	})
}
