package eventsql

import (
	"context"
	"maps"
	"math"
	"math/big"
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// isCappedSQL returns the condition that a row of unitsSQL exceeds the winsorization cap of its currency.
func isCappedSQL(q *Query, s Scope, m experiment.Metric, caps analysis.Caps) string {
	sql := `false`
	for _, currency := range slices.Sorted(maps.Keys(caps)) { // The cap for all currencies has the key "", and comes first.
		exceeds := cappedQuantitySQL(m) + ` > ` + capSQL(q, s, m, caps[currency])
		if currency != "" {
			exceeds = `CASE WHEN currency = ` + q.Arg(currency, "text") + ` THEN ` + exceeds + ` ELSE ` + sql + ` END`
		}
		sql = exceeds
	}
	return sql
}

// capSQL converts a cap for the comparison with cappedQuantitySQL. On DuckDB, a ratio is a float and a total is an integer.
func capSQL(q *Query, s Scope, m experiment.Metric, text string) string {
	if q.duck == nil {
		return q.Arg(text, "text") + `::numeric`
	}
	limit, _ := new(big.Rat).SetString(text) // A cap is a finite number.
	if rounded, _ := limit.Quo(limit, s.fixed.unit()).Float64(); m.Per != "" || math.Abs(rounded) > 1e38 {
		return q.Arg(rounded, "float8")
	}
	return q.Arg(new(big.Int).Div(limit.Num(), limit.Denom()).String(), "numeric")
}

// cappedQuantitySQL returns the quantity that a cap limits. For a ratio metric, the cap applies per item of the denominator.
func cappedQuantitySQL(m experiment.Metric) string {
	if m.Per == "" {
		return `value`
	}
	return `value / ` + denominatorSQL(m)
}

// denominatorSQL returns the denominator of a unit's ratio. A denominator of zero counts as one.
func denominatorSQL(m experiment.Metric) string {
	if m.Per == "" {
		return `1`
	}
	return `greatest(` + pairSQL(m) + `, 1)`
}

// Caps implements analysis.Source.
func (s Scope) Caps(ctx context.Context, m experiment.Metric, exposed int64) (analysis.Caps, error) {
	if m.CapQuantile == 0 || exposed == 0 {
		return analysis.FixedCaps(m), nil
	}
	s, err := s.withFixedPoint(ctx, m)
	if err != nil {
		return nil, err
	}
	q := s.query()
	var ranked, low, high string
	share := new(big.Rat)
	if m.Per != "" { // Units without events have no ratio. Units without a positive ratio have no rank, and precede the other units.
		ranked = rankedRatiosSQL(q, s, m)
		low = valueAtSQL(`ceil(` + q.Arg(m.CapQuantile, "float8") + ` * units) - (units - total)`)
		high = low
	} else { // Units without a positive value have no row, and precede the other units with the value 0.
		rank, fraction := math.Modf(float64(exposed-1) * m.CapQuantile)
		share.SetString(strconv.FormatFloat(fraction, 'f', -1, 64))
		position := `total - ` + q.Arg(exposed-1-int64(rank), "bigint")
		low, high = valueAtSQL(position), valueAtSQL(position+` + 1`)
		ranked = rankedSQL(`currency`, `SELECT currency, value FROM (`+unitsSQL(q, s, m)+`) unit WHERE value > 0`)
	}
	rows, err := collect[struct{ Currency, Low, High string }](ctx, q, "compute the metric's quantile cap", `
SELECT coalesce(currency, '') AS currency, `+low+`::text AS low, `+high+`::text AS high FROM (`+ranked+`) ranked GROUP BY currency`)
	out := analysis.Caps{}
	for _, r := range rows {
		limit, err := interpolate(r.Low, r.High, share)
		if err != nil {
			return nil, err
		}
		if limit.Sign() > 0 {
			out[r.Currency] = FormatDecimal(limit.Mul(limit, s.fixed.unit()))
		}
	}
	return out, err
}

// rankedRatiosSQL ranks the positive ratios, as rankedSQL does, and adds the number of units that have a denominator (units). A
// denominator without a currency serves all currencies.
func rankedRatiosSQL(q *Query, s Scope, m experiment.Metric) string {
	units := q.shared(unitsSQL(q, s, m))
	ratios := `SELECT currency, ` + cappedQuantitySQL(m) + ` AS value FROM ` + units + ` unit WHERE value > 0 AND ` + pairSQL(m) + ` > 0`
	return `
	SELECT * FROM (` + rankedSQL(`currency`, ratios) + `) positive
	JOIN (SELECT currency AS counted_in, count(*) AS units FROM ` + units + ` unit WHERE other > 0 GROUP BY currency) counted
		ON counted_in IS NULL OR counted_in = currency`
}

func interpolate(lowText, highText string, share *big.Rat) (*big.Rat, error) {
	low, err := parseSum(lowText)
	if err != nil {
		return nil, err
	}
	high, err := parseSum(highText)
	if err != nil {
		return nil, err
	}
	return high.Sub(high, low).Mul(high, share).Add(high, low), nil
}

// rankedSQL selects the distinct values in a query, for each value of the column group. A value has the ranks after below and up to upto, counted
// from 1 to total. The databases' own percentile functions round differently, and DuckDB's cannot spill to disk.
func rankedSQL(group, values string) string {
	return `
	SELECT ` + group + `, value, sum(count(*)) OVER ascending - count(*) AS below, sum(count(*)) OVER ascending AS upto,
		(sum(count(*)) OVER (PARTITION BY ` + group + `))::bigint AS total
	FROM (` + values + `) unranked
	GROUP BY ` + group + `, value
	WINDOW ascending AS (PARTITION BY ` + group + ` ORDER BY value)`
}

// valueAtSQL aggregates the rows of rankedSQL to the value with a rank, or to 0 if no value has that rank.
func valueAtSQL(rank string) string {
	return `coalesce(min(value) FILTER (WHERE ` + rank + ` BETWEEN below + 1 AND upto), 0)`
}
