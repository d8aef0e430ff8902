package eventsql

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// periodStarts is the SQL placeholder of an array with the start times of all periods except the first. The first and
// the last period are open-ended, so every time falls into a period.
type periodStarts string

// periodSQL returns an SQL expression for the number, from 0, of the period that contains a time.
func (m periodStarts) periodSQL(at string) string {
	return `width_bucket(` + at + `, ` + string(m) + `)`
}

// cumulativeTotalsSQL selects a row for each unit, currency and period in which the unit's total changed. The row has
// the cumulative total, and the range of periods [begins, ends) for which that total applies. The other columns are
// those of UnitsSQL.
func cumulativeTotalsSQL(q *Query, s Scope, m experiment.Metric, periods periodStarts) string {
	trailingColumns := EachTally(`0 AS @`) + `, period AS begins, lead(period) OVER past AS ends`
	if m.Kind.Traits().Steps {
		return `
	SELECT treatment, step::text AS currency, true AS acted, 1::bigint AS counted, 0::numeric AS value, ` + trailingColumns + `
	FROM (SELECT *, ` + periods.periodSQL(`entered`) + ` AS period FROM (` + stepsSQL(q, s, m) + `) taken) taken
	WINDOW past AS (PARTITION BY unit_key, treatment ORDER BY step)`
	}
	events, secondary := metricEventsSQL(q, s, m)
	secondaryColumns, cumulativeColumns := "", ""
	if secondary != "" {
		secondaryColumns, cumulativeColumns = `, `+secondary+` AS other`, `sum(other) OVER past AS other, `
	}
	if analysis.IsMoneyPerCount(m) {
		// A denominator without a currency applies to the amounts in every currency.
		events = `
		WITH act AS (` + events + `)
		SELECT * FROM act
		UNION ALL
		SELECT o.unit_key, o.treatment, c.currency, 'pair', false, false, o.value, o.exposed, o.entered, o.unsigned
		FROM act o
		JOIN (SELECT DISTINCT unit_key, treatment, currency FROM act WHERE currency IS NOT NULL) c USING (unit_key, treatment)
		WHERE o.fate = 'other'`
		secondaryColumns += `, coalesce(sum(value) FILTER (WHERE fate IN ('other', 'pair')), 0) AS pair`
		cumulativeColumns += `sum(pair) OVER past AS pair, `
	}
	return `
	SELECT treatment, currency, bool_or(acted) OVER past AS acted, sum(counted) OVER past AS counted, sum(value) OVER past AS value,
		` + cumulativeColumns + trailingColumns + `
	FROM (
		SELECT unit_key, treatment, currency, ` + periods.periodSQL(`entered`) + ` AS period, bool_or(acted) AS acted,
			count(*) FILTER (WHERE fate = 'counts') AS counted, coalesce(sum(value) FILTER (WHERE fate = 'counts'), 0) AS value` + secondaryColumns + `
		FROM (` + events + `) act
		WHERE fate IN ('counts', 'other', 'pair')
		GROUP BY unit_key, treatment, currency, period
	) did
	WINDOW past AS (PARTITION BY unit_key, treatment, currency ORDER BY period)`
}

// cumulativeSumsSQL selects the sums of a report as of the end of each period in which they changed. A unit's total is
// added in the period in which it starts to apply, and subtracted in the period in which a new total replaces it.
func cumulativeSumsSQL(q *Query, s Scope, m experiment.Metric, caps analysis.Caps, periods periodStarts) string {
	units := `
	SELECT did.*, change.* FROM (` + cumulativeTotalsSQL(q, s, m, periods) + `) did
	CROSS JOIN LATERAL (VALUES (begins, 1), (ends, -1)) change (period, sign)
	WHERE period IS NOT NULL AND begins IS DISTINCT FROM ends`
	counts, sums := []string{"counted", "converted", "capped"}, []string{"sum", "squares"}
	if analysis.HasSecondaryValue(m) {
		counts, sums = append(counts, "others", "alone"), append(sums, "other", "other_squares", "products", "paired")
	}
	var columns []string
	for _, name := range counts {
		columns = append(columns, `(sum(sum(sign * `+name+`)) OVER past)::bigint AS `+name)
	}
	for _, name := range sums {
		columns = append(columns, `(sum(sum(sign * `+name+`::numeric)) OVER past)::text AS `+name)
	}
	return `
SELECT period, treatment, currency, ` + strings.Join(columns, ", ") + `
FROM (` + SumsSQL(units, CapSQL(q, caps), m, "period, sign, ") + `) change
GROUP BY period, treatment, currency
WINDOW past AS (PARTITION BY treatment, currency ORDER BY period)`
}

// SumsSoFar returns the result of Sums as of the end of each period. starts has the start times of all periods except
// the first.
func (s Scope) SumsSoFar(ctx context.Context, m experiment.Metric, caps analysis.Caps, starts []time.Time) ([][]analysis.SumsRow, error) {
	q := s.Query()
	periods := periodStarts(q.Arg(starts, "timestamptz[]"))
	sql := cumulativeSumsSQL(q, s, m, caps, periods)
	type periodSums struct {
		analysis.SumsRow

		Period int
	}
	rows, err := Collect[periodSums](ctx, q, "aggregate the metric by day", sql)
	if err != nil {
		return nil, err
	}
	type key struct {
		treatment int16
		currency  string
	}
	out, current := make([][]analysis.SumsRow, len(starts)+1), map[key]analysis.SumsRow{}
	slices.SortFunc(rows, func(a, b periodSums) int { return cmp.Compare(a.Period, b.Period) })
	for i := range out {
		for ; len(rows) > 0 && rows[0].Period == i; rows = rows[1:] {
			current[key{rows[0].Treatment, rows[0].CurrencyCode()}] = rows[0].SumsRow
		}
		out[i] = slices.Collect(maps.Values(current))
	}
	return out, nil
}

// countsRow counts the units that were assigned or exposed in one period.
type countsRow struct {
	Period int
	analysis.Count
}

// newUnitsSQL counts the units that were assigned and the units that were exposed in each period.
func newUnitsSQL(q *Query, s Scope, periods periodStarts) string {
	return `
SELECT period, treatment, version, sum(assigned)::bigint AS assigned, sum(exposed)::bigint AS exposed
FROM (` + MembersSQL(q, s) + `) member
CROSS JOIN LATERAL (VALUES
	(` + periods.periodSQL(`assigned_at`) + `, 1, 0),
	(CASE WHEN exposed_at <= coalesce(` + q.Arg(s.exposedUntil, "timestamptz") + `, 'infinity') THEN ` + periods.periodSQL(`exposed_at`) + ` END, 0, 1)
) came (period, assigned, exposed)
WHERE period IS NOT NULL AND NOT excluded AND (` + q.Arg(s.conflicting, "boolean") + ` OR NOT conflicting)
GROUP BY period, treatment, version`
}

// CountsSoFar returns the unit counts as of the end of each period. starts has the start times of all periods except the first.
func (s Scope) CountsSoFar(ctx context.Context, starts []time.Time) ([][]analysis.Count, error) {
	q := s.Query()
	periods := periodStarts(q.Arg(starts, "timestamptz[]"))
	sql := newUnitsSQL(q, s, periods)
	rows, err := Collect[countsRow](ctx, q, "count units by day", sql)
	return accumulateCounts(rows, len(starts)+1), err
}

// accumulateCounts converts per-period counts to cumulative counts at the end of each period.
func accumulateCounts(rows []countsRow, periods int) [][]analysis.Count {
	type key struct {
		treatment int16
		version   int64
	}
	out, current := make([][]analysis.Count, periods), map[key]analysis.Count{}
	slices.SortFunc(rows, func(a, b countsRow) int { return cmp.Compare(a.Period, b.Period) })
	for i := range out {
		for ; len(rows) > 0 && rows[0].Period == i; rows = rows[1:] {
			f := rows[0]
			sum := current[key{f.Treatment, f.Version}]
			f.Assigned, f.Exposed = f.Assigned+sum.Assigned, f.Exposed+sum.Exposed
			current[key{f.Treatment, f.Version}] = f.Count
		}
		out[i] = slices.Collect(maps.Values(current))
	}
	return out
}

// MatureSoFar counts, as of the end of each period, the exposed units whose metric window has ended.
func (s Scope) MatureSoFar(ctx context.Context, window time.Duration, starts []time.Time) ([][]analysis.Count, error) {
	q := s.Query()
	periods := periodStarts(q.Arg(starts, "timestamptz[]"))
	closed, from := matureSQL(q, s, window)
	sql := `SELECT ` + periods.periodSQL(closed) + ` AS period, a.treatment, a.version, count(*) AS exposed ` + from + ` GROUP BY period, a.treatment, a.version`
	rows, err := Collect[countsRow](ctx, q, "count units by the day on which their metric window ended", sql)
	return accumulateCounts(rows, len(starts)+1), err
}
