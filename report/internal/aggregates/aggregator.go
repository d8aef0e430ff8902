package aggregates

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

// aggregator updates the incremental aggregates of one run within a transaction. The tables kept_unit and kept_total
// have each unit's assignment and metric totals. The tables kept_count and kept_sum add these rows up by treatment.
// Rows are inserted in key order, so that a large build writes each index page once.
type aggregator struct {
	breakdown

	events  eventsql.Scope // the units and raw events to aggregate
	metrics []experiment.Metric
}

const unitColumns = `unit_key, treatment, version, exposed_at, excluded, conflicting, segments`

// segmentedSQL extends eventsql.MembersSQL with the column segments, a JSON object that has the unit's value of each
// property of the breakdown.
func (a aggregator) segmentedSQL(q *eventsql.Query) string {
	members := eventsql.MembersSQL(q, a.events)
	if len(a.By) == 0 {
		return `SELECT *, NULL::jsonb AS segments FROM (` + members + `) member`
	}
	return `
	SELECT member.*, segments
	FROM (` + members + `) member
	LEFT JOIN (
		SELECT unit_key, jsonb_object_agg(property, value) AS segments FROM (` + eventsql.SegmentsSQL(q, a.events, a.By) + `) found GROUP BY unit_key
	) told USING (unit_key)`
}

// addMembers inserts the enrolled units (members) that a.events selects into kept_unit and adds them to kept_count.
func (a aggregator) addMembers(ctx context.Context) error {
	q := a.events.Query()
	members := a.segmentedSQL(q)
	sql := `
WITH changed AS (
	INSERT INTO kept_unit (run_id, ` + unitColumns + `)
	SELECT $1::integer, ` + unitColumns + ` FROM (` + members + `) found
	ORDER BY unit_key
	RETURNING *
)` + a.applyCountsSQL(q, "")
	return q.Exec(ctx, sql)
}

// removeMembers undoes addMembers for the units in a.events.Only.
func (a aggregator) removeMembers(ctx context.Context) error {
	q := a.events.Query()
	sql := `
WITH changed AS (
	DELETE FROM kept_unit WHERE run_id = $1::integer AND unit_key = ANY (` + q.Arg(a.events.Only, "uuid[]") + `) RETURNING *
)` + a.applyCountsSQL(q, "-")
	return q.Exec(ctx, sql)
}

// groupsSQL returns a lateral subquery with a row for each group that a row of the CTE "changed" belongs to: the entire
// run, which has an empty property, and each of the unit's segments.
func (a aggregator) groupsSQL() string {
	sql := `SELECT '' AS property, '' AS segment`
	if len(a.By) > 0 {
		sql += ` UNION ALL SELECT * FROM jsonb_each_text(changed.segments)`
	}
	return `LATERAL (` + sql + `) part`
}

// applyCountsSQL adds the units in the CTE "changed" to kept_count, or subtracts them if sign is "-". The
// columns are those of eventsql.CountsSQL.
func (a aggregator) applyCountsSQL(q *eventsql.Query, sign string) string {
	const groupBy = "property, segment, hour, "
	columns := []string{"assigned", "exposed", "late", "conflicting", "excluded"}
	parts := `SELECT changed.*, part.*, coalesce(` + a.events.HourSQL(q, "exposed_at") + `, '-infinity') AS hour FROM changed, ` + a.groupsSQL()
	return `
INSERT INTO kept_count AS k (run_id, ` + groupBy + `treatment, version, ` + strings.Join(columns, ", ") + `)
SELECT $1::integer, ` + groupBy + `treatment, version, ` + signedColumnsSQL(sign, columns) + `
FROM (` + eventsql.CountsSQL(q, a.events, parts, groupBy) + `) difference
ON CONFLICT (run_id, ` + groupBy + `treatment, version) DO UPDATE SET ` + incrementColumnsSQL(columns)
}

// signedColumnsSQL returns a comma-separated list of the columns, each prefixed with sign, which is "" or "-".
func signedColumnsSQL(sign string, columns []string) string {
	return sign + strings.Join(columns, ", "+sign)
}

// incrementColumnsSQL returns the SET list of an upsert that adds the new values to those of the existing row k.
func incrementColumnsSQL(columns []string) string {
	set := make([]string, len(columns))
	for i, c := range columns {
		set[i] = fmt.Sprintf("%s = k.%s + excluded.%s", c, c, c)
	}
	return strings.Join(set, ", ")
}

// totalColumns returns the comma-separated names of the columns that hold a unit's totals for m, as in eventsql.UnitsSQL.
func totalColumns(m experiment.Metric) string {
	columns := `unit_key, treatment, currency, acted, counted, value,
	` + eventsql.EachTally(`@`)
	if analysis.HasSecondaryValue(m) {
		columns += `, other`
	}
	if analysis.IsMoneyPerCount(m) {
		columns += `, pair`
	}
	return columns
}

// totalsSQL selects each unit's totals for the metric at metricIndex, and the daily totals if the run has a breakdown by
// days. The totals of day d, counted from 0, get the metric number metricIndex + (d+1) * len(a.metrics).
func (a aggregator) totalsSQL(q *eventsql.Query, metricIndex int, m experiment.Metric) string {
	columns := totalColumns(m)
	sql := `SELECT ` + q.Arg(metricIndex, "integer") + ` AS metric, ` + columns + ` FROM (` + eventsql.UnitsSQL(q, a.events, m) + `) unit`
	if a.Days == 0 || !analysis.HasDailySums(m) {
		return sql
	}
	if m.BaselineDays != 0 {
		columns = strings.TrimSuffix(columns, "other") + "0"
	}
	days := a.events
	days.Daily = true
	return sql + `
	UNION ALL
	SELECT ` + q.Arg(metricIndex, "integer") + ` + (day + 1) * ` + q.Arg(len(a.metrics), "integer") + `, ` + columns + `
	FROM (` + eventsql.UnitsSQL(q, days, analysis.OnDays(m, 0, a.Days)) + `) unit`
}

// addTotals inserts the units' totals for the metric at metricIndex into kept_total and adds them to kept_sum. Daily
// totals, and totals that count only after the metric's window has closed, are grouped by the hour of exposure.
func (a aggregator) addTotals(ctx context.Context, metricIndex int, m experiment.Metric) error {
	q := a.events.Query()
	totals := a.totalsSQL(q, metricIndex, m)
	isDaily := `total.metric <> ` + q.Arg(metricIndex, "integer")
	sql := `
WITH changed AS (
	INSERT INTO kept_total (run_id, segments, hour, metric, ` + totalColumns(m) + `)
	SELECT $1::integer, CASE WHEN NOT ` + isDaily + ` THEN segments END,
		CASE WHEN ` + isDaily + ` OR ` + q.Arg(analysis.WaitsForWindow(m), "boolean") + ` THEN ` + a.events.HourSQL(q, "exposed_at") + ` ELSE '-infinity' END, total.*
	FROM (` + totals + `) total
	JOIN kept_unit u ON u.run_id = $1::integer AND u.unit_key = total.unit_key
	ORDER BY total.unit_key
	RETURNING *
)` + a.applySumsSQL(q, m, "")
	return q.Exec(ctx, sql)
}

// removeTotals undoes addTotals for the units in a.events.Only.
func (a aggregator) removeTotals(ctx context.Context, metricIndex int, m experiment.Metric) error {
	q := a.events.Query()
	numbers := []int{metricIndex}
	for day := range a.Days {
		numbers = append(numbers, metricIndex+(day+1)*len(a.metrics))
	}
	sql := `
WITH changed AS (
	DELETE FROM kept_total
	WHERE run_id = $1::integer AND metric = ANY (` + q.Arg(numbers, "smallint[]") + `) AND unit_key = ANY (` + q.Arg(a.events.Only, "uuid[]") + `)
	RETURNING *
)` + a.applySumsSQL(q, m, "-")
	return q.Exec(ctx, sql)
}

// applySumsSQL adds the totals in the CTE "changed" to kept_sum, or subtracts them if sign is "-". The columns
// correspond to the fields of analysis.SumsRow.
func (a aggregator) applySumsSQL(q *eventsql.Query, m experiment.Metric, sign string) string {
	const groupBy = "metric, property, segment, hour, "
	counts := append([]string{"counted", "converted", "capped"}, eventsql.Tallies()...)
	numbers := []string{"sum", "squares"}
	columns := []string{"others", "alone", "other", "other_squares", "products", "paired"}
	secondaryValues := "0, 0, 0, 0, 0, 0"
	if analysis.HasSecondaryValue(m) {
		secondaryValues = sign + "others, " + sign + "alone, " + sign + "other::numeric, " + sign + "other_squares::numeric, " + sign + "products::numeric, " + sign + "paired::numeric"
	}
	allColumns := append(append(append([]string{}, counts...), numbers...), columns...)
	return `
INSERT INTO kept_sum AS k (run_id, ` + groupBy + `treatment, currency, ` + strings.Join(allColumns, ", ") + `)
SELECT $1::integer, ` + groupBy + `treatment, coalesce(currency, ''), ` + signedColumnsSQL(sign, counts) + `,
	` + sign + `sum::numeric, ` + sign + `squares::numeric, ` + secondaryValues + `
FROM (` + eventsql.SumsSQL(`SELECT * FROM changed, `+a.groupsSQL(), eventsql.CapSQL(q, analysis.FixedCaps(m)), m, groupBy) + `) difference
ON CONFLICT (run_id, ` + groupBy + `treatment, currency) DO UPDATE SET ` + incrementColumnsSQL(allColumns)
}

// newAggregator returns the aggregator for e's run. Aggregates always use the default report settings.
func newAggregator(e experiment.Experiment, dimensions breakdown, v eventsql.View) aggregator {
	s := eventsql.NewScope(v, *e.Run, content.Settings{}, time.Time{}).Stratified(dimensions.Strata)
	s.IncludeOpenWindows = true // units whose metric window has not closed are stored too, and are filtered out when a report reads them
	return aggregator{dimensions, s, analysis.MetricsOf(e)}
}

// rebuildAll replaces all aggregates of the run with values computed from raw events.
func (a aggregator) rebuildAll(ctx context.Context) error {
	if err := deleteAggregates(ctx, a.events.Tx, a.events.Run); err != nil {
		return err
	}
	// The planner has no statistics yet for the tables that are filled here, and might choose quadratic nested loops.
	// Disabling those makes the few unavoidable loops look so expensive that JIT would compile every statement for
	// seconds, so JIT is disabled too.
	if _, err := a.events.Tx.Exec(ctx, `SELECT set_config('enable_nestloop', 'off', true), set_config('jit', 'off', true)`); err != nil {
		return err
	}
	if err := a.addMembers(ctx); err != nil {
		return err
	}
	for metricIndex, m := range a.metrics {
		if !isAggregatable(m) {
			continue
		}
		if err := a.addTotals(ctx, metricIndex, m); err != nil {
			return fmt.Errorf("metric %q: %w", m.Key, err)
		}
	}
	return nil
}
