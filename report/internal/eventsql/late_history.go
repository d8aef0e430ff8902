package eventsql

import (
	"context"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// An order's first version applies from the placing, even if the version describes a much later state of the order. A treatment may have
// caused that state, or the very change through which xpd learned of the order. Omitting such orders or their buyers from the history would
// depend on the treatment too, so one such order makes the whole history of orders unusable.

// countLateOrders counts the orders in the history c whose state at the end of the history is unknown. All groups of a breakdown share the result.
func (s Scope) countLateOrders(ctx context.Context, c eventFilter) (int64, error) {
	s.breakdown, s.segment, s.Only = nil, 0, nil
	s.endsAtExposure, s.cutoffOffset = true, c.cutoffOffset
	totalsSQL := func(q *Query) string {
		return `
	SELECT unit_key, order_id, is_rebuilt, valid_from IS NOT NULL AND received_at > exposed
		AND (is_rebuilt OR ` + isAfterCutoffSQL(q, s, `coalesce(created_at, received_at)`) + `) AS is_unknown
	FROM (` + exposedEventsSQL(q, s, c, `, e.order_id, e.items_total, e.valid_from, e.created_at, e.received_at,
			(e.created_at + `+q.Arg(ordertable.RebuiltStampLead, "interval")+` = e.valid_from) IS TRUE AS is_rebuilt`) + `) purchase
	WHERE NOT late AND items_total >= 0 AND occurred_at >= exposed + ` + q.Arg(c.from, "interval") + ` AND occurred_at < exposed + ` + q.Arg(c.to, "interval")
	}
	count := func(q *Query, from string) (int64, error) {
		rows, err := collectOnce[struct{ Orders int64 }](ctx, s, q, "count the orders that became known after the exposure", `
SELECT count(*) AS orders FROM `+from)
		if err != nil {
			return 0, err
		}
		return rows[0].Orders, nil
	}
	q := s.query() // Most runs have no candidates, and need not group their orders.
	if candidates, err := count(q, `(`+totalsSQL(q)+`) totals WHERE is_unknown`); candidates == 0 {
		return 0, err
	}
	q = s.query() // A rebuilt version is right in itself, and adds no order to the history if the order has another total.
	return count(q, `(
	SELECT order_id FROM (`+totalsSQL(q)+`) totals
	GROUP BY unit_key, order_id HAVING bool_and(is_unknown) OR bool_or(is_unknown AND NOT is_rebuilt)
) unknown_orders`)
}

func (s Scope) orderHistory() eventFilter {
	return s.beforeExposure(eventFilter{event: experiment.EventPurchase})
}

// countLateOrdersOf is countLateOrders for the covariates of m's automatic adjustment.
func (s Scope) countLateOrdersOf(ctx context.Context, m experiment.Metric) (int64, error) {
	if !slices.ContainsFunc(s.listHistoryFilters(m), func(c eventFilter) bool { return c.event == experiment.EventPurchase }) {
		return 0, nil
	}
	return s.countLateOrders(ctx, s.orderHistory())
}

// WithSoundHistory returns s, without the automatic adjustment if a treatment can have changed the covariates of m.
func (s Scope) WithSoundHistory(ctx context.Context, m experiment.Metric) (Scope, error) {
	orders, err := s.countLateOrdersOf(ctx, m)
	if orders > 0 {
		s = s.Unadjusted()
	}
	return s, err
}

// FindLateHistory returns the metrics of e whose history has orders in an unknown state, or nil.
func (s Scope) FindLateHistory(ctx context.Context, e experiment.Experiment) (found *content.LateHistory, err error) {
	var late content.LateHistory
	for _, m := range analysis.MetricsOf(e) {
		var orders int64
		keys := &late.Unadjusted
		if m.BaselineDays > 0 && m.Event == experiment.EventPurchase {
			c := s.orderHistory()
			c.from, c.since, keys = -time.Duration(m.BaselineDays)*24*time.Hour, time.Time{}, &late.Baselines
			orders, err = s.countLateOrders(ctx, c)
		} else {
			orders, err = s.countLateOrdersOf(ctx, m)
		}
		if err != nil {
			return nil, err
		} else if orders > 0 {
			late.Orders, *keys, found = max(late.Orders, orders), append(*keys, m.Key), &late
		}
	}
	return found, nil
}
