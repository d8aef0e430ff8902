package report_test

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

func TestText_showsWatermarkOfStoredResult(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.Reporter = s.runReporter(t, report.Options{StoreAbove: 1, Now: s.now})
	s.wave(100, 10, 12)
	s.read()
	s.wait(time.Minute)
	expectText(t, s.report(t), "Data as of 2025-06-01 02:00:00 UTC. Data that arrived later", "The results are 1 minute behind.")
}

// After a change of the weights, the outlook and the power calculation use the values that the table shows.
func TestOutlook_afterNewWeights(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.wave(400, 80, 100)
	s.revise(func(d *experiment.Definition) { d.Treatments[1].Weight = 9 })
	s.buy(s.now(), slices.Concat(s.expose("a", 100)[:4], s.expose("b", 900)[:45])...)
	r, err := s.ReportWith(t.Context(), "button", report.Settings{Outlook: true})
	s.must(err)
	if seen := r.Outlook.Seen; math.Abs(seen.Value-0.25) > 1e-9 {
		t.Errorf("the outlook has a lift of %v, want that of the table, 0.25", seen)
	}
	plan, err := s.Power(t.Context(), content.PowerQuery{Experiment: "button", Lift: 0.1})
	s.must(err)
	if got, want := *plan.Question.Rate, r.Metrics[0].Results[0].Shown().Value; math.Abs(got-want) > 1e-9 {
		t.Errorf("the power calculation takes %v for the control, want %v", got, want)
	}
}

func TestBreakdown_warnsOfAPropertyThatCameLate(t *testing.T) {
	t.Parallel()
	onBothPaths(t, nil, func(s *story) {
		at := s.now()
		var events []experiment.Event
		add := func(e experiment.Event, property string) {
			e.Properties = map[string]experiment.Value{property: experiment.StringValue("x")}
			events = append(events, e)
		}
		for i, id := range slices.Concat(s.expose("a", 50), s.expose("b", 50)) {
			add(valued(id, at.Add(time.Second), 1), "device") // late, but everybody has it
			switch i % 5 {
			case 0:
				add(purchase(id, at, 100, "EUR"), "payment") // an outcome with the time of the exposure
			case 1:
				add(valued(id, at.Add(time.Minute), 1), "coupon")
			case 2:
				add(valued(id, at.Add(-time.Hour), 1), "country")
			}
		}
		s.record(s.t, events...)
		s.wait(time.Hour)
		for property, warns := range map[string]bool{"payment": true, "coupon": true, "country": false, "device": false} {
			r, err := s.ReportWith(s.t.Context(), "button", report.Settings{By: property})
			s.must(err)
			if strings.Contains(strings.Join(r.Warnings, " "), property+" arrived with the outcome or after the exposure") != warns {
				s.t.Errorf("by %s, the warnings are %q", property, r.Warnings)
			}
		}
	})
}

func TestHoldout_saysWhatHappenedFirst(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	put := func(d experiment.Domain) {
		t.Helper()
		s.wait(day)
		d.Key = experiment.EveryoneDomain
		_, err := s.PutDomain(t.Context(), d, 0)
		s.must(err)
		s.wait(day)
		var events []experiment.Event
		for i, id := range units("visitor", 400) {
			if events = append(events, valued(id, s.now(), 1)); i%4 == 0 {
				events = append(events, purchase(id, s.now(), 100, "EUR"))
			}
		}
		s.record(t, events...)
		s.wait(time.Hour)
	}
	expect := func(from, answer string) {
		t.Helper()
		r, err := s.Holdout(t.Context(), content.HoldoutQuery{Domain: experiment.EveryoneDomain, From: from})
		if s.must(err); !strings.HasPrefix(r.Answer, answer) {
			t.Errorf("from %s, the answer is %q, want %q", from, r.Answer, answer)
		}
	}
	put(experiment.Domain{Holdout: 2000})
	expect("2025-06-01", "Unreliable result: the time range begins before the holdout was created on 2025-06-02")
	put(experiment.Domain{Holdout: 2000, Description: "changes nobody's treatment"})
	expect("2025-06-03", "No winner yet")
	put(experiment.Domain{Holdout: 5000})
	expect("2025-06-03", "Unreliable result: the holdout was changed on 2025-06-06")
}

func TestLabels(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) {
		d.PlannedUnits = 1000
		d.Metrics = append(d.Metrics, experiment.Metric{Key: "err", Kind: experiment.MetricConversion, Event: "err", Guardrail: true})
	})
	s.wave(175, 20, 25)
	s.wait(2 * day)
	s.move(experiment.StateStopped)
	r, err := s.ReportWith(t.Context(), "button", report.Settings{Days: 1})
	s.must(err)
	expectText(t, r, "(35 %). The goal metrics show the final analysis", "(day 1 is the first 24 hours) 1 a 11.4 %")
	if got := r.Metrics[1].Caption("user"); got != "Share of users with an err" {
		t.Errorf("the caption is %q", got)
	}
}
