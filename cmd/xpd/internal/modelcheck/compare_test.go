package modelcheck

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/internal/shopmodel"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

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

// withHistory returns a check whose tolerance covers the baselines. A wrong baseline changes the CUPED estimates of all
// groups, but in such a report it changes only its own group's values.
func (c check) withHistory() check {
	c.name, c.settings.Tolerance = c.name+" with history", new(60*day)
	return c
}

// withHistories adds the result of withHistory for each check.
func withHistories(checks []check) []check {
	all := slices.Clone(checks)
	for _, c := range checks {
		if !c.isFinal() {
			all = append(all, c.withHistory())
		}
	}
	return all
}

// isFinal reports whether the check reads a final result, which has no other settings.
func (c check) isFinal() bool { return c.round == lateArchiveRound }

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
func (m mismatch) isLocal() bool {
	return m.metric.CapQuantile == 0 && !strings.Contains(m.figure, "adjust")
}

// comparison compares the results of one report.
type comparison struct {
	groups  []group
	scope   shopmodel.Scope
	metrics []shopmodel.Metric
	found   []mismatch

	isAdjusted bool // The run uses the automatic adjustment.
	adjusted   map[string]int
}

// subject is an experiment, with the model's input. The first group is the control.
type subject struct {
	key         string
	metricsJSON string
	groups      []group
	stories     []shopmodel.Story
}

// prepareComparison returns an empty comparison, and the units that the model counts.
func (f *fixture) prepareComparison(c check, s subject) (*comparison, []shopmodel.Unit) {
	e, err := f.node.Store.Experiment(f.t.Context(), s.key)
	testkit.NoError(f.t, err)
	if e.Run.Method.IsAdjusted == e.SkipVarianceReduction {
		f.t.Errorf("the run of %s has the method %+v, but skip_variance_reduction is %t", s.key, e.Run.Method, e.SkipVarianceReduction)
	}
	cmp := &comparison{groups: s.groups, scope: c.scope(), isAdjusted: e.Run.Method.IsAdjusted, adjusted: f.adjusted}
	cmp.scope.HistorySince = e.Run.Method.HistorySince
	var units []shopmodel.Unit
	for _, story := range s.stories {
		units = append(units, story.Units(cmp.scope)...)
	}
	for _, m := range convert[[]shopmodel.Metric](f.t, json.RawMessage(s.metricsJSON)) {
		currencies := []string{""}
		if m.Rules = rules; m.IsMoney() {
			currencies = []string{"EUR", "USD"}
		}
		for _, m.Currency = range currencies {
			cmp.metrics = append(cmp.metrics, m.WithCapOf(units, cmp.scope))
		}
	}
	return cmp, units
}

func (f *fixture) compare(c check, s subject) []mismatch {
	cmp, units := f.prepareComparison(c, s)
	if c.settings.By == "version" && !slices.ContainsFunc(units, func(u shopmodel.Unit) bool { return u.Segment("version") != "" }) {
		c.settings.By = "" // A single story may lack the property, and xpd then refuses the breakdown.
	}
	engines := slices.Sorted(maps.Keys(f.reporters))
	reports := make([]content.Report, len(engines))
	var readers errgroup.Group
	for i, engine := range engines {
		readers.Go(func() (err error) {
			reports[i], err = f.reporters[engine].ReportWith(f.t.Context(), s.key, c.settings)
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

func (c *comparison) compareSegments(where string, segments []content.Segment, by string, units []shopmodel.Unit) {
	got, want := map[string][]content.Metric{}, map[string][]shopmodel.Unit{}
	for _, s := range segments {
		name := s.Segment
		if strings.Contains(by, ",") {
			name = strings.Join(s.Values, ",")
		}
		got[name], want[name] = s.Metrics, nil
	}
	for _, u := range units {
		var values []string
		for dimension := range strings.SplitSeq(by, ",") {
			values = append(values, u.Segment(dimension))
		}
		name := strings.Join(values, ",")
		want[name] = append(want[name], u)
	}
	for _, value := range slices.Sorted(maps.Keys(want)) {
		c.compareMetrics(fmt.Sprintf("%s, %s %q", where, by, value), got[value], c.metrics, want[value])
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
		if m.Window == nil && m.Kind != "funnel" && m.Quantile == 0 {
			m.Window = &shopmodel.Window{FromHours: 24 * float64(number), ToHours: 24 * float64(number+1)}
			metrics = append(metrics, m)
		}
	}
	daily := comparison{groups: c.groups, scope: c.scope} // Daily results are never adjusted.
	daily.compareMetrics(fmt.Sprint(where, ", day ", number), got, metrics, units)
	c.found = append(c.found, daily.found...)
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
		if m.BaselineDays == 0 {
			c.compareEffects(where, m, results, units)
		}
	}
}

// compareEffects checks which comparisons have the automatic adjustment, and the results of the adjustment.
func (c *comparison) compareEffects(where string, metric shopmodel.Metric, results map[string]content.Result, units []shopmodel.Unit) {
	var effects map[string]shopmodel.Effect
	if c.isAdjusted {
		effects = metric.Adjust(units, c.scope, c.groups[0].treatment)
	}
	for _, g := range c.groups[1:] {
		got := shopmodel.Effect{Difference: math.NaN(), Reduction: math.NaN()}
		want, isAdjusted := effects[g.treatment]
		if isAdjusted {
			c.adjusted[metric.Key]++
		} else {
			want = got
		}
		if r := results[g.treatment].Comparison; r != nil && r.Adjusted != nil {
			got = shopmodel.Effect{Difference: toFloat(r.Adjusted.Difference.Estimate), Reduction: toFloat(r.Adjusted.Reduction)}
		}
		m := mismatch{group: g, where: where, metric: metric}
		c.expect(m, "the adjusted difference", got.Difference, want.Difference)
		c.expect(m, "the adjustment's variance reduction", got.Reduction, want.Reduction)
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
	expect := func(name string, got, want float64) { c.expect(m, name, got, want) }
	want := all[m.group.treatment]
	if expect("units", float64(got.Units), float64(want.Units)); want.Units == 0 {
		return
	}
	hasSum := func(r shopmodel.Result) bool { return r.Value != 0 }
	if m.metric.Kind == "mean" && !got.Value.Defined && !slices.ContainsFunc(slices.Collect(maps.Values(all)), hasSum) {
		want.Value, want.Variance = math.NaN(), math.NaN() // The model has the sum 0 where no event has a value.
	}
	expect("the value", toFloat(got.Value), want.Value)
	if m.metric.Per == "" { // The manual does not define this count for a ratio.
		expect("converted", float64(got.Converted), float64(want.Converted))
	}
	expect("capped", float64(got.Capped), float64(want.Capped))
	if !math.IsNaN(want.Variance) {
		expect("the variance", toFloat(got.Variance), want.Variance)
	}
	if control := all[c.groups[0].treatment]; m.metric.BaselineDays > 0 && control.Units > 0 && got.Comparison != nil && got.Comparison.Adjusted != nil {
		expect("the adjusted difference", toFloat(got.Comparison.Adjusted.Difference.Estimate), want.Adjusted-control.Adjusted)
	}
}

func (c *comparison) expect(m mismatch, name string, got, want float64) {
	isEqual := math.Abs(got-want) <= 1e-8*max(1, math.Abs(want)) || math.IsNaN(got) && math.IsNaN(want)
	if !isEqual {
		m.figure, m.got, m.want = name, got, want
		c.found = append(c.found, m)
	}
}

func toFloat(n figure.Number) float64 {
	if !n.Defined {
		return math.NaN()
	}
	return n.Value
}
