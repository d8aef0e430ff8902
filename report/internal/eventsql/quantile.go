package eventsql

import (
	"context"
	"fmt"
	"math/big"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/stats"
)

// valuesSQL selects the counted event values of one treatment. If s has strata, the argument treatment is a cell number, which
// identifies one treatment within one stratum (see analysis.CellsPerStratum).
func valuesSQL(q *Query, s Scope, m experiment.Metric, treatment int16) string {
	return `SELECT unit_key, value FROM (` + classifiedEventsSQL(q, s, s.filterFor(m), m.Kind.Traits()) + `) act
	WHERE fate = 'counts' AND value IS NOT NULL AND treatment = ` + q.Arg(treatment, "smallint")
}

// Quantile implements analysis.Source.
func (s Scope) Quantile(ctx context.Context, m experiment.Metric, treatment int16) (stats.QuantilePoints, int64, error) {
	points := stats.QuantilePoints{Q: m.Quantile}
	q := s.Query()
	var at *float64
	sql := `SELECT count(*), percentile_cont(` + q.Arg(m.Quantile, "float8") + `) WITHIN GROUP (ORDER BY value::float8) FROM (` + valuesSQL(q, s, m, treatment) + `) v`
	if err := s.Tx.QueryRow(ctx, sql, q.Args...).Scan(&points.N, &at); err != nil {
		return points, 0, fmt.Errorf("compute the quantile: %w", err)
	}
	if at == nil {
		return points, 0, nil
	}
	points.At = *at
	units, effective, err := s.readEffectiveSize(ctx, m, treatment, points)
	if err != nil {
		return points, 0, err
	}
	points.N = effective
	low, high, ok := stats.QuantileRanks(effective, m.Quantile, analysis.Alpha)
	if !ok {
		points.Low, points.High = points.At, points.At
		return points, units, nil
	}
	q = s.Query()
	sql = `SELECT percentile_disc(` + q.Arg(low, "float8") + `) WITHIN GROUP (ORDER BY value::float8),
	percentile_disc(` + q.Arg(high, "float8") + `) WITHIN GROUP (ORDER BY value::float8) FROM (` + valuesSQL(q, s, m, treatment) + `) v`
	if err := s.Tx.QueryRow(ctx, sql, q.Args...).Scan(&points.Low, &points.High); err != nil {
		return points, units, fmt.Errorf("compute the confidence interval of the quantile: %w", err)
	}
	points.Low, points.High = min(points.Low, points.At), max(points.High, points.At)
	return points, units, nil
}

// readEffectiveSize returns the number of units that have a value, and the effective sample size: the number of
// independent values that would be as informative as the actual values, which are correlated within units.
func (s Scope) readEffectiveSize(ctx context.Context, m experiment.Metric, treatment int16, points stats.QuantilePoints) (units, effective int64, err error) {
	q := s.Query()
	sql := `SELECT count(*), sum(below), sum(below * below), sum(below * of), sum(of), sum(of * of) FROM (
		SELECT count(*) AS of, count(*) FILTER (WHERE value::float8 <= ` + q.Arg(points.At, "float8") + `) AS below
		FROM (` + valuesSQL(q, s, m, treatment) + `) v GROUP BY unit_key
	) unit`
	var below, belowSquared, products, values, valuesSquared int64
	if err := s.Tx.QueryRow(ctx, sql, q.Args...).Scan(&units, &below, &belowSquared, &products, &values, &valuesSquared); err != nil {
		return 0, 0, fmt.Errorf("compute the effective sample size of the quantile: %w", err)
	}
	toRat := func(n int64) *big.Rat { return new(big.Rat).SetInt64(n) }
	joint := stats.ExactJoint(units, toRat(below), toRat(values), toRat(belowSquared), toRat(products), toRat(valuesSquared))
	share, variance := joint.Ratio()
	if !variance.Defined || variance.Value == 0 {
		return units, units, nil
	}
	bernoulliVariance := share.Value * (1 - share.Value)
	return units, min(points.N, int64(bernoulliVariance*float64(units)/variance.Value)), nil
}
