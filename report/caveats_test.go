package report_test

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

func TestText_showsWatermarkOfStoredResult(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.Reporter = s.runReporter(t, report.Options{StoreAbove: 1, Now: s.now})
	s.simulateWave(100, 10, 12)
	s.readCurrentReport()
	s.addLiveTraffic()
	s.advanceClock(time.Minute)
	expectText(t, s.readReport(t), "Data as of 2025-06-01 02:00:00 UTC. Data that arrived later", "The results are 1 minute behind.")
}

// After a change of the weights, the outlook and the power calculation use the values that the table shows.
func TestOutlook_afterNewWeights(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.simulateWave(400, 80, 100)
	s.revise(func(d *experiment.Definition) { d.Treatments[1].Weight = 9 })
	s.recordPurchases(s.now(), slices.Concat(s.exposeNewUnits("a", 100)[:4], s.exposeNewUnits("b", 900)[:45])...)
	r, err := s.ReportWith(t.Context(), "button", report.Settings{Outlook: true})
	testkit.NoError(s.t, err)
	if seen := r.Outlook.Seen; math.Abs(seen.Value-0.25) > 1e-9 {
		t.Errorf("the outlook has a lift of %v, want that of the table, 0.25", seen)
	}
	plan, err := s.Power(t.Context(), content.PowerQuery{Experiment: "button", Lift: 0.1})
	testkit.NoError(s.t, err)
	if got, want := *plan.Question.Rate, r.Metrics[0].Results[0].Shown().Value; math.Abs(got-want) > 1e-9 {
		t.Errorf("the power calculation takes %v for the control, want %v", got, want)
	}
}

// Every unit orders three more times after a change of the weights. The stratified test ignores that, and so must the outlook.
func TestOutlook_ignoresTheVarianceBetweenPeriods(t *testing.T) {
	t.Parallel()
	detectableDifference := func(moreOrders int) float64 {
		s := newStory(t, countOrders)
		s.simulateWave(200, 100, 100)
		s.revise(func(d *experiment.Definition) { d.Treatments[1].Weight = 4 })
		a, b := s.exposeNewUnits("a", 100), s.exposeNewUnits("b", 400)
		s.recordPurchases(s.now(), slices.Concat(a[:50], b[:200], slices.Repeat(slices.Concat(a, b), moreOrders))...)
		r := testkit.Must(s.ReportWith(t.Context(), "button", report.Settings{Outlook: true}))(t)
		return r.Outlook.Detectable.Value * r.Metrics[0].Results[0].Shown().Value
	}
	if got, want := detectableDifference(3), detectableDifference(0); !(math.Abs(got/want-1) < 0.01) {
		t.Errorf("the detectable difference is %g orders, want %g", got, want)
	}
}

func TestReport_explainsAFilterThatEmptiesTheDenominator(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{{Key: "views", Kind: experiment.MetricCount, Event: "view", Filter: `category == "bag"`, Per: "visit"}}
	})
	var events []experiment.Event
	for _, id := range slices.Concat(s.exposeNewUnits("a", 50), s.exposeNewUnits("b", 50)) {
		for eventType, category := range map[string]string{"view": "bag", "visit": "hat"} {
			properties := map[string]experiment.Value{"category": experiment.StringValue(category)}
			events = append(events, experiment.Event{Unit: unit(id), Type: eventType, OccurredAt: s.now(), Properties: properties})
		}
	}
	s.importEvents(t, events...)
	s.advanceClock(time.Hour)
	expectText(t, s.readCurrentReport(), "the denominator is 0", "unless the metric has a per_filter")
}

func TestBreakdown_warnsOfAPropertyThatCameLate(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, nil, func(s *story) {
		at := s.now()
		var events []experiment.Event
		add := func(e experiment.Event, property string) {
			e.Properties = map[string]experiment.Value{property: experiment.StringValue("x")}
			events = append(events, e)
		}
		for i, id := range slices.Concat(s.exposeNewUnits("a", 50), s.exposeNewUnits("b", 50)) {
			add(newRoundsEvent(id, at.Add(time.Second), 1), "device") // This property arrives late, but every unit has it.
			chosen := newRoundsEvent(id, at.Add(time.Second), 1)      // Every unit has this property too, but the treatment affects it.
			chosen.Properties = map[string]experiment.Value{"plan": experiment.BoolValue(i < 60)}
			events = append(events, chosen)
			switch i % 5 {
			case 0:
				add(purchase(id, at, 100, "EUR"), "payment") // This outcome has the same time as the exposure.
			case 1:
				add(newRoundsEvent(id, at.Add(time.Minute), 1), "coupon")
			case 2:
				add(newRoundsEvent(id, at.Add(-time.Hour), 1), "country")
			}
		}
		s.importEvents(s.t, events...)
		s.advanceClock(time.Hour)
		for property, warns := range map[string]bool{"payment": true, "coupon": true, "country": false, "device": false, "plan": true} {
			r, err := s.ReportWith(s.t.Context(), "button", report.Settings{By: property})
			testkit.NoError(s.t, err)
			if strings.Contains(strings.Join(r.Warnings, " "), property+" arrived with the outcome or after the exposure") != warns {
				s.t.Errorf("by %s, the warnings are %q", property, r.Warnings)
			}
		}
	})
}

func TestHoldout_saysWhatHappenedFirst(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	putDomainAndRecordEvents := func(d experiment.Domain) {
		t.Helper()
		s.advanceClock(day)
		d.Key = experiment.EveryoneDomain
		_, err := s.PutDomain(t.Context(), d, 0)
		testkit.NoError(s.t, err)
		s.advanceClock(day)
		var events []experiment.Event
		for i, id := range units("visitor", 400) {
			if events = append(events, newRoundsEvent(id, s.now(), 1)); i%4 == 0 {
				events = append(events, purchase(id, s.now(), 100, "EUR"))
			}
		}
		s.importEvents(t, events...)
		s.advanceClock(time.Hour)
	}
	expectAnswer := func(from, answer string) {
		t.Helper()
		r, err := s.Holdout(t.Context(), content.HoldoutQuery{Domain: experiment.EveryoneDomain, From: from})
		if testkit.NoError(s.t, err); !strings.HasPrefix(r.Answer, answer) {
			t.Errorf("from %s, the answer is %q, want %q", from, r.Answer, answer)
		}
	}
	putDomainAndRecordEvents(experiment.Domain{Holdout: 2000})
	expectAnswer("2025-06-01", "Unreliable result: the time range begins before the holdout was created on 2025-06-02")
	putDomainAndRecordEvents(experiment.Domain{Holdout: 2000, Description: "changes nobody's treatment"})
	expectAnswer("2025-06-03", "No winner yet")
	putDomainAndRecordEvents(experiment.Domain{Holdout: 5000})
	expectAnswer("2025-06-03", "Unreliable result: the holdout was changed on 2025-06-06")
}

func TestLabels(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.PlannedUnits = 1000
		d.Metrics = append(d.Metrics, experiment.Metric{Key: "err", Kind: experiment.MetricConversion, Event: "err", Guardrail: true})
	})
	s.simulateWave(175, 20, 25)
	s.advanceClock(2 * day)
	s.moveToState(experiment.StateStopped)
	r, err := s.ReportWith(t.Context(), "button", report.Settings{Days: 1})
	testkit.NoError(s.t, err)
	expectText(t, r, "(35 %). The goal metrics show the final analysis", "(day 1 is the first 24 hours) 1 a 11.4 %")
	if got := r.Metrics[1].Caption("user"); got != "Share of users with an err" {
		t.Errorf("the caption is %q", got)
	}
}
