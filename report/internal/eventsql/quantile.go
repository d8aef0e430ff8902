package eventsql

import (
	"context"
	"math"
	"math/big"
	"strconv"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/stats"
)

// valuesSQL selects the counted event values of one treatment. If s has strata, the argument treatment is a cell number, which
// identifies one treatment within one stratum (see analysis.CellsPerStratum).
func valuesSQL(q *Query, s Scope, m experiment.Metric, treatment int16) string {
	c := s.filterFor(m)
	var events string
	if c.event == experiment.EventPurchase {
		events = `(` + classifiedPurchasesSQL(q, s, c, m.Kind.Traits()) + `) act WHERE fate = 'counts'`
	} else {
		events = `(` + timedEventsSQL(q, s, c) + `) act WHERE timing = 'counts' AND NOT too_large`
	}
	return `
	SELECT unit_key, NULL::text AS currency, value FROM ` + q.shared(`SELECT unit_key, treatment, value FROM `+events+` AND value IS NOT NULL`) + ` counted
	WHERE treatment % ` + strconv.Itoa(cellsPerSegment) + ` = ` + q.Arg(treatment, "smallint") + inSegmentSQL(q, s)
}

// rankedValues holds two of a treatment's values, and the number of all its values.
type rankedValues struct {
	Low, High float64
	Total     int64
}

// readRanks reads the values with two ranks, which are SQL expressions that can use the column total.
func readRanks(ctx context.Context, q *Query, values, low, high string) (rankedValues, error) {
	return collectOne[rankedValues](ctx, q, "compute the quantile", `
SELECT `+valueAtSQL(low)+` AS low, `+valueAtSQL(high)+` AS high, coalesce(max(total), 0) AS total FROM (`+rankedSQL(values)+`) ranked`)
}

// Quantile implements analysis.Source. The quantile is that of percentile_cont, and its bounds are those of percentile_disc.
func (s Scope) Quantile(ctx context.Context, m experiment.Metric, treatment int16) (stats.QuantilePoints, int64, error) {
	points, q := stats.QuantilePoints{Q: m.Quantile}, s.query()
	rank := `(` + q.Arg(m.Quantile, "float8") + ` * (total - 1)) + 1`
	found, err := readRanks(ctx, q, valuesSQL(q, s, m, treatment), `floor`+rank, `ceil`+rank)
	if err != nil || found.Total == 0 {
		return points, 0, err
	}
	_, share := math.Modf(m.Quantile * float64(found.Total-1))
	points.N, points.At = found.Total, found.Low+share*(found.High-found.Low)
	units, effective, err := s.readEffectiveSize(ctx, m, treatment, points)
	if err != nil {
		return points, 0, err
	}
	points.N = effective
	low, high, ok := stats.QuantileRanks(effective, m.Quantile, analysis.QuantileAlpha)
	if !ok {
		points.Low, points.High = points.At, points.At
		return points, units, nil
	}
	q = s.query()
	rankOf := func(share float64) string {
		return q.Arg(max(1, int64(math.Ceil(share*float64(found.Total)))), "bigint")
	}
	bounds, err := readRanks(ctx, q, valuesSQL(q, s, m, treatment), rankOf(low), rankOf(high))
	points.Low, points.High = min(bounds.Low, points.At), max(bounds.High, points.At)
	return points, units, err
}

// readEffectiveSize returns the number of units that have a value, and the effective sample size: the number of
// independent values that would be as informative as the actual values, which are correlated within units.
func (s Scope) readEffectiveSize(ctx context.Context, m experiment.Metric, treatment int16, points stats.QuantilePoints) (units, effective int64, err error) {
	q := s.query()
	type sums struct{ Units, Below, BelowSquared, Products, Events, EventsSquared int64 }
	r, err := collectOne[sums](ctx, q, "compute the effective sample size of the quantile", `
SELECT count(*) AS units, sum(below) AS below, sum(below * below) AS below_squared, sum(below * events) AS products,
	sum(events) AS events, sum(events * events) AS events_squared
FROM (
	SELECT count(*) AS events, count(*) FILTER (WHERE value <= `+q.Arg(points.At, "float8")+`) AS below
	FROM (`+valuesSQL(q, s, m, treatment)+`) v GROUP BY unit_key
) unit`)
	if err != nil {
		return 0, 0, err
	}
	units = r.Units
	toRat := func(n int64) *big.Rat { return new(big.Rat).SetInt64(n) }
	joint := stats.ExactJoint(units, toRat(r.Below), toRat(r.Events), toRat(r.BelowSquared), toRat(r.Products), toRat(r.EventsSquared))
	share, variance := joint.Ratio()
	if !variance.Defined || variance.Value == 0 {
		return units, units, nil
	}
	bernoulliVariance := share.Value * (1 - share.Value)
	return units, min(points.N, int64(bernoulliVariance*float64(units)/variance.Value)), nil
}
