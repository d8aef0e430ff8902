package report_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report"
)

// order is a purchase that names its order.
func order(id, name string, at time.Time, total int64) experiment.Event {
	e := purchase(id, at, total, "EUR")
	e.Order = name
	return e
}

// TestReport_orders: only the final total of an order counts.
func TestReport_orders(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.define(t, nil, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	at := time.Now().Add(-time.Hour).Truncate(time.Microsecond)
	later, last := at.Add(time.Minute), at.Add(2*time.Minute)
	f.assign(t, "blue", at, "corrected", "refunded in part", "old")
	f.assign(t, "green", at, "cancelled", "refunded", "plain")
	discounted := order("corrected", "1", later, 900)
	discounted.Discounts = new(int64(100))
	takenBack := order("refunded in part", "2", later, -300)
	takenBack.Discounts = new(int64(-50))
	f.record(t, order("corrected", "1", at, 5000), discounted, // 800
		order("refunded in part", "2", at, 1000), takenBack, // 750
		order("old", "3", at.Add(-time.Hour), 700), order("old", "3", later, -700), order("old", "3", last, 600), // before the exposure
		order("old", "of another tool", later, -9999),
		order("cancelled", "4", at, 400), order("cancelled", "4", later, 0),
		order("refunded", "5", at, 400), order("refunded", "5", later, -100), order("refunded", "5", last, -300),
		purchase("plain", at, 0, "EUR"), purchase("plain", at, 500, "EUR"), purchase("plain", later, -200, "EUR"), // 300
		order("plain", "1", later, 50), // the order of another unit has the same id
	)
	r := f.report(t)
	buyers, sales := r.Metrics[0], r.Metrics[1]
	if buyers.Results[0].Converted != 2 || buyers.Results[1].Converted != 1 {
		t.Errorf("buyers = %+v, want 2 and 1", buyers.Results)
	}
	if got := [2]float64{3 * sales.Results[0].Value.Value, 3 * sales.Results[1].Value.Value}; got != [2]float64{1550, 350} {
		t.Errorf("sales = %v, want 1550 and 350", got)
	}
	want := report.LeftOutEvents{BeforeExposure: 3, Corrected: 2, Cancelled: 2, WithoutOrder: 1}
	if diff := cmp.Diff(want, sales.LeftOut); diff != "" {
		t.Errorf("left out (-want +got):\n%s", diff)
	}
}

// The planner statistics also list the types of voided events, but only once the table has been analyzed.
func TestReport_neverReceivedOmitsVoidedEvents(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) { d.Metrics[0].Event = "purchse" })
	s.wave(20, 5, 5)
	s.exec(`INSERT INTO event (id, unit_key, type, occurred_at, received_at)
SELECT gen_random_uuid(), gen_random_uuid(), '(visit)', now(), now() FROM generate_series(1, 50)`)
	s.exec(`ANALYZE event`)
	if got := s.read().Metrics[0].Problem; !strings.HasSuffix(got, "the known event types are purchase") {
		t.Errorf("problem = %q, want only the type purchase", got)
	}
}

func TestReport_neverReceived(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.define(t, []experiment.Metric{
		{Key: "bought", Kind: experiment.MetricConversion, Event: "purchse"},
		{Key: "rounds", Kind: experiment.MetricMean, Event: "rounds"},
	}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	at := time.Now().Add(-time.Hour)
	f.assign(t, "blue", at, "b1")
	f.assign(t, "green", at, "g1")
	if got := f.report(t).Metrics[0].Problem; got != `no event "purchse" was ever received; the database has no events of any type` {
		t.Errorf("problem = %q before any event", got)
	}
	f.record(t, purchase("b1", at, 100, "EUR"), valued("somebody else", at, 1))
	r := f.report(t)
	if got := r.Metrics[0].Problem; got != `no event "purchse" was ever received; the known event types are purchase, rounds` {
		t.Errorf("problem = %q, want the names that there are, the nearest first", got)
	}
	if !strings.Contains(r.Answer, "purchse") || r.Winner != "" {
		t.Errorf("answer = %q, %q", r.Answer, r.Winner)
	}
	if got := r.Metrics[1]; got.Problem != "" || got.Results[0].Value.Value != 0 {
		t.Errorf("of an event that others had: %+v, want 0", got)
	}
}

// A filter chooses orders, with all that becomes of them.
func TestReport_filteredOrders(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	on := func(device string) *experiment.Conditions {
		return &experiment.Conditions{"device": experiment.StringValue(device)}
	}
	f.define(t, []experiment.Metric{
		{Key: "all", Kind: experiment.MetricSales, Event: "purchase"},
		{Key: "mobile", Kind: experiment.MetricSales, Event: "purchase", Where: on("mobile")},
		{Key: "desktop", Kind: experiment.MetricSales, Event: "purchase", Where: on("desktop")},
		{Key: "orders", Kind: experiment.MetricCount, Event: "purchase", Where: on("mobile")},
	}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	at := time.Now().Add(-3 * time.Hour)
	later := at.Add(time.Hour)
	f.assign(t, "blue", at, "ann")
	from := func(device, name string, at time.Time, total int64) experiment.Event {
		e := order("ann", name, at, total)
		e.Properties = *on(device)
		return e
	}
	f.record(t,
		from("mobile", "cancelled", at, 7), order("ann", "cancelled", later, 0),
		from("mobile", "refunded", at, 5), order("ann", "refunded", later, -4),
		from("mobile", "corrected at a desk", at, 7), from("desktop", "corrected at a desk", later, 10),
		order("ann", "told later", at, 7), from("mobile", "told later", later, 100),
		from("desktop", "another", at, 1000), order("ann", "unknown", at, 10_000),
	)
	for i, m := range f.report(t).Metrics {
		if got, want := m.Results[0].Value.Value, []float64{11_111, 111, 1000, 3}[i]; got != want {
			t.Errorf("%s = %v, want %v", m.Metric, got, want)
		}
	}
}

// An event takes one step of a funnel, and an order that came to nothing takes none.
func TestReport_funnelSteps(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.define(t, []experiment.Metric{
		{Key: "thrice", Kind: experiment.MetricFunnel, Steps: &experiment.Steps{"rounds", "rounds"}, Event: "rounds"},
		{Key: "back", Kind: experiment.MetricFunnel, Steps: &experiment.Steps{"rounds", "purchase"}, Event: "rounds"},
		{Key: "again", Kind: experiment.MetricFunnel, Steps: &experiment.Steps{"purchase"}, Event: "purchase"},
	}, map[string]int{"blue": 1, "green": 1}, "blue", "green")
	f.start(t)
	at := time.Now().Add(-3 * time.Hour)
	later := at.Add(time.Hour)
	f.assign(t, "blue", at, "once", "twice", "thrice")
	f.record(t,
		valued("once", at, 1), order("once", "corrected", at, 5), order("once", "corrected", later, 4),
		valued("twice", at, 1), valued("twice", later, 1), order("twice", "cancelled", at, 5), order("twice", "cancelled", later, 0),
		valued("thrice", at, 1), valued("thrice", at, 1), valued("thrice", at, 1), purchase("thrice", at, 5, "EUR"), purchase("thrice", at, 5, "EUR"),
	)
	for i, m := range f.report(t).Metrics {
		if diff := cmp.Diff([][]int64{{3, 2, 1}, {3, 2, 1}, {2, 1}}[i], m.Results[0].Steps); diff != "" {
			t.Errorf("steps of %s (-want +got):\n%s", m.Metric, diff)
		}
	}
}
