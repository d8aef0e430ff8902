package report_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

func withTier(e experiment.Event, tier string) experiment.Event {
	e.Properties = map[string]experiment.Value{"tier": experiment.StringValue(tier)}
	return e
}

func changedAt(e experiment.Event, at time.Time) experiment.Event {
	e.ChangedAt = at
	return e
}

// Each unit belongs to the group "right". The other value comes first in the alphabet, so that it would win a tie.
func TestBreakdown_usesOnlyValuesThatCount(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	exposed := time.Now().Add(-time.Hour).Truncate(time.Second)
	placed := exposed.Add(-time.Hour)
	f.importExposures(t, "blue", exposed, "corrected", "replaced", "voided", "supplied after the stop")
	order := func(id string, total int64) experiment.Event { return newOrder(id, id, placed, total) }
	voided := []experiment.Event{withTier(purchase("voided", placed.Add(time.Minute), 1, "EUR"), "bad")}
	f.importEvents(t, voided...)
	f.importEvents(t, withTier(order("corrected", 10), "right"), changedAt(withTier(order("replaced", 10), "bad"), placed),
		withTier(order("voided", 10), "right"), order("supplied after the stop", 10),
		withTier(purchase("supplied after the stop", exposed.Add(time.Minute), 1, "EUR"), "right"))
	if err := f.VoidEvent(t.Context(), voided[0].ID); err != nil {
		t.Fatal(err)
	}
	if _, err := f.MoveExperiment(t.Context(), "button", experiment.StateStopped, 0); err != nil {
		t.Fatal(err)
	}
	f.importEvents(t, withTier(order("corrected", 20), "bad"), changedAt(withTier(order("replaced", 10), "right"), ordertable.RestatedAt()),
		withTier(order("supplied after the stop", 0), "bad"))
	for _, f := range []fixture{f, f.withEngine(t)} {
		r, err := f.ReportWith(t.Context(), "button", report.Settings{By: "tier"})
		if err != nil {
			t.Fatal(err)
		}
		got := map[string]int64{}
		for _, s := range r.Segments {
			got[s.Segment] = s.Metrics[0].Results[0].Units
		}
		if diff := cmp.Diff(map[string]int64{"right": 4}, got); diff != "" {
			t.Errorf("the groups from %s (-want +got):\n%s", r.Engine, diff)
		}
	}
}

func TestSeries_countsAnOrderOnlyAtItsLastTime(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	first := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	last := first.AddDate(0, 0, 1)
	f.importEvents(t, changedAt(newOrder("ann", "1", first, 10), first), changedAt(newOrder("ben", "1", last, 10), last))
	for _, f := range []fixture{f, f.withEngine(t)} {
		series, err := f.Series(t.Context(), content.SeriesQuery{From: "2026-03-01", To: "2026-03-03"})
		if err != nil {
			t.Fatal(err)
		}
		if p := series.Points; p[0].Units != 0 || p[1].Units != 1 {
			t.Errorf("the days have %d and %d units, want 0 and 1", p[0].Units, p[1].Units)
		}
	}
}

func TestFilter_takesEachPropertyOfAnOrderFromItsOwnEvent(t *testing.T) {
	t.Parallel()
	where := &experiment.Conditions{"tier": experiment.StringValue("gold"), "device": experiment.StringValue("phone")}
	runOnBothEngines(t, func(d *experiment.Definition) { d.Metrics[0].Where = where }, func(s *story) {
		s.exposeNewUnits("b", 2)
		for i, id := range s.exposeNewUnits("a", 2) {
			web := newOrder(id, id, s.now().Add(time.Minute), 10)
			web.Properties = map[string]experiment.Value{"device": experiment.StringValue([]string{"phone", "desktop"}[i])}
			s.importEvents(s.t, web, withTier(newOrder(id, id, s.now().Add(time.Hour), 10), "gold"))
		}
		s.advanceClock(2 * time.Hour)
		s.expectReport("1/2 0/2")
	})
}

// The order's first total arrives after the stop, and after the time at which a table changed the order.
func TestOrders_countAFirstTotalThatALaterVersionPrecedes(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, nil, func(s *story) {
		s.runStore(s.t)
		s.exposeNewUnits("b", 1)
		id, placed := s.exposeNewUnits("a", 1)[0], s.now().Add(time.Minute)
		s.advanceClock(time.Hour)
		s.moveToState(experiment.StateStopped)
		changed := s.now().Add(time.Minute)
		s.advanceClock(time.Hour)
		testkit.Must(s.Record(s.t.Context(), []experiment.Event{newOrder(id, id, placed, 10)}))(s.t)
		s.advanceClock(time.Hour)
		s.importEvents(s.t, changedAt(newOrder(id, id, placed, 7), changed))
		s.expectReport("1/1 0/1")
	})
}
