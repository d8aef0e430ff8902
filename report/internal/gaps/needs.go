package gaps

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

// NeededSince returns the time of the earliest events that the standard report of e reads, for a run that began at start.
func NeededSince(e experiment.Experiment, start time.Time) time.Time {
	since := CountedSince(e, start)
	if history := HistorySince(e, start); UsesHistory(e) && history.Before(since) {
		return history
	}
	return since
}

// UsesHistory reports whether e's run adjusts any metric automatically.
func UsesHistory(e experiment.Experiment) bool {
	return slices.ContainsFunc(analysis.MetricsOf(e), func(m experiment.Metric) bool { return analysis.UsesHistory(e.Run.Method, m) })
}

// HistorySince returns the time of the earliest events that the automatic adjustment can use, for a run that began at start.
func HistorySince(e experiment.Experiment, start time.Time) time.Time {
	return slices.MaxFunc([]time.Time{start.Add(-analysis.HistoryPeriod), e.Run.Method.HistorySince}, time.Time.Compare)
}

// CountedSince returns the time of the earliest events without which a metric of e has no verdict. The time includes the pre-exposure days of
// baseline_days. The automatic adjustment is valid with any part of the history.
func CountedSince(e experiment.Experiment, start time.Time) time.Time {
	var longest time.Duration
	for _, m := range analysis.MetricsOf(e) {
		longest = max(longest, lookback(m, content.DefaultTolerance))
	}
	return start.Add(-longest)
}

// lookback returns how long before a unit's exposure a metric can count events.
func lookback(m experiment.Metric, tolerance time.Duration) time.Duration {
	return max(tolerance, time.Duration(m.BaselineDays)*24*time.Hour)
}

// FindMissing returns what the metrics of e lack if they are computed from the raw events of s, or nil if nothing is missing.
// l is the result of ReadForRun.
func (l List) FindMissing(ctx context.Context, s eventsql.Scope, e experiment.Experiment, settings content.Settings) (*content.MissingEvents, error) {
	if l = l.Within(time.Time{}, s.Horizon); len(l) == 0 {
		return nil, nil //nolint:nilnil // nil means that nothing is missing
	}
	start, err := s.FirstExposure(ctx)
	if err != nil {
		return nil, err
	}
	if from := settings.DateRange.From; from.After(start) {
		start = from
	}
	var out content.MissingEvents
	var longest time.Duration
	tolerance, metrics := analysis.Tolerance(settings), analysis.MetricsOf(e)
	for _, m := range metrics {
		longest = max(longest, lookback(m, tolerance))
		if len(l.Within(start.Add(-lookback(m, tolerance)), s.Horizon)) > 0 {
			out.Metrics = append(out.Metrics, m.Key)
		}
	}
	out.MissingMonths = l.Within(start.Add(-longest), s.Horizon).Summarize()
	out.OnlyBaseline = out.Metrics != nil && len(l.Within(start.Add(-tolerance), s.Horizon)) == 0
	if len(out.Metrics) < len(metrics) && slices.ContainsFunc(metrics, analysis.CountsOrders) {
		out.SplitOrders, err = l.FindSplitOrders(ctx, s, start.Add(-longest), s.Horizon)
	}
	if err != nil || out.Metrics == nil && out.SplitOrders == nil {
		return nil, err
	}
	return &out, nil
}

// MergedKeysSQL is an array with the unit key of the event e, and the keys of all IDs that were merged with that unit.
const MergedKeysSQL = `(ARRAY(SELECT other.unit_key FROM alias own JOIN alias other USING (person) WHERE own.unit_key = e.unit_key) || e.unit_key)`

// splitOrdersSQL reads the totals that were stored at the removal from split_order. No index finds the totals that have arrived since, so
// the statement looks for them in a sample of the events.
func splitOrdersSQL() string {
	return `
SELECT count(DISTINCT (e.unit_key, e.order_id)), array_agg(DISTINCT e.month)
FROM (
	SELECT e.unit_key, e.order_id, s.month FROM split_order s
	CROSS JOIN LATERAL (SELECT unit_key, order_id FROM event WHERE id = s.event_id AND type = 'purchase' OFFSET 0) e
	WHERE s.occurred_at BETWEEN $3 AND $4
	UNION ALL
	SELECT e.unit_key, e.order_id, o.month
	FROM event e ` + eventsql.PageSampleSQL(eventsql.OrderCheckPages) + `
	CROSS JOIN LATERAL (SELECT type FROM unit WHERE key = e.unit_key OFFSET 0) u
	CROSS JOIN LATERAL (SELECT month FROM removed_order WHERE hash = ` + ordertable.AnonymousIDSQL + `::uuid OFFSET 0) o
	WHERE EXISTS (SELECT FROM removed_order) AND e.type = 'purchase' AND e.order_id IS NOT NULL AND e.items_total >= 0 AND e.valid_from IS NULL
		AND e.occurred_at BETWEEN $3 AND $4 AND o.month < to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM')
	OFFSET 0
) e
WHERE e.month = ANY ($2::text[]) AND ($1 = 0 OR EXISTS (SELECT FROM exposure WHERE run_id = $1 AND unit_key = ANY ` + MergedKeysSQL + ` OFFSET 0))`
}

// FindSplitOrders counts the orders of the scope's units that have a total in the time range, and whose earlier total is missing.
// It returns nil if there is no such order.
func (l List) FindSplitOrders(ctx context.Context, s eventsql.Scope, from, to time.Time) (found *content.SplitOrders, err error) {
	if len(l) == 0 {
		return found, nil
	}
	var out content.SplitOrders
	if err := s.Tx.QueryRow(ctx, splitOrdersSQL(), s.Run, l.Months(), from, to).Scan(&out.Orders, &out.Months); err != nil {
		return nil, fmt.Errorf("count the orders whose earlier events were removed: %w", err)
	}
	if out.Orders > 0 {
		found = &out
	}
	return found, nil
}
