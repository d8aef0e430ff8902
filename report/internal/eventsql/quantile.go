package eventsql

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/robust"
)

// valuesSQL selects the counted event values with their cells. A cell is one treatment within one stratum (see analysis.CellsPerStratum).
func valuesSQL(q *Query, s Scope, m experiment.Metric) string {
	c := s.filterFor(m)
	cell, inCell := `(treatment % `+strconv.Itoa(cellsPerSegment)+`)::smallint AS cell`, `treatment IS NOT NULL`+inSegmentSQL(q, s)
	if m.Kind.Traits().Money {
		return `
	SELECT unit_key, ` + cell + `, value FROM ` + q.shared(orderTotalsSQL(q, s, m)) + ` counted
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
	SELECT unit_key, ` + cell + `, value FROM ` + q.shared(values) + ` counted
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

// Quantiles implements analysis.Source. The quantile is that of percentile_cont. Three statements cover all cells, because PostgreSQL
// resolves all events again for each statement.
func (s Scope) Quantiles(ctx context.Context, m experiment.Metric, currency string) (map[int16]analysis.CellQuantile, error) {
	s = s.forKind(m.Kind.Traits(), m.Event)
	s.currency = currency
	quantiles := map[int16]analysis.CellQuantile{}
	thresholds, err := s.interpolateQuantiles(ctx, m)
	if err != nil || len(thresholds) == 0 {
		return quantiles, err
	}
	counts, err := s.countAround(ctx, m, thresholds)
	if err != nil {
		return nil, err
	}
	distributions := map[int16]robust.Distribution{}
	for _, c := range counts {
		distributions[c.Cell] = robust.NewDistribution(m.Quantile, thresholds[c.Cell], c.EventCounts)
	}
	values, err := s.readRankedValues(ctx, m, distributions)
	for cell, d := range distributions {
		d.Values = values[cell]
		quantiles[cell] = analysis.NewCellQuantile(d)
	}
	return quantiles, err
}

// interpolateQuantiles returns the value at m's quantile for each cell that has values.
func (s Scope) interpolateQuantiles(ctx context.Context, m experiment.Metric) (map[int16]float64, error) {
	q := s.query()
	rank := `(` + q.Arg(m.Quantile, "float8") + ` * (total - 1)) + 1`
	type neighbors struct {
		Cell      int16
		Low, High float64
		Total     int64
	}
	found, err := collect[neighbors](ctx, q, "compute the quantile", `
SELECT cell, `+valueAtSQL(`floor`+rank)+` AS low, `+valueAtSQL(`ceil`+rank)+` AS high, max(total) AS total
FROM (`+rankedSQL(`cell`, valuesSQL(q, s, m))+`) ranked GROUP BY cell`)
	quantiles := map[int16]float64{}
	for _, n := range found {
		_, share := math.Modf(m.Quantile * float64(n.Total-1))
		quantiles[n.Cell] = n.Low + share*(n.High-n.Low)
	}
	return quantiles, err
}

type cellCounts struct {
	robust.EventCounts

	Cell int16
}

// countAround counts each unit's values on both sides of its cell's threshold, and adds up the counts of each cell.
func (s Scope) countAround(ctx context.Context, m experiment.Metric, thresholds map[int16]float64) ([]cellCounts, error) {
	q := s.query()
	at := caseByCellSQL(thresholds, func(threshold float64) string { return q.Arg(threshold, "float8") })
	return collect[cellCounts](ctx, q, "compute the effective sample size of the quantile", `
SELECT cell, count(*) AS units, sum(events) AS events, sum(events * events) AS events_squared,
	sum(below) AS below, sum(below * below) AS below_squared, sum(below * events) AS below_products,
	sum(above) AS above, sum(above * above) AS above_squared, sum(above * events) AS above_products
FROM (
	SELECT cell, count(*) AS events, count(*) FILTER (WHERE value < threshold) AS below, count(*) FILTER (WHERE value > threshold) AS above
	FROM (SELECT *, `+at+` AS threshold FROM (`+valuesSQL(q, s, m)+`) v) v GROUP BY cell, unit_key
) unit GROUP BY cell`)
}

// readRankedValues reads the distinct values that the distribution of each cell needs, in ascending order.
func (s Scope) readRankedValues(ctx context.Context, m experiment.Metric, distributions map[int16]robust.Distribution) (map[int16][]robust.RankedValue, error) {
	q := s.query()
	isNeeded := caseByCellSQL(distributions, func(d robust.Distribution) string {
		var conditions []string
		for _, r := range d.RankRanges() {
			conditions = append(conditions, `upto >= `+q.Arg(r.From, "bigint")+` AND below < `+q.Arg(r.To, "bigint")+` AND upto - upto % `+q.Arg(r.Step, "bigint")+` > below`)
		}
		return strings.Join(conditions, "\n\t\tOR ")
	})
	type cellValue struct {
		robust.RankedValue

		Cell int16
	}
	found, err := collect[cellValue](ctx, q, "read the values around the quantile", `
SELECT * FROM (SELECT cell, value, below::bigint AS below, upto::bigint AS upto FROM (`+rankedSQL(`cell`, valuesSQL(q, s, m))+`) ranked) ranked
WHERE `+isNeeded+`
ORDER BY cell, value`)
	values := map[int16][]robust.RankedValue{}
	for _, v := range found {
		values[v.Cell] = append(values[v.Cell], v.RankedValue)
	}
	return values, err
}

// caseByCellSQL returns an expression that chooses by the column cell. byCell must not be empty.
func caseByCellSQL[V any](byCell map[int16]V, toSQL func(V) string) string {
	cases := []string{`CASE cell`}
	for _, cell := range slices.Sorted(maps.Keys(byCell)) {
		cases = append(cases, fmt.Sprintf(`WHEN %d THEN %s`, cell, toSQL(byCell[cell])))
	}
	return strings.Join(cases, "\n\t") + ` END`
}
