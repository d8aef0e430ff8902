package eventsql

import (
	"context"
	"math"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// CapSQL returns an SQL expression for the winsorization cap in a row's currency, or "" if there are no caps.
func CapSQL(q *Query, c analysis.Caps) string {
	if len(c) == 0 {
		return ""
	}
	param := q.Arg(map[string]string(c), "jsonb")
	return "coalesce(" + param + " ->> currency, " + param + " ->> '')::numeric"
}

// CappedValueSQL returns SQL expressions for the capped value of a UnitsSQL row, and for whether the cap applied. For a ratio
// metric, the cap applies per item of the denominator. ceiling is the SQL expression for the cap.
func CappedValueSQL(m experiment.Metric, ceiling string) (value, capped string) {
	if m.Per == "" {
		return "least(value, " + ceiling + ")", "value > " + ceiling
	}
	capped = "value / " + denominatorSQL(m) + " > " + ceiling
	return "CASE WHEN " + capped + " THEN " + ceiling + " * " + denominatorSQL(m) + " ELSE value END", capped
}

// denominatorSQL returns the denominator of a unit's ratio. A denominator of zero counts as one.
func denominatorSQL(m experiment.Metric) string { return "greatest(" + PairSQL(m) + ", 1)" }

// Caps implements analysis.Source.
func (s Scope) Caps(ctx context.Context, m experiment.Metric, exposed int64) (analysis.Caps, error) {
	q := s.Query()
	return ReadCaps(ctx, q, UnitsSQL(q, s, m), m, exposed)
}

// ReadCaps returns the caps of m, given the number of exposed units and the SQL that selects the per-unit totals.
func ReadCaps(ctx context.Context, q *Query, units string, m experiment.Metric, exposed int64) (analysis.Caps, error) {
	if m.CapQuantile == 0 || exposed == 0 {
		return analysis.FixedCaps(m), nil
	}
	if m.Per != "" { // units without events have no ratio
		return collectCaps(ctx, q, `
SELECT coalesce(currency, '') AS currency,
	(percentile_disc(`+q.Arg(m.CapQuantile, "float8")+`) WITHIN GROUP (ORDER BY value / `+denominatorSQL(m)+`))::text AS value
FROM (`+units+`) unit
WHERE value > 0
GROUP BY currency`)
	}
	// Units without events have no row, so ranks are counted from the largest value. The quantile is interpolated
	// between the ranks last and last-1. Values are grouped first, because many units have the same value.
	rank := float64(exposed-1) * m.CapQuantile
	below := math.Floor(rank)
	last, share := q.Arg(exposed-int64(below), "bigint"), q.Arg(rank-below, "numeric")
	sql := `
SELECT coalesce(currency, '') AS currency, sum(part)::text AS value
FROM (
	SELECT currency, value * (CASE WHEN ` + last + ` BETWEEN since AND upto THEN 1 - ` + share + ` ELSE 0 END
		+ CASE WHEN ` + last + ` - 1 BETWEEN since AND upto THEN ` + share + ` ELSE 0 END) AS part
	FROM (
		SELECT currency, value, sum(count(*)) OVER top - count(*) + 1 AS since, sum(count(*)) OVER top AS upto
		FROM (` + units + `) unit
		WHERE value > 0
		GROUP BY currency, value
		WINDOW top AS (PARTITION BY currency ORDER BY value DESC)
	) ranked
) placed
WHERE part > 0
GROUP BY currency`
	return collectCaps(ctx, q, sql)
}

func collectCaps(ctx context.Context, q *Query, sql string) (analysis.Caps, error) {
	rows, err := Collect[struct{ Currency, Value string }](ctx, q, "compute the metric's quantile cap", sql)
	out := analysis.Caps{}
	for _, f := range rows {
		out[f.Currency] = f.Value
	}
	return out, err
}
