package eventsql

import (
	"context"
	"math"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// CapSQL returns the ceiling of a row, or "" if there is none.
func CapSQL(q *Query, c analysis.Caps) string {
	if len(c) == 0 {
		return ""
	}
	place := q.Arg(map[string]string(c), "jsonb")
	return "coalesce(" + place + " ->> currency, " + place + " ->> '')::numeric"
}

// CutSQL returns what a row of UnitsSQL counts as under a ceiling, and whether that is less than its
// value. The ceiling of a ratio is for each of what it divides by.
func CutSQL(m experiment.Metric, ceiling string) (value, capped string) {
	if m.Per == "" {
		return "least(value, " + ceiling + ")", "value > " + ceiling
	}
	capped = "value / " + timesSQL(m) + " > " + ceiling
	return "CASE WHEN " + capped + " THEN " + ceiling + " * " + timesSQL(m) + " ELSE value END", capped
}

// timesSQL is what a ratio divides the value of a unit by. What it did without any counts as one.
func timesSQL(m experiment.Metric) string { return "greatest(" + PairSQL(m) + ", 1)" }

// Caps implements analysis.Source.
func (s Scope) Caps(ctx context.Context, m experiment.Metric, exposed int64) (analysis.Caps, error) {
	q := s.Query()
	return ReadCaps(ctx, q, UnitsSQL(q, s, m), m, exposed)
}

// ReadCaps returns the caps of m among so many exposed units, given the SQL of what each came to.
func ReadCaps(ctx context.Context, q *Query, units string, m experiment.Metric, exposed int64) (analysis.Caps, error) {
	if m.CapQuantile == 0 || exposed == 0 {
		return analysis.FixedCaps(m), nil
	}
	if m.Per != "" { // units that did nothing have no ratio
		return collectCaps(ctx, q, `
SELECT coalesce(currency, '') AS currency,
	(percentile_disc(`+q.Arg(m.CapQuantile, "float8")+`) WITHIN GROUP (ORDER BY value / `+timesSQL(m)+`))::text AS value
FROM (`+units+`) unit
WHERE value > 0
GROUP BY currency`)
	}
	// Units that did nothing have no row, so that the places are counted from the greatest value on:
	// the one of last, and the one before it. Many units come to the same.
	place := float64(exposed-1) * m.CapQuantile
	below := math.Floor(place)
	last, share := q.Arg(exposed-int64(below), "bigint"), q.Arg(place-below, "numeric")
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
	all, err := Collect[struct{ Currency, Value string }](ctx, q, "find the cap", sql)
	out := analysis.Caps{}
	for _, f := range all {
		out[f.Currency] = f.Value
	}
	return out, err
}
