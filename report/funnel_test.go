package report_test

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
)

// withFunnel makes the goal a purchase within 12 hours of the first event of the type rounds.
func withFunnel(d *experiment.Definition) {
	m := &d.Metrics[0]
	m.Kind, m.Steps, m.Window = experiment.MetricFunnel, &experiment.Steps{"rounds"}, &experiment.Window{ToHours: 12}
}

func withPlannedFunnel(d *experiment.Definition) {
	withFunnel(d)
	d.PlannedUnits = 200
}

// enterFunnel lets the units take the first step now. Half of each treatment's units buy: after 10 hours in a, and at once in b.
func (s *story) enterFunnel(a, b []string) {
	s.t.Helper()
	var events []experiment.Event
	for _, id := range slices.Concat(a, b) {
		events = append(events, newRoundsEvent(id, s.now(), 1))
	}
	s.importEvents(s.t, events...)
	s.recordPurchases(s.now(), b[:len(b)/2]...)
	s.advanceClock(10 * time.Hour)
	s.recordPurchases(s.now(), a[:len(a)/2]...)
}

// A treatment whose units only finish sooner makes no difference at any time.
func TestFunnel_fasterTreatment(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, withFunnel, func(s *story) {
		a, b := s.exposeNewUnits("a", 300), s.exposeNewUnits("b", 300)
		s.enterFunnel(a[:100], b[:100])
		s.advanceClock(9 * time.Hour)
		s.enterFunnel(a[100:], b[100:]) // The first day ends between the purchases of b and those of a.
		s.enterFunnel(s.exposeNewUnits("a", 40), s.exposeNewUnits("b", 40))
		r := s.expectReport("150/300 150/300", "80 units whose metric window is still open")
		if got := r.Metrics[0].Results[1].Steps; !slices.Equal(got, []int64{300, 150}) {
			s.t.Errorf("the steps of b are %v", got)
		}

		// The range ends with the first day, when the early units have had their whole window, and the later units have not.
		end := time.Date(2025, 6, 2, 0, 0, 0, 0, time.UTC)
		r, err := s.ReportWith(s.t.Context(), "button", content.Settings{DateRange: content.DateRange{To: end}})
		testkit.NoError(s.t, err)
		for _, result := range r.Metrics[0].Results {
			if result.Units != 300 || !slices.Equal(result.Steps, []int64{100, 50}) {
				s.t.Errorf("in the date range, %s has %d units and the steps %v", result.Treatment, result.Units, result.Steps)
			}
		}

		h, err := s.History(s.t.Context(), "button", content.HistoryQuery{})
		testkit.NoError(s.t, err)
		var got []float64
		for _, d := range h.Metrics[0].Days {
			got = append(got, d.Results[0].Value.Value, d.Results[1].Value.Value)
		}
		if diff := cmp.Diff([]float64{50.0 / 300, 50.0 / 300, 0.5, 0.5}, got); diff != "" {
			s.t.Errorf("the daily values (-want +got):\n%s", diff)
		}
	})
}

// A first step within the tolerance before the exposure does not count while its unit is excluded.
func TestFunnel_firstStepBeforeExposure(t *testing.T) {
	t.Parallel()
	s := newStory(t, withFunnel)
	s.exposeNewUnits("a", 5)
	s.advanceClock(time.Hour + time.Second)
	id := s.exposeNewUnits("a", 1)[0]
	s.importEvents(t, newRoundsEvent(id, s.now().Add(-time.Second), 1), purchase(id, s.now(), 100, "EUR"))
	s.advanceClock(12 * time.Hour)
	s.expectReport("0/5 0/0")
	s.advanceClock(time.Hour)
	s.expectReport("1/6 0/0")
}

// An interim analysis gives its last unit the follow-up period for the first step, and then the whole window.
func TestFunnel_interimAnalysis(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, withPlannedFunnel, func(s *story) {
		a, b := s.exposeNewUnits("a", 100), s.exposeNewUnits("b", 100)
		s.advanceClock(23 * time.Hour)
		s.enterFunnel(a, b)
		if plan := s.readCurrentReport().Method.Plan; plan.Pending == nil {
			s.t.Errorf("no analysis waits for the windows: %+v", plan)
		}
		s.advanceClock(3*time.Hour + time.Second)
		s.expectReport("50/100 50/100", "interim 4 of 4: 200 units")
	})
}

// The stored analyses and final results of earlier releases counted all units of a funnel, and keep their figures.
func TestFunnel_storedByEarlierRelease(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		withPlannedFunnel(d)
		d.Metrics = append(d.Metrics, experiment.Metric{Key: "soon", Kind: experiment.MetricConversion, Event: "purchase", Window: d.Metrics[0].Window, Observed: true})
	})
	s.enterFunnel(s.exposeNewUnits("a", 100), s.exposeNewUnits("b", 100))
	s.advanceClock(2 * day)
	s.enterFunnel(s.exposeNewUnits("a", 20), s.exposeNewUnits("b", 20))
	s.moveToState(experiment.StateStopped)
	s.moveEventsOut()
	s.expectReport("50/100 50/100", "events were archived")

	const releasedBasis = "76b2617d25db668de6e34ac4ce0d471a5316955d9e31001e4eb265c43e897f51"
	s.exec(`UPDATE interim_analysis SET analysis = analysis #- '{goals,bought,mature}', basis = $1`, releasedBasis)
	s.exec(`UPDATE frozen_result SET result = (result::jsonb #- '{sums,bought,mature}')::json`)
	r := s.expectReport("50/120 50/120", "interim 4 of 4: 200 units")
	if interim, soon := r.Analyses[0].Metrics[0].Results[0], r.Metrics[1].Results[0]; interim.Units != 100 || soon.Units != 100 {
		t.Errorf("the interim analysis has %d units of a, and the other metric has %d, want 100", interim.Units, soon.Units)
	}
}

// The incremental aggregates of a funnel count all units, also after their conversion.
func TestFunnel_frozenAggregates(t *testing.T) {
	t.Parallel()
	s := newUpgradeStory(t, withFunnel)
	s.enterFunnel(s.exposeNewUnits("a", 10), s.exposeNewUnits("b", 10))
	s.moveToState(experiment.StateStopped)
	s.moveEventsOut()
	s.exec(`
DELETE FROM frozen_result;
INSERT INTO kept_count SELECT id, treatment, 2, 10, 10, 0, 0, 0, '', '', '2025-06-01T01:00Z' FROM run, generate_series(0, 1) treatment;
INSERT INTO kept_sum SELECT id, 0, treatment, '2', 5, 5, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0 FROM run, generate_series(0, 1) treatment`)
	s.exec(`INSERT INTO kept_run SELECT id, $1, now(), true FROM run`,
		`{"form": 5, "metrics": [{"key": "bought", "kind": "funnel", "event": "purchase", "steps": ["rounds"], "window": {"to_hours": 12}}]}`)
	s.expectReport("5/10 5/10", "events were archived")
	if !s.dropAggregates() {
		t.Error("the aggregates were not dropped")
	}
	s.expectReport("5/10 5/10", "events were archived")
}

// A final result remembers that no window had closed.
func TestFunnel_finalResultWithOpenWindows(t *testing.T) {
	t.Parallel()
	s := newStory(t, withFunnel)
	s.enterFunnel(s.exposeNewUnits("a", 10), s.exposeNewUnits("b", 10))
	s.moveToState(experiment.StateStopped)
	s.moveEventsOut()
	s.expectReport("0/0 0/0", "events were archived", "20 units whose metric window was still open at the stop")
}

func TestFunnel_countsExcludedEventsOfTheLastStep(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, withFunnel, func(s *story) {
		a, b := s.exposeNewUnits("a", 20), s.exposeNewUnits("b", 20)
		s.recordPurchases(s.now().Add(-time.Hour), a[:3]...)
		s.enterFunnel(a, b)
		s.advanceClock(4 * time.Hour)
		if got := s.expectReport("10/20 10/20").Metrics[0].LeftOut; got != (content.LeftOutEvents{BeforeExposure: 3}) {
			s.t.Errorf("the funnel excludes %+v, want 3 events before the exposure", got)
		}
	})
}

// Many exports drop the fraction of a second, so a step from a file can seem to precede the step that led to it.
func TestFunnel_stepInWholeSeconds(t *testing.T) {
	t.Parallel()
	withSteps := func(d *experiment.Definition) {
		d.Metrics[0].Kind, d.Metrics[0].Steps = experiment.MetricFunnel, &experiment.Steps{"rounds", "basket"}
	}
	runOnBothEngines(t, withSteps, func(s *story) {
		for _, milliseconds := range [][3]int{{1700, 1800, 1000}, {1700, 1000, 1000}, {1700, 1800, 0}, {1700, 1000, 1500}, {1700, 1600, 3000}} {
			id := s.exposeNewUnits("a", 1)[0]
			at := func(step int) time.Time { return s.now().Add(time.Duration(milliseconds[step]) * time.Millisecond) }
			s.importEvents(s.t, newRoundsEvent(id, at(0), 1), experiment.Event{Unit: unit(id), Type: "basket", OccurredAt: at(1)}, purchase(id, at(2), 100, "EUR"))
		}
		s.advanceClock(time.Hour)
		if got := s.expectReport("2/5 0/0").Metrics[0].Results[0].Steps; !slices.Equal(got, []int64{5, 4, 2}) {
			s.t.Errorf("the steps are %v", got)
		}
	})
}

func TestReport_namesAMisspelledStepOrDenominator(t *testing.T) {
	t.Parallel()
	withTypos := func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{
			{Key: "first", Kind: experiment.MetricFunnel, Steps: &experiment.Steps{"ronds"}, Event: "purchase"},
			{Key: "middle", Kind: experiment.MetricFunnel, Steps: &experiment.Steps{"rounds", "ronds"}, Event: "purchase"},
			{Key: "last", Kind: experiment.MetricFunnel, Steps: &experiment.Steps{"rounds"}, Event: "ronds"},
			{Key: "ratio", Kind: experiment.MetricCount, Event: "purchase", Per: "ronds"},
		}
	}
	runOnBothEngines(t, withTypos, func(s *story) {
		s.enterFunnel(s.exposeNewUnits("a", 20), s.exposeNewUnits("b", 20))
		s.advanceClock(time.Hour)
		history := testkit.Must(s.History(s.t.Context(), "button", content.HistoryQuery{}))(s.t)
		for i, m := range s.readCurrentReport().Metrics {
			const want = `no event "ronds" was ever received; the known event types are rounds, purchase`
			if m.Problem != want || history.Metrics[i].Problem != want {
				s.t.Errorf("%s has the problem %q, and in the history %q", m.Metric, m.Problem, history.Metrics[i].Problem)
			}
		}
	})
}

// In b, an order has the start of the transaction that has tracked the preceding step.
func TestFunnel_warnsOfStepsInTheWrongOrder(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, withFunnel, func(s *story) {
		expect := func(treatment string, delay time.Duration, want ...string) {
			var events []experiment.Event
			for _, id := range s.exposeNewUnits(treatment, 30) {
				at := s.now().Add(2*time.Hour + 500*time.Millisecond)
				events = append(events, newRoundsEvent(id, at, 1), purchase(id, at.Add(delay), 100, "EUR"))
			}
			s.advanceClock(day)
			s.importEvents(s.t, events...)
			if got := s.readCurrentReport().DisorderedFunnels; !slices.Equal(got, want) {
				s.t.Errorf("with purchases %v after the step, the funnels %q are disordered, want %q", delay, got, want)
			}
		}
		expect("a", time.Millisecond)
		expect("a", -time.Hour)
		expect("b", -time.Millisecond, s.d.Metrics[0].Key)
		expectText(s.t, s.readCurrentReport(), "only because a step is dated a few seconds before")
	})
}

func TestFunnel_warnsOfAStepThatHasOnlyADate(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, withFunnel, func(s *story) {
		a, b, midnight := s.exposeNewUnits("a", 30), s.exposeNewUnits("b", 30), s.now().Truncate(day).Add(2*day)
		s.advanceClock(4 * day)
		expect := func(ids []string, purchasedAt time.Time, want ...string) {
			var events []experiment.Event
			for _, id := range ids {
				events = append(events, newRoundsEvent(id, midnight.Add(14*time.Hour+time.Second), 1), purchase(id, purchasedAt, 100, "EUR"))
			}
			s.importEvents(s.t, events...)
			if got := s.readCurrentReport().DisorderedFunnels; !slices.Equal(got, want) {
				s.t.Errorf("with purchases at %v, the funnels %q are disordered, want %q", purchasedAt, got, want)
			}
		}
		expect(a, midnight.Add(-day))
		expect(b, midnight, s.d.Metrics[0].Key)
	})
}
