package report_test

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// reportOnOneUnit returns the result of a metric, on each engine, for a treatment whose only unit u has the events.
func reportOnOneUnit(t *testing.T, m experiment.Metric, at time.Time, events ...experiment.Event) []report.Metric {
	t.Helper()
	f := newFixture(t)
	m.Key = "m"
	f.createDraft(t, []experiment.Metric{m}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	f.importExposures(t, "blue", at, "u")
	f.importEvents(t, events...)
	return []report.Metric{f.readReport(t).Metrics[0], f.withEngine(t).readReport(t).Metrics[0]}
}

func TestMetric_rules(t *testing.T) {
	t.Parallel()
	at := time.Now().Add(-time.Hour)
	on := func(eventType, device string) experiment.Event {
		e := experiment.Event{Unit: unit("u"), Type: eventType, OccurredAt: at}
		if device != "" {
			e.Properties = map[string]experiment.Value{"device": experiment.StringValue(device)}
		}
		return e
	}
	discounted := newOrder("u", "1", at, 10000)
	discounted.Discounts = new(int64(2000))
	mobile := &experiment.Conditions{"device": experiment.StringValue("mobile")}
	for name, c := range map[string]struct {
		metric experiment.Metric
		events []experiment.Event
		want   float64
	}{
		"an average omits events without a value": {
			experiment.Metric{Kind: experiment.MetricMean, Event: "rounds", Per: "rounds"},
			[]experiment.Event{newRoundsEvent("u", at, 4), newRoundsEvent("u", at, 5), on("rounds", ""), on("rounds", "")},
			4.5,
		},
		"a denominator omits events with another value": {
			experiment.Metric{Kind: experiment.MetricCount, Event: "click", Per: "session", Where: mobile},
			[]experiment.Event{on("click", "mobile"), on("click", "desktop"), on("click", ""), on("session", "mobile"), on("session", "desktop"), on("session", "")},
			0.5,
		},
		"a refund of the paid amount leaves no buyer": {
			experiment.Metric{Kind: experiment.MetricConversion, Event: "purchase"},
			[]experiment.Event{discounted, newOrder("u", "1", at, -8000)},
			0,
		},
		"a refund of the items total leaves no negative sales": {
			experiment.Metric{Kind: experiment.MetricSales, Event: "purchase"},
			[]experiment.Event{discounted, newOrder("u", "1", at, -10000), newOrder("u", "2", at, 300)},
			300,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, m := range reportOnOneUnit(t, c.metric, at, c.events...) {
				if got := m.Results[0].Value; !got.Defined || math.Abs(got.Value-c.want) > 1e-9 {
					t.Errorf("the value is %v, want %v", got, c.want)
				}
			}
		})
	}
}

func TestMetric_equalConstantsHaveNoVerdict(t *testing.T) {
	t.Parallel()
	f, at := newFixture(t), time.Now().Add(-time.Hour)
	f.createDraft(t, []experiment.Metric{{Key: "fee", Kind: experiment.MetricMean, Event: "rounds"}}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	for treatment, n := range map[string]int{"blue": 500, "green": 483} { // The means are 0.1 and 0.09999999999999999.
		var events []experiment.Event
		for _, id := range units(treatment, n) {
			events = append(events, newRoundsEvent(id, at, 0.1))
		}
		f.importExposures(t, treatment, at, units(treatment, n)...)
		f.importEvents(t, events...)
	}
	if r := f.readReport(t); r.Winner != "" || r.Metrics[0].Comparisons()[0].Decided() {
		t.Errorf("the answer is %q, want no verdict", r.Answer)
	}
}

func TestMetric_averageDoesNotConvertAUnitWithoutAValue(t *testing.T) {
	t.Parallel()
	at := time.Now().Add(-time.Hour)
	average := experiment.Metric{Kind: experiment.MetricMean, Event: "rounds", Per: "rounds"}
	for _, m := range reportOnOneUnit(t, average, at, experiment.Event{Unit: unit("u"), Type: "rounds", OccurredAt: at}) {
		if got := m.Results[0]; got.Units != 0 || got.Converted != 0 {
			t.Errorf("the average has %d units of which %d converted, want none", got.Units, got.Converted)
		}
	}
}

func TestMetric_explainsPurchasesWithoutAValue(t *testing.T) {
	t.Parallel()
	at := time.Now().Add(-time.Hour)
	median := experiment.Metric{Kind: experiment.MetricQuantile, Event: "purchase", Quantile: 0.5}
	for _, m := range reportOnOneUnit(t, median, at, newOrder("u", "1", at, 100), newOrder("u", "2", at, 300)) {
		if !strings.Contains(m.Problem, "use the kind sales") || m.LeftOut.WithoutValue != 2 {
			t.Errorf("the problem is %q and the excluded events are %+v, want advice and 2 events without a value", m.Problem, m.LeftOut)
		}
	}
}

func TestMetric_treatmentWithoutValuesDoesNotWin(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{{Key: "wait", Kind: experiment.MetricMean, Event: "rounds", LowerIsBetter: true}}
	})
	var events []experiment.Event
	for _, id := range s.exposeNewUnits("b", 200) {
		events = append(events, newEvent(id, "rounds", s.now()))
	}
	control := s.exposeNewUnits("a", 200)
	s.importEvents(t, events...)
	var file strings.Builder
	h := testkit.Must(s.History(t.Context(), "button", content.HistoryQuery{}))(t)
	if testkit.NoError(t, h.WriteSheet(&file)); h.Metrics[0].Problem == "" || strings.Contains(file.String(), "wait") {
		t.Errorf("without any values, the history has the problem %q and the file:\n%s", h.Metrics[0].Problem, &file)
	}
	if difference := s.readCurrentReport().Metrics[0].Comparisons()[0].Difference; difference.Estimate.Defined {
		t.Errorf("without any values, the difference is %+v", difference)
	}
	events = nil
	for i, id := range control {
		events = append(events, newRoundsEvent(id, s.now(), float64(200+i%9)))
	}
	s.importEvents(t, events...)
	if r := s.readCurrentReport(); r.Winner != "" || len(r.BeatControl) > 0 || !strings.Contains(r.Answer, `of the treatment b has a value`) {
		t.Errorf("the winner is %q, %v beat the control, and the answer is %q", r.Winner, r.BeatControl, r.Answer)
	}
}

func TestMetric_noWinnerBesideATreatmentWithoutData(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.Treatments = append(d.Treatments, experiment.Treatment{Key: "c", Weight: 1})
		d.Metrics = []experiment.Metric{{Key: "score", Kind: experiment.MetricMean, Event: "rounds", Per: "rounds"}}
	})
	var events []experiment.Event
	for bonus, treatment := range []string{"a", "b"} {
		for i, id := range s.exposeNewUnits(treatment, 200) {
			events = append(events, newRoundsEvent(id, s.now(), float64(10*bonus+i%9)))
		}
	}
	s.exposeNewUnits("c", 200)
	s.importEvents(t, events...)
	s.advanceClock(time.Hour)
	s.moveToState(experiment.StateStopped)
	if r := s.readCurrentReport(); r.Winner != "" || !strings.Contains(r.Answer, "better than c") {
		t.Errorf("the winner is %q, and the answer is %q", r.Winner, r.Answer)
	}
}

func TestMetric_explainsItsEmptyResult(t *testing.T) {
	t.Parallel()
	withMetrics := func(d *experiment.Definition) {
		d.KeepAttributes = []string{"plan"}
		d.Metrics = []experiment.Metric{
			{Key: "no_number", Kind: experiment.MetricMean, Event: "view", Property: "tier"},
			{Key: "misspelled", Kind: experiment.MetricDistinct, Event: "view", Property: "teir"},
			{Key: "share", Kind: experiment.MetricCount, Event: "view", Per: "view", Filter: `tier == "gold"`},
		}
	}
	s := newStory(t, withMetrics)
	s.importEvents(t, withTier(newEvent(s.exposeNewUnits("a", 1)[0], "view", s.now()), "gold"))
	r := s.readCurrentReport()
	if value := r.Metrics[0].Results[0].Value; value.Defined {
		t.Errorf("a mean without any number is %g", value.Value)
	}
	expectText(t, r, "The metric misspelled has no values to count", `these events have "tier"`, "The metric share is always 1")
	if _, err := s.ReportWith(t.Context(), "button", report.Settings{By: "plan"}); err == nil || !strings.Contains(err.Error(), "kept attribute") {
		t.Errorf("a breakdown by an attribute that no unit has returned %v", err)
	}
}

func TestMetric_countCannotLoseMoreThanEverything(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{{Key: "orders", Kind: experiment.MetricCount, Event: "purchase"}}
	})
	a, b := s.exposeNewUnits("a", 100), s.exposeNewUnits("b", 100)
	s.recordPurchases(s.now(), append(a[:60:60], b[:3]...)...)
	if lift := s.readCurrentReport().Metrics[0].Comparisons()[0].Intervals.Lift; !lift.Defined || lift.Low != -1 {
		t.Errorf("the lift's interval is %+v, want it to begin at -100 %%", lift)
	}
}
