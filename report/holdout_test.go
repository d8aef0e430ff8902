package report_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
)

// The holdout report's SQL must put each unit in the same group as package experiment does. The domain under test is nested in a domain
// that has its own holdout.
func TestHoldout(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, d := range []experiment.Domain{
		{Key: experiment.EveryoneDomain, Holdout: 1000},
		{Key: "redesign", Parent: experiment.EveryoneDomain, Slots: []experiment.SlotRange{{From: 500, To: 4000}, {From: 6000, To: 10_000}}, Holdout: 3000},
	} {
		if _, err := f.PutDomain(t.Context(), d, 0); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := f.CreateLayer(t.Context(), experiment.Layer{Key: "new", UnitType: "user", Domain: "redesign"}); err != nil {
		t.Fatal(err)
	}
	for key, layer := range map[string]string{"button": "new", "search": "shop"} {
		_, err := f.CreateExperiment(t.Context(), experiment.Definition{
			Key: key, Layer: layer, Slots: []experiment.SlotRange{{From: 0, To: 10_000}},
			Treatments: []experiment.Treatment{{Key: "blue", Control: true, Weight: 1}, {Key: "green", Weight: 1}},
			Metrics:    []experiment.Metric{{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds", BaselineDays: 7}},
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.MoveExperiment(t.Context(), key, experiment.StateRunning, 0); err != nil {
			t.Fatal(err)
		}
	}

	snapshot := f.loadSnapshot(t)
	at := time.Now()
	var want [2]int64 // the numbers of held-out units and of other units
	var events []experiment.Event
	for i, id := range units("ünit ", 3000) {
		got, _ := snapshot.Assign(unit(id), nil, []string{"button", "search"}, at)
		events = append(events, newRoundsEvent(id, at.Add(-24*time.Hour), 100)) // This event precedes the time range.
		if i%10 == 0 {
			continue // This unit has no event in the time range, so it must not count.
		}
		rounds := 50.0 // the value for units that belong to neither group
		switch {
		case got[1].Reason == experiment.ReasonHoldout: // The parent domain holds out the unit.
		case got[0].Reason == experiment.ReasonHoldout:
			rounds = 2
			want[0]++
		case got[0].Reason == experiment.ReasonAssigned:
			rounds = 3
			want[1]++
		}
		events = append(events, newRoundsEvent(id, at, rounds))
	}
	f.runStore(t)
	for _, id := range units("tester ", 8) { // Testers and their merged IDs belong to neither group.
		testkit.NoError(t, f.ForceTreatment(t.Context(), "button", unit(id), "green"))
		f.mergeIdentities(t, id, id+" account")
		events = append(events, newRoundsEvent(id, at, 1000))
	}
	f.importEvents(t, events...)

	r, err := f.Holdout(t.Context(), content.HoldoutQuery{Domain: "redesign", Experiment: "button"})
	if err != nil {
		t.Fatal(err)
	}
	means := r.Metrics[0].Results
	if got := [2]int64{r.Treatments[0].Exposed, r.Treatments[1].Exposed}; got != want || means[0].Value.Value != 2 || means[1].Value.Value != 3 {
		t.Errorf("%v units with means %v and %v, want %v with 2 and 3", got, means[0].Value, means[1].Value, want)
	}
	if r.SRM.Mismatch || len(r.Edits) != 0 || r.Metrics[0].LeftOut.BeforeExposure != want[0]+want[1] {
		t.Errorf("SRM check %+v, edits %+v, excluded events %+v", r.SRM, r.Edits, r.Metrics[0].LeftOut)
	}

	// The larger holdout includes some units that were already in an experiment.
	f.importExposures(t, "green", at, units("ünit ", 100)...)
	if _, err := f.PutDomain(t.Context(), experiment.Domain{Key: experiment.EveryoneDomain, Holdout: 5000}, 0); err != nil {
		t.Fatal(err)
	}
	day := at.UTC().Format(time.DateOnly)
	if r, err = f.Holdout(t.Context(), content.HoldoutQuery{Domain: experiment.EveryoneDomain, From: day}); err != nil {
		t.Fatal(err)
	}
	if len(r.Edits) != 2 {
		t.Errorf("edits after the holdout grew = %+v, want one for the change and one for the previously enrolled units", r.Edits)
	}
	r = testkit.Must(f.Holdout(t.Context(), content.HoldoutQuery{Domain: "redesign", Experiment: "button", Afresh: true}))(t)
	if !strings.Contains(r.Answer, "Unreliable result: the enclosing domain everyone was changed") {
		t.Errorf("after the parent's holdout grew, the answer for the child is %q", r.Answer)
	}
}

// loadSnapshot returns the current definitions, which assign units as the service does but store nothing.
func (f fixture) loadSnapshot(t *testing.T) *experiment.Snapshot {
	t.Helper()
	domains, err := f.Domains(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	layers, err := f.Layers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	all, err := f.Experiments(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s, err := experiment.Definitions{Version: 1, Domains: domains, Layers: layers, Experiments: all}.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestHoldout_refused(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, tt := range []struct {
		q    content.HoldoutQuery
		want string
	}{
		{content.HoldoutQuery{Domain: "nothing"}, "not found"},
		{content.HoldoutQuery{Domain: "everyone"}, "has no holdout"},
	} {
		if _, err := f.Holdout(t.Context(), tt.q); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%+v = %v, want %q", tt.q, err, tt.want)
		}
	}
}

func TestHoldout_takesTheTypeOfUnitOfItsExperiment(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	_, held := f.PutDomain(t.Context(), experiment.Domain{Key: experiment.EveryoneDomain, Holdout: 5000}, 0)
	_, layer := f.CreateLayer(t.Context(), experiment.Layer{Key: "till", UnitType: "cust"})
	_, made := f.CreateExperiment(t.Context(), experiment.Definition{Key: "queue", Layer: "till", Treatments: []experiment.Treatment{{Key: "one", Control: true, Weight: 1}}})
	if err := errors.Join(held, layer, made); err != nil {
		t.Fatal(err)
	}
	customer := newRoundsEvent("7", time.Now(), 1)
	customer.Unit.Type = "cust"
	f.importEvents(t, customer, newRoundsEvent("ann", time.Now(), 1), newRoundsEvent("bob", time.Now(), 1))
	r, err := f.Holdout(t.Context(), content.HoldoutQuery{Domain: experiment.EveryoneDomain, Experiment: "queue"})
	if err != nil || r.Treatments[0].Exposed+r.Treatments[1].Exposed != 1 {
		t.Errorf("Holdout() = %+v, %v, want the one customer and no user", r.Treatments, err)
	}
}

func TestHoldout_countsNoUnitForARefundOfAnOlderOrder(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, nil, func(s *story) {
		testkit.Must(s.PutDomain(s.t.Context(), experiment.Domain{Key: experiment.EveryoneDomain, Holdout: 3000}, 0))(s.t)
		s.advanceClock(time.Hour)
		s.importEvents(s.t, newOrder("buyer", "A", s.now(), 100), newOrder("refunded", "B", s.now(), -100), newOrder("cancelled", "C", s.now(), 0))
		s.advanceClock(time.Hour)
		if got := testkit.Must(s.Holdout(s.t.Context(), content.HoldoutQuery{Domain: experiment.EveryoneDomain}))(s.t).Exposed(); got != 1 {
			s.t.Errorf("the report has %d units, want only the buyer", got)
		}
	})
}

func TestHoldout_ignoresWhatHappensFromTheEndOfItsRange(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, nil, func(s *story) {
		testkit.Must(s.PutDomain(s.t.Context(), experiment.Domain{Key: experiment.EveryoneDomain, Holdout: 3000}, 0))(s.t)
		from := s.now().Truncate(day).Add(day)
		placed, to := from.Add(time.Hour), from.Add(day)
		s.advanceClock(4 * day)
		s.importEvents(s.t, newOrder("regular", "A", placed, 100), newOrder("regular", "B", to, 2000), newOrder("regular", "A", to, -30),
			changedAt(newOrder("guest", "C", placed, 400), placed))
		s.importEvents(s.t, changedAt(newOrder("account", "C", placed, 400), to.Add(time.Hour)))
		s.advanceClock(time.Hour)
		query := content.HoldoutQuery{Domain: experiment.EveryoneDomain, From: from.Format(time.DateOnly), To: to.Format(time.DateOnly)}
		r := testkit.Must(s.Holdout(s.t.Context(), query))(s.t)
		var buyers int64
		var sales float64
		for _, group := range r.Metrics[slices.IndexFunc(r.Metrics, func(m content.Metric) bool { return m.Kind == experiment.MetricSales })].Results {
			buyers, sales = buyers+group.Converted, sales+group.Value.Value*float64(group.Units)
		}
		if r.Exposed() != 2 || buyers != 2 || sales != 500 {
			s.t.Errorf("the report has %d units, %d buyers and sales of %v, want the regular and the guest with 500", r.Exposed(), buyers, sales)
		}
	})
}
