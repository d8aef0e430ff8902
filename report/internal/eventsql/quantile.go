package eventsql

import (
	"context"
	"math"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/robust"
	"github.com/xpd-platform/xpd/stats"
)

// valuesSQL selects the counted event values of one treatment. If s has strata, the argument treatment is a cell number, which
// identifies one treatment within one stratum (see analysis.CellsPerStratum).
func valuesSQL(q *Query, s Scope, m experiment.Metric, treatment int16) string {
	c := s.filterFor(m)
	inCell := `treatment % ` + strconv.Itoa(cellsPerSegment) + ` = ` + q.Arg(treatment, "smallint") + inSegmentSQL(q, s)
	if m.Kind.Traits().Money {
		return `
	SELECT unit_key, NULL::text AS currency, value FROM ` + q.shared(orderTotalsSQL(q, s, m)) + ` counted
	WHERE currency = ` + q.Arg(s.currency, "text") + ` AND ` + inCell
	}
	value := `value`
	if adds := addsSQL(m.Kind.Traits(), m.Event); adds != addsValueSQL {
		value = `(` + adds + `)::float8`
	}
	var values string
	if c.event == experiment.EventPurchase { // An order is one observation, net of its refunds. The sorting makes the rounding of the sum repeatable.
		values = `SELECT unit_key, treatment, sum(` + value + ` ORDER BY id) AS value FROM (` + classifiedPurchasesSQL(q, s, c, m.Kind.Traits()) + `) act
		WHERE fate = 'counts' AND NOT is_void AND ` + value + ` IS NOT NULL
		GROUP BY treatment, ` + orderKeySQL + `
		HAVING bool_or(stands)`
	} else {
		values = `SELECT unit_key, treatment, ` + value + ` AS value FROM (` + timedEventsSQL(q, s, c) + `) act WHERE timing = 'counts' AND NOT too_large AND ` + value + ` IS NOT NULL`
	}
	return `
	SELECT unit_key, NULL::text AS currency, value FROM ` + q.shared(values) + ` counted
	WHERE ` + inCell
}

// orderTotalsSQL selects what each counted order adds to m, net of its refunds in the same currency.
func orderTotalsSQL(q *Query, s Scope, m experiment.Metric) string {
	kind := m.Kind.Traits()
	return `
		SELECT unit_key, treatment, currency::text AS currency, sum(` + addsSQL(kind, m.Event) + `)::float8 AS value
		FROM (` + classifiedPurchasesSQL(q, s, s.filterFor(m), kind) + `) act
		WHERE fate = 'counts' AND NOT is_void
		GROUP BY treatment, currency, ` + orderKeySQL + `
		HAVING bool_or(stands)`
}

// Quantile implements analysis.Source. The quantile is that of percentile_cont.
func (s Scope) Quantile(ctx context.Context, m experiment.Metric, treatment int16, currency string) (analysis.CellQuantile, error) {
	s = s.forKind(m.Kind.Traits(), m.Event)
	s.currency = currency
	q := s.query()
	rank := `(` + q.Arg(m.Quantile, "float8") + ` * (total - 1)) + 1`
	type neighbors struct {
		Low, High float64
		Total     int64
	}
	found, err := collectOne[neighbors](ctx, q, "compute the quantile", `
SELECT `+valueAtSQL(`floor`+rank)+` AS low, `+valueAtSQL(`ceil`+rank)+` AS high, coalesce(max(total), 0) AS total FROM (`+
		rankedSQL(valuesSQL(q, s, m, treatment))+`) ranked`)
	if err != nil || found.Total == 0 {
		return analysis.CellQuantile{Points: stats.QuantilePoints{Q: m.Quantile}}, err
	}
	_, share := math.Modf(m.Quantile * float64(found.Total-1))
	at := found.Low + share*(found.High-found.Low)
	counts, err := s.countAround(ctx, m, treatment, at)
	if err != nil {
		return analysis.CellQuantile{}, err
	}
	d := robust.NewDistribution(m.Quantile, at, counts)
	d.Values, err = s.readRankedValues(ctx, m, treatment, d.RankRanges())
	return analysis.NewCellQuantile(d), err
}

// countAround counts each unit's values on both sides of a threshold, and adds up the counts.
func (s Scope) countAround(ctx context.Context, m experiment.Metric, treatment int16, threshold float64) (robust.EventCounts, error) {
	q := s.query()
	at := q.Arg(threshold, "float8")
	return collectOne[robust.EventCounts](ctx, q, "compute the effective sample size of the quantile", `
SELECT count(*) AS units, sum(events) AS events, sum(events * events) AS events_squared,
	sum(below) AS below, sum(below * below) AS below_squared, sum(below * events) AS below_products,
	sum(above) AS above, sum(above * above) AS above_squared, sum(above * events) AS above_products
FROM (
	SELECT count(*) AS events, count(*) FILTER (WHERE value < `+at+`) AS below, count(*) FILTER (WHERE value > `+at+`) AS above
	FROM (`+valuesSQL(q, s, m, treatment)+`) v GROUP BY unit_key
) unit`)
}

// readRankedValues reads the distinct values that any of the ranges selects, in ascending order.
func (s Scope) readRankedValues(ctx context.Context, m experiment.Metric, treatment int16, ranges []robust.RankRange) ([]robust.RankedValue, error) {
	q := s.query()
	conditions := make([]string, len(ranges))
	for i, r := range ranges {
		conditions[i] = `upto >= ` + q.Arg(r.From, "bigint") + ` AND below < ` + q.Arg(r.To, "bigint") + ` AND upto - upto % ` + q.Arg(r.Step, "bigint") + ` > below`
	}
	return collect[robust.RankedValue](ctx, q, "read the values around the quantile", `
SELECT * FROM (SELECT value, below::bigint AS below, upto::bigint AS upto FROM (`+rankedSQL(valuesSQL(q, s, m, treatment))+`) ranked) ranked
WHERE `+strings.Join(conditions, "\n\tOR ")+`
ORDER BY value`)
}
