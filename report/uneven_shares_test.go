package report_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

func TestReport_warnsIfATreatmentCausesSignIns(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, func(*experiment.Definition) {}, func(s *story) {
		s.runStore(s.t)
		a, b := s.exposeNewUnits("a", 100), s.exposeNewUnits("b", 100)
		signIn := func(ids []string) {
			for _, id := range ids {
				s.mergeIdentities(s.t, id, "account of "+id)
			}
			s.advanceClock(time.Hour)
		}
		buyers := slices.Concat(a[:5], b[:40])
		s.recordPurchases(s.now(), buyers...)
		if signIn(buyers); s.readCurrentReport().UnevenMerges {
			s.t.Error("sign-ins at the checkout get a warning")
		}
		signIn(b[40:65])
		expectText(s.t, s.readCurrentReport(), "The share of the units that sign in depends on the treatment")
	})
}

// Only b asks its buyers to sign in, and so reveals their other orders.
func TestReport_warnsIfOneTreatmentMergesItsBuyers(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	s.runStore(t)
	a, b := s.exposeNewUnits("a", 300), s.exposeNewUnits("b", 300)
	s.recordPurchases(s.now(), slices.Concat(a[:30], b[:100])...)
	for _, id := range b[:100] {
		s.mergeIdentities(t, id, "account-"+id)
	}
	s.advanceClock(time.Hour)
	r := s.expectReport("30/300 100/300", "b beats a", "The share of the units that sign in depends on the treatment")
	if !strings.HasSuffix(r.Answer, "so read the warnings before you decide.") {
		t.Errorf("the answer is %q", r.Answer)
	}
}

// The second period has other weights, and more buyers in another currency in both treatments.
func TestReport_comparesCurrenciesWithinPeriods(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) { d.Metrics = salesMetrics() })
	for _, period := range []struct{ a, b, dollarsOneIn int }{{450, 50, 10}, {50, 450, 2}} {
		s.revise(func(d *experiment.Definition) { d.Treatments[0].Weight, d.Treatments[1].Weight = period.a, period.b })
		s.advanceClock(time.Hour)
		var events []experiment.Event
		for i, id := range slices.Concat(s.exposeNewUnits("a", period.a), s.exposeNewUnits("b", period.b)) {
			events = append(events, purchase(id, s.now(), int64(1000+i%7), map[bool]string{true: "USD", false: "EUR"}[i%period.dollarsOneIn == 0]))
		}
		s.importEvents(t, events...)
		s.advanceClock(time.Hour)
	}
	if r := s.readCurrentReport(); len(r.Warnings) > 0 {
		t.Errorf("equal treatments have the warnings %q", r.Warnings)
	}
}

// Every unit has an order from a month before, which must not hide the lost events.
func TestReport_warnsOfEventsThatOneTreatmentLoses(t *testing.T) {
	t.Parallel()
	withRounds := func(d *experiment.Definition) {
		d.Metrics = append(d.Metrics, experiment.Metric{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds"})
	}
	runOnBothEngines(t, withRounds, func(s *story) {
		start, a, b := s.now(), s.exposeNewUnits("a", 300), s.exposeNewUnits("b", 300)
		play := func(value *float64, ids []string) {
			var events []experiment.Event
			for _, id := range ids {
				events = append(events, newEvent(id, "rounds", start))
				events[len(events)-1].Value = value
			}
			s.importEvents(s.t, events...)
			s.advanceClock(time.Hour)
		}
		s.recordPurchases(start.Add(-30*24*time.Hour), slices.Concat(a, b)...)
		s.recordPurchases(start.Add(-3*24*time.Hour), slices.Concat(a, b)...) // With these purchases, the balance check passes.
		s.recordPurchases(start.Add(-5*time.Minute), slices.Concat(a[:30], b[:20])...)
		play(new(1.0), slices.Concat(a, b))
		play(nil, slices.Concat(a[:20], b[:30]))
		if r := s.readCurrentReport(); len(r.Warnings) > 0 {
			s.t.Errorf("exclusions in both treatments have the warnings %q", r.Warnings)
		}
		s.recordPurchases(start.Add(-5*time.Minute), a[30:70]...)
		play(nil, b[30:90])
		expectText(s.t, s.readCurrentReport(), "events without a value in rounds depends on the treatment", `"purchase" precede the exposure more often in one treatment`)
	})
}

func TestFilter_warnsOfAPropertyThatOneTreatmentLacks(t *testing.T) {
	t.Parallel()
	withMetrics := func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{
			{Key: "errors", Kind: experiment.MetricCount, Event: "request", Filter: `status >= 500`},
			{Key: "statuses", Kind: experiment.MetricDistinct, Event: "request", Property: "status"},
			{Key: "reported", Kind: experiment.MetricCount, Event: "request", Filter: `"status" in attributes`},
			{Key: "coupons", Kind: experiment.MetricCount, Event: "request", Filter: `coupon == "500"`},
		}
	}
	runOnBothEngines(t, withMetrics, func(s *story) {
		var events []experiment.Event
		for treatment, units := range map[string]map[string]int{"a": {"status": 200, "coupon": 20}, "b": {"status": 140, "coupon": 100}} {
			for i, id := range s.exposeNewUnits(treatment, 200) {
				e := newEvent(id, "request", s.now())
				e.Properties = map[string]experiment.Value{}
				for name, n := range units {
					if i < n {
						e.Properties[name] = experiment.StringValue("500")
					}
				}
				events = append(events, e)
			}
		}
		s.importEvents(s.t, events...)
		r := s.readCurrentReport()
		if expectText(s.t, r, "The metric errors reads the property status", "The metric statuses reads the property status"); len(r.Warnings) != 2 {
			s.t.Errorf("the warnings are %q", r.Warnings)
		}
	})
}
