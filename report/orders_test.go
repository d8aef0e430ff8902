package report_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report"
)

// newOrder returns a purchase event with an order ID.
func newOrder(id, name string, at time.Time, total int64) experiment.Event {
	e := purchase(id, at, total, "EUR")
	e.Order = name
	return e
}

// Only the final total of an order counts.
func TestReport_orders(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour).Truncate(time.Microsecond)
	later, last := at.Add(time.Minute), at.Add(2*time.Minute)
	f.importExposures(t, "blue", at, "corrected", "refunded in part", "old")
	f.importExposures(t, "green", at, "cancelled", "refunded", "plain")
	discounted := newOrder("corrected", "1", later, 900)
	discounted.Discounts = new(int64(100))
	takenBack := newOrder("refunded in part", "2", later, -300)
	takenBack.Discounts = new(int64(-50))
	f.importEvents(t, newOrder("corrected", "1", at, 5000), discounted, // The final total is 800.
		newOrder("refunded in part", "2", at, 1000), takenBack, // The final total is 750.
		newOrder("old", "3", at.Add(-time.Hour), 700), newOrder("old", "3", later, -700), newOrder("old", "3", last, 600), // The order precedes the exposure.
		newOrder("old", "of another tool", later, -9999),
		newOrder("cancelled", "4", at, 400), newOrder("cancelled", "4", later, 0),
		newOrder("refunded", "5", at, 400), newOrder("refunded", "5", later, -100), newOrder("refunded", "5", last, -300),
		purchase("plain", at, 0, "EUR"), purchase("plain", at, 500, "EUR"), purchase("plain", later, -200, "EUR"), // The total is 300.
		newOrder("plain", "1", later, 50), // Another unit has an order with the same ID.
	)
	r := f.readReport(t)
	buyers, sales := r.Metrics[0], r.Metrics[1]
	if buyers.Results[0].Converted != 2 || buyers.Results[1].Converted != 1 {
		t.Errorf("buyers = %+v, want 2 and 1", buyers.Results)
	}
	if got := [2]float64{3 * sales.Results[0].Value.Value, 3 * sales.Results[1].Value.Value}; got != [2]float64{1550, 350} {
		t.Errorf("sales = %v, want 1550 and 350", got)
	}
	want := report.LeftOutEvents{BeforeExposure: 3, Corrected: 2, Cancelled: 2, WithoutOrder: 1}
	if diff := cmp.Diff(want, sales.LeftOut); diff != "" {
		t.Errorf("excluded events (-want +got):\n%s", diff)
	}
}

func TestReport_refundInAnotherCurrencyKeepsTheOrder(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour)
	f.importExposures(t, "blue", at, "ann")
	refund := newOrder("ann", "1", at.Add(time.Minute), -1500)
	refund.Currency = "JPY"
	f.importEvents(t, newOrder("ann", "1", at, 1000), refund)
	if got := f.readReport(t).Metrics[1]; got.Currency != "EUR" || got.Results[0].Value.Value != 1000 {
		t.Errorf("sales = %v %s, want 1000 EUR", got.Results[0].Value.Value, got.Currency)
	}
}

// The planner statistics also list the types of voided events, but only once the table has been analyzed.
func TestReport_neverReceivedOmitsVoidedEvents(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) { d.Metrics[0].Event = "purchse" })
	s.simulateWave(20, 5, 5)
	s.exec(`INSERT INTO event (id, unit_key, type, occurred_at, received_at)
SELECT gen_random_uuid(), gen_random_uuid(), '(visit)', now(), now() FROM generate_series(1, 50)`)
	s.exec(`ANALYZE event`)
	if got := s.readCurrentReport().Metrics[0].Problem; !strings.HasSuffix(got, "the known event types are purchase") {
		t.Errorf("problem = %q, want only the type purchase", got)
	}
}

func TestReport_neverReceived(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, []experiment.Metric{
		{Key: "bought", Kind: experiment.MetricConversion, Event: "purchse"},
		{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds"},
	}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-time.Hour)
	f.importExposures(t, "blue", at, "b1")
	f.importExposures(t, "green", at, "g1")
	if got := f.readReport(t).Metrics[0].Problem; got != `no event "purchse" was ever received; the database has no events of any type` {
		t.Errorf("problem = %q before any event", got)
	}
	f.importEvents(t, purchase("b1", at, 100, "EUR"), newRoundsEvent("somebody else", at, 1))
	r := f.readReport(t)
	if got := r.Metrics[0].Problem; got != `no event "purchse" was ever received; the known event types are purchase, rounds` {
		t.Errorf("problem = %q, want the known event types, with the most similar first", got)
	}
	if !strings.Contains(r.Answer, "purchse") || r.Winner != "" {
		t.Errorf("answer = %q, %q", r.Answer, r.Winner)
	}
	if got := r.Metrics[1]; got.Problem != "" || got.Results[0].Value.Value != 0 {
		t.Errorf("metric of an event that only unexposed units sent = %+v, want 0", got)
	}
}

// A filter selects whole orders, including their corrections, refunds and cancellations.
func TestReport_filteredOrders(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	on := func(device string) *experiment.Conditions {
		return &experiment.Conditions{"device": experiment.StringValue(device)}
	}
	f.createDraft(t, []experiment.Metric{
		{Key: "all", Kind: experiment.MetricSales, Event: "purchase"},
		{Key: "mobile", Kind: experiment.MetricSales, Event: "purchase", Where: on("mobile")},
		{Key: "desktop", Kind: experiment.MetricSales, Event: "purchase", Where: on("desktop")},
		{Key: "orders", Kind: experiment.MetricCount, Event: "purchase", Where: on("mobile")},
	}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-3 * time.Hour)
	later := at.Add(time.Hour)
	f.importExposures(t, "blue", at, "ann")
	from := func(device, name string, at time.Time, total int64) experiment.Event {
		e := newOrder("ann", name, at, total)
		e.Properties = *on(device)
		return e
	}
	f.importEvents(t,
		from("mobile", "cancelled", at, 7), newOrder("ann", "cancelled", later, 0),
		from("mobile", "refunded", at, 5), newOrder("ann", "refunded", later, -4),
		from("mobile", "corrected at a desk", at, 7), from("desktop", "corrected at a desk", later, 10),
		newOrder("ann", "told later", at, 7), from("mobile", "told later", later, 100),
		from("desktop", "another", at, 1000), newOrder("ann", "unknown", at, 10_000),
	)
	for i, m := range f.readReport(t).Metrics {
		if got, want := m.Results[0].Value.Value, []float64{11_111, 111, 1000, 3}[i]; got != want {
			t.Errorf("%s = %v, want %v", m.Metric, got, want)
		}
	}
}

// One event completes only one funnel step, and a cancelled order completes no step.
func TestReport_funnelSteps(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.createDraft(t, []experiment.Metric{
		{Key: "thrice", Kind: experiment.MetricFunnel, Steps: &experiment.Steps{"rounds", "rounds"}, Event: "rounds"},
		{Key: "back", Kind: experiment.MetricFunnel, Steps: &experiment.Steps{"rounds", "purchase"}, Event: "rounds"},
		{Key: "again", Kind: experiment.MetricFunnel, Steps: &experiment.Steps{"purchase"}, Event: "purchase"},
	}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.startExperiment(t)
	at := time.Now().Add(-3 * time.Hour)
	later := at.Add(time.Hour)
	f.importExposures(t, "blue", at, "once", "twice", "thrice")
	f.importEvents(t,
		newRoundsEvent("once", at, 1), newOrder("once", "corrected", at, 5), newOrder("once", "corrected", later, 4),
		newRoundsEvent("twice", at, 1), newRoundsEvent("twice", later, 1), newOrder("twice", "cancelled", at, 5), newOrder("twice", "cancelled", later, 0),
		newRoundsEvent("thrice", at, 1), newRoundsEvent("thrice", at, 1), newRoundsEvent("thrice", at, 1), purchase("thrice", at, 5, "EUR"), purchase("thrice", at, 5, "EUR"),
	)
	for i, m := range f.readReport(t).Metrics {
		if diff := cmp.Diff([][]int64{{3, 2, 1}, {3, 2, 1}, {2, 1}}[i], m.Results[0].Steps); diff != "" {
			t.Errorf("steps of %s (-want +got):\n%s", m.Metric, diff)
		}
	}
}
