package modelcheck

import (
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/shopmodel"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
)

// compareHistory compares a day before the stop, and the last day, of a stopped run's daily history with the model.
func (f *fixture) compareHistory(s subject) []mismatch {
	cmp, units := f.prepareComparison(check{round: lastRound}, s)
	for engine, reporter := range f.reporters {
		history := testkit.Must(reporter.History(f.t.Context(), s.key, content.HistoryQuery{}))(f.t)
		for _, h := range history.Metrics {
			m := cmp.metrics[slices.IndexFunc(cmp.metrics, func(m shopmodel.Metric) bool {
				return m.Key == h.Metric && (m.Currency == h.Currency || h.Currency == "")
			})]
			if m.Quantile > 0 { // A quantile has no history.
				continue
			}
			for _, d := range []content.MetricDay{h.Days[len(h.Days)-6], h.Days[len(h.Days)-1]} {
				end := testkit.Must(time.Parse(time.DateOnly, d.Date))(f.t).Add(day)
				cmp.compareHistoryDay(fmt.Sprintf("history of %s from %s, %s", s.key, engine, d.Date), m, d.Results, units, end)
			}
		}
	}
	return cmp.found
}

// compareHistoryDay counts the exposures and events before the end of a day. Orders have their final values.
func (c *comparison) compareHistoryDay(where string, metric shopmodel.Metric, got []content.HistoryResult, all []shopmodel.Unit, end time.Time) {
	var units []shopmodel.Unit
	for _, u := range all {
		if u.ExposedAt.Before(end) {
			u.Events = slices.DeleteFunc(slices.Clone(u.Events), func(e shopmodel.Event) bool { return !e.At.Before(end) })
			units = append(units, u)
		}
	}
	scope := c.scope
	scope.To = end
	results, effects := metric.Evaluate(units, scope), metric.Adjust(units, scope, c.groups[0].treatment)
	hasStrata := slices.ContainsFunc(units, func(u shopmodel.Unit) bool { return u.Stratum > 0 })
	for i, g := range c.groups {
		m := mismatch{group: g, where: where, metric: metric}
		c.expect(m, "units", float64(got[i].Units), float64(results[g.treatment].Units))
		if !hasStrata { // The model has no weighted values.
			c.expect(m, "the value", toFloat(got[i].Value), results[g.treatment].Value)
		}
		if effect, isAdjusted := effects[g.treatment]; isAdjusted {
			c.expect(m, "the adjusted difference", toFloat(got[i].Difference.Estimate), effect.Difference)
		}
	}
}
