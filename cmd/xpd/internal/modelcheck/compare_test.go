package modelcheck

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/internal/shopmodel"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// metricsJSON has every kind and option. xpd and the model each parse the text.
const metricsJSON = `[
{"key": "buyers", "kind": "conversion", "event": "purchase"},
{"key": "orders", "kind": "count", "event": "purchase"},
{"key": "sales", "kind": "sales", "event": "purchase"},
{"key": "discounts", "kind": "discounts", "event": "purchase"},
{"key": "order_value", "kind": "sales", "event": "purchase", "per": "purchase", "cap": 9000},
{"key": "mobile_sales_per_session", "kind": "sales", "event": "purchase", "per": "session", "where": {"device": "mobile"}},
{"key": "capped_sales_per_view", "kind": "sales", "event": "purchase", "per": "view", "cap_quantile": 0.875},
{"key": "mobile_views_per_order", "kind": "count", "event": "view", "per": "purchase", "where": {"device": "mobile"}},
{"key": "plan_orders", "kind": "count", "event": "purchase", "where": {"plan": "1.50"}},
{"key": "early_sales", "kind": "sales", "event": "purchase", "window": {"to_hours": 72}, "cap": 12000},
{"key": "adjusted_sales", "kind": "sales", "event": "purchase", "baseline_days": 30},
{"key": "capped_sales", "kind": "sales", "event": "purchase", "cap_quantile": 0.875},
{"key": "ratings", "kind": "mean", "event": "rating", "baseline_days": 7, "skip_unsigned": true},
{"key": "average_rating", "kind": "mean", "event": "rating", "per": "rating"},
{"key": "member_rating", "kind": "mean", "event": "rating", "per": "rating", "where": {"member": true}, "cap_quantile": 0.75},
{"key": "version_views", "kind": "count", "event": "view", "where": {"version": "2.10"}},
{"key": "zip_visitors", "kind": "conversion", "event": "session", "where": {"zip": "10115"}},
{"key": "zip_views_per_session", "kind": "count", "event": "view", "per": "session", "where": {"zip": 10115, "device": "mobile"},
	"window": {"to_hours": 120}, "skip_unsigned": true},
{"key": "returning", "kind": "retention", "event": "session", "window": {"from_hours": 24, "to_hours": 96}},
{"key": "checkout", "kind": "funnel", "steps": ["session"], "event": "purchase", "where": {"device": "mobile"}},
{"key": "quick_rating", "kind": "funnel", "steps": ["view", "rating"], "event": "view", "window": {"to_hours": 36}},
{"key": "top_rating", "kind": "quantile", "event": "rating", "quantile": 0.875, "where": {"version": 2.1}, "skip_unsigned": true}
]`

// check is a report that the test compares with the model.
type check struct {
	name     string
	round    int
	settings content.Settings
}

// dateRange returns a range that starts and ends within rounds, so that a time of change differs from the time of its arrival.
func dateRange(fromRound, toRound int) content.DateRange {
	const offset = 36*time.Hour + 5*time.Minute
	return content.DateRange{From: endOfRound(fromRound).Add(-offset), To: endOfRound(toRound).Add(-offset)}
}

var checks = []check{
	{"live", liveRound, content.Settings{}},
	{"archived", lateArchiveRound, content.Settings{}},
	{"stopped", lastRound, content.Settings{By: "version"}},
	{"range", lastRound, content.Settings{DateRange: dateRange(startRound+1, stopRound-1), Days: 2}},
	{"cutoff while archived", lastRound, content.Settings{AfterStop: 9*day + 12*time.Hour}},
	{"after-stop", lastRound, content.Settings{AfterStop: 13*day + 12*time.Hour, Tolerance: new(6*time.Hour + 2*time.Minute)}},
}

// withHistories adds a copy of each check whose tolerance covers the baselines. A wrong baseline changes the CUPED estimates of all
// groups, but in such a report it changes only its own group's values.
func withHistories(checks []check) []check {
	all := slices.Clone(checks)
	for _, c := range checks {
		if c.round != lateArchiveRound { // A final result has no other settings.
			c.name, c.settings.Tolerance = c.name+" with history", new(60*day)
			all = append(all, c)
		}
	}
	return all
}

func (c check) scope() shopmodel.Scope {
	s := shopmodel.Scope{
		Now: endOfRound(c.round), AfterStop: c.settings.AfterStop, Tolerance: time.Minute, From: c.settings.DateRange.From, To: c.settings.DateRange.To,
	}
	if c.round >= stopRound {
		s.Stop = stoppedAt
	}
	if c.settings.Tolerance != nil {
		s.Tolerance = *c.settings.Tolerance
	}
	return s
}

// mismatch is a figure on which xpd and the model disagree.
type mismatch struct {
	group     group
	where     string // the check, the engine, and the segment or day
	metric    shopmodel.Metric
	figure    string
	got, want float64
}

func (m mismatch) String() string {
	return fmt.Sprintf("%s: metric %s %s: %s is %v, but the model has %v", m.where, m.metric.Key, m.metric.Currency, m.figure, m.got, m.want)
}

// isLocal reports whether the figure depends only on the group's own stories.
func (m mismatch) isLocal() bool { return m.metric.CapQuantile == 0 && m.figure != adjustedFigure }

const adjustedFigure = "the adjusted difference"

// comparison compares the results of one report.
type comparison struct {
	groups  []group
	scope   shopmodel.Scope
	metrics []shopmodel.Metric
	found   []mismatch
}

func (f *fixture) compare(c check, groups []group, stories []assignedStory) []mismatch {
	var units []shopmodel.Unit
	for _, s := range stories {
		units = append(units, s.Units(c.scope())...)
	}
	cmp := comparison{groups: groups, scope: c.scope()}
	for _, m := range convert[[]shopmodel.Metric](f.t, json.RawMessage(metricsJSON)) {
		currencies := []string{""}
		if m.IsMoney() {
			currencies = []string{"EUR", "USD"}
		}
		for _, m.Currency = range currencies {
			cmp.metrics = append(cmp.metrics, m.WithCapOf(units, cmp.scope))
		}
	}
	engines := slices.Sorted(maps.Keys(f.reporters))
	reports := make([]content.Report, len(engines))
	var readers errgroup.Group
	for i, engine := range engines {
		readers.Go(func() (err error) {
			reports[i], err = f.reporters[engine].ReportWith(f.t.Context(), experimentKey, c.settings)
			return err
		})
	}
	testkit.NoError(f.t, readers.Wait())
	for i, engine := range engines {
		r := reports[i]
		if isFinal := len(f.archive) > 0; r.MovedOut != isFinal || !isFinal && r.Engine != engine {
			f.t.Errorf("report %s: got the engine %q and moved_out %t, want %s and %t", c.name, r.Engine, r.MovedOut, engine, isFinal)
		}
		where := fmt.Sprintf("report %s from %s", c.name, engine)
		cmp.compareMetrics(where, r.Metrics, cmp.metrics, units)
		if c.settings.By != "" {
			cmp.compareSegments(where, r.Segments, c.settings.By, units)
		}
		for d := range c.settings.Days {
			cmp.compareDay(where, r.Days, d, units)
		}
	}
	return cmp.found
}

func (c *comparison) compareSegments(where string, segments []content.Segment, property string, units []shopmodel.Unit) {
	got, want := map[string][]content.Metric{}, map[string][]shopmodel.Unit{}
	for _, s := range segments {
		got[s.Segment], want[s.Segment] = s.Metrics, nil
	}
	for _, u := range units {
		want[u.Segment(property)] = append(want[u.Segment(property)], u)
	}
	for _, value := range slices.Sorted(maps.Keys(want)) {
		c.compareMetrics(fmt.Sprintf("%s, %s %q", where, property, value), got[value], c.metrics, want[value])
	}
}

// compareDay treats a day after the exposure as a window.
func (c *comparison) compareDay(where string, days []content.Day, number int, units []shopmodel.Unit) {
	var got []content.Metric
	if number < len(days) {
		got = days[number].Metrics
	}
	var metrics []shopmodel.Metric
	for _, m := range c.metrics {
		if m.Window == nil && m.Kind != "funnel" && m.Kind != "quantile" {
			m.Window = &shopmodel.Window{FromHours: 24 * float64(number), ToHours: 24 * float64(number+1)}
			metrics = append(metrics, m)
		}
	}
	c.compareMetrics(fmt.Sprint(where, ", day ", number), got, metrics, units)
}

func (c *comparison) compareMetrics(where string, got []content.Metric, metrics []shopmodel.Metric, units []shopmodel.Unit) {
	for _, m := range metrics {
		results, want := findResults(got, m), m.Evaluate(units, c.scope)
		if results == nil && m.IsMoney() && !hasAmounts(want) {
			continue // A report omits a currency without sales.
		}
		for _, g := range c.groups {
			c.compareResult(mismatch{group: g, where: where, metric: m}, results[g.treatment], want)
		}
	}
}

func hasAmounts(results map[string]shopmodel.Result) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(results)), func(r shopmodel.Result) bool { return r.Converted > 0 || r.Value < 0 })
}

// findResults returns a metric's results by treatment, or nil.
func findResults(metrics []content.Metric, m shopmodel.Metric) (byTreatment map[string]content.Result) {
	for _, reported := range metrics {
		for _, in := range append(reported.Others, content.InCurrency{Currency: reported.Currency, Results: reported.Results}) {
			if reported.Metric == m.Key && in.Currency == m.Currency {
				byTreatment = map[string]content.Result{}
				for _, r := range in.Results {
					byTreatment[r.Treatment] = r
				}
			}
		}
	}
	return byTreatment
}

func (c *comparison) compareResult(m mismatch, got content.Result, all map[string]shopmodel.Result) {
	expect := func(name string, got, want float64) {
		isEqual := math.Abs(got-want) <= 1e-8*max(1, math.Abs(want)) || math.IsNaN(got) && math.IsNaN(want)
		if !isEqual {
			m.figure, m.got, m.want = name, got, want
			c.found = append(c.found, m)
		}
	}
	want := all[m.group.treatment]
	if expect("units", float64(got.Units), float64(want.Units)); want.Units == 0 {
		return
	}
	expect("the value", toFloat(got.Value), want.Value)
	if m.metric.Per == "" { // The manual does not define this count for a ratio.
		expect("converted", float64(got.Converted), float64(want.Converted))
	}
	expect("capped", float64(got.Capped), float64(want.Capped))
	if !math.IsNaN(want.Variance) {
		expect("the variance", toFloat(got.Variance), want.Variance)
	}
	if got.Comparison != nil && got.Comparison.Adjusted != nil {
		expect(adjustedFigure, toFloat(got.Comparison.Adjusted.Difference.Estimate), want.Adjusted-all[c.groups[0].treatment].Adjusted)
	}
}

func toFloat(n figure.Number) float64 {
	if !n.Defined {
		return math.NaN()
	}
	return n.Value
}
