package eventsql

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// cumulativeTotalsSQL selects a row for each unit, currency and period in which the unit's total changed. The row has
// the cumulative total, and the range of periods [begins, ends) for which that total applies. The other columns are
// those of unitsSQL.
func cumulativeTotalsSQL(q *Query, s Scope, m experiment.Metric) string {
	volumeColumn, cumulativeVolume := "", `0`
	if s.usesHistory(m) && m.Kind.Traits().Additive { // The volume helps to decide whether a comparison is adjusted, as in the report.
		volumeColumn, cumulativeVolume = `, coalesce(sum(magnitude) FILTER (WHERE fate = 'counts'), 0) AS volume`, `sum(volume) OVER past`
	}
	trailingColumns := eachTally(`0 AS @`) + `, ` + cumulativeVolume + ` AS volume, 0 AS unsigned, period AS begins, lead(period) OVER past AS ends`
	if m.Kind.Traits().Steps {
		return `
	SELECT unit_key, treatment, step::text AS currency, true AS acted, 1::bigint AS counted, 0::numeric AS value, ` + trailingColumns + `
	FROM (SELECT *, ` + bucketSQL(q, `entered`, s.periodStarts, "timestamptz") + ` AS period FROM (` + stepsSQL(q, s, m) + `) taken) taken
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
		SELECT o.unit_key, o.treatment, c.currency, 'pair', false, false, ` + amountColumns + `
		FROM act o
		JOIN (SELECT DISTINCT unit_key, treatment, currency FROM act WHERE currency IS NOT NULL) c USING (unit_key, treatment)
		WHERE o.fate = 'other'`
		secondaryColumns += `, coalesce(sum(value) FILTER (WHERE fate IN ('other', 'pair')), 0) AS pair`
		cumulativeColumns += `sum(pair) OVER past AS pair, `
	}
	return `
	SELECT unit_key, treatment, currency, bool_or(acted) OVER past AS acted, sum(counted) OVER past AS counted, sum(value) OVER past AS value,
		` + cumulativeColumns + trailingColumns + `
	FROM (
		SELECT unit_key, treatment, currency, period, bool_or(acted) AS acted,
			sum(events) FILTER (WHERE fate = 'counts') AS counted, coalesce(sum(value) FILTER (WHERE fate = 'counts'), 0) AS value` + secondaryColumns + volumeColumn + `
		FROM (` + events + `) act
		WHERE fate IN ('counts', 'other', 'pair')
		GROUP BY unit_key, treatment, currency, period
	) did
	WINDOW past AS (PARTITION BY unit_key, treatment, currency ORDER BY period)`
}

// SumsSoFar returns the result of Sums as of the end of each period. starts has the start times of all periods except
// the first. A unit's total is added in the period in which it starts to apply, and subtracted in the period in which a new
// total replaces it.
func (s Scope) SumsSoFar(ctx context.Context, m experiment.Metric, caps analysis.Caps, starts []time.Time) ([][]analysis.SumsRow, error) {
	s.periodStarts = append([]time.Time{}, starts...)
	s, err := s.withFixedPoint(ctx, m)
	if err != nil {
		return nil, err
	}
	q := s.query()
	changes := `
	SELECT *, CASE sign WHEN 1 THEN begins ELSE ends END AS period
	FROM (` + cumulativeTotalsSQL(q, s, m) + `) did, (VALUES (1), (-1)) change (sign)
	WHERE (sign = 1 OR ends IS NOT NULL) AND begins IS DISTINCT FROM ends`
	rows, err := s.readAdjustableSums(ctx, q, changes, m, caps, "period, sign, ")
	if err != nil {
		return nil, err
	}
	out, t := make([][]analysis.SumsRow, len(starts)+1), s.newTotals(m, caps)
	for period := range out {
		if err := t.add(rows, func(r *partialSums) bool { return r.Period == period }); err != nil {
			return nil, err
		}
		out[period] = t.rows()
	}
	return out, nil
}

// countsRow counts the units that were assigned or exposed in one period.
type countsRow struct {
	Period int
	analysis.Count
}

// newUnitsSQL counts the units that were assigned and the units that were exposed in each period.
func newUnitsSQL(q *Query, s Scope, starts []time.Time) string {
	return `
SELECT ` + bucketSQL(q, `came`, starts, "timestamptz") + ` AS period, treatment, version,
	count(*) FILTER (WHERE NOT is_exposure) AS assigned, count(*) FILTER (WHERE is_exposure) AS exposed
FROM (
	SELECT *, CASE WHEN is_exposure THEN exposed_at ELSE assigned_at END AS came
	FROM (` + membersSQL(q, s) + `) member, (VALUES (false), (true)) kind (is_exposure)
) unit
WHERE counts AND (NOT is_exposure OR exposed_at <= coalesce(` + q.Arg(s.exposedUntil, "timestamptz") + `, 'infinity'))
GROUP BY 1, 2, 3`
}

// CountsSoFar returns the unit counts as of the end of each period. starts has the start times of all periods except the first.
func (s Scope) CountsSoFar(ctx context.Context, starts []time.Time) ([][]analysis.Count, error) {
	q := s.query()
	sql := newUnitsSQL(q, s, starts)
	rows, err := collect[countsRow](ctx, q, "count units by day", sql)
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
	q := s.query()
	sql := `
SELECT ` + bucketSQL(q, exposedSQL+` + `+q.Arg(lastMomentOf(window), "interval"), starts, "timestamptz") + ` AS period, a.treatment, a.version, count(*) AS exposed
` + fromExposedSQL(q, s) + isMatureSQL(q, s, window) + `
GROUP BY 1, 2, 3`
	rows, err := collect[countsRow](ctx, q, "count units by the day on which their metric window ended", sql)
	return accumulateCounts(rows, len(starts)+1), err
}
