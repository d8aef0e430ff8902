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

// aggregator updates the incremental aggregates of one run within a transaction.
type aggregator struct {
	breakdown

	events  eventsql.Scope
	metrics []experiment.Metric
}

const keptUnitColumns = `unit_key, treatment, version, exposed_at, excluded, conflicting, segments`

// segmentedSQL extends eventsql.MembersSQL with each unit's segment for each property.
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

// addMembers inserts the scope's units into kept_unit and adds them to kept_count.
func (a aggregator) addMembers(ctx context.Context) error {
	q := a.events.Query()
	members := a.segmentedSQL(q)
	sql := `
WITH changed AS (
	INSERT INTO kept_unit (run_id, ` + keptUnitColumns + `)
	SELECT $1::integer, ` + keptUnitColumns + ` FROM (` + members + `) found
	RETURNING *
)` + a.applyCountsSQL(q, "")
	return q.Exec(ctx, sql)
}

// removeMembers undoes addMembers.
func (a aggregator) removeMembers(ctx context.Context) error {
	q := a.events.Query()
	sql := `
WITH changed AS (
	DELETE FROM kept_unit WHERE run_id = $1::integer AND unit_key = ANY (` + q.Arg(a.events.Only, "uuid[]") + `) RETURNING *
)` + a.applyCountsSQL(q, "-")
	return q.Exec(ctx, sql)
}

// groupsSQL returns a lateral subquery with a row for each group that a row of the CTE "changed" belongs to: the whole
// run, which has an empty property, and each of the unit's segments.
func (a aggregator) groupsSQL() string {
	sql := `SELECT '' AS property, '' AS segment`
	if len(a.By) > 0 {
		sql += ` UNION ALL SELECT * FROM jsonb_each_text(changed.segments)`
	}
	return `LATERAL (` + sql + `) part`
}

// applyCountsSQL adds the units in the CTE "changed" to kept_count, or subtracts them if sign is "-".
func (a aggregator) applyCountsSQL(q *eventsql.Query, sign string) string {
	const by = "property, segment, hour, "
	columns := []string{"assigned", "exposed", "late", "conflicting", "excluded"}
	parts := `SELECT changed.*, part.*, coalesce(` + a.events.HourSQL(q, "exposed_at") + `, '-infinity') AS hour FROM changed, ` + a.groupsSQL()
	return `
INSERT INTO kept_count AS k (run_id, ` + by + `treatment, version, ` + strings.Join(columns, ", ") + `)
SELECT $1::integer, ` + by + `treatment, version, ` + signedColumnsSQL(sign, columns) + `
FROM (` + eventsql.CountsSQL(q, a.events, parts, by) + `) difference
ON CONFLICT (run_id, ` + by + `treatment, version) DO UPDATE SET ` + incrementColumnsSQL(columns)
}

func signedColumnsSQL(sign string, columns []string) string {
	return sign + strings.Join(columns, ", "+sign)
}

func incrementColumnsSQL(columns []string) string {
	set := make([]string, len(columns))
	for i, c := range columns {
		set[i] = fmt.Sprintf("%s = k.%s + excluded.%s", c, c, c)
	}
	return strings.Join(set, ", ")
}

// totalColumns returns the columns of eventsql.UnitsSQL for m.
func totalColumns(m experiment.Metric) string {
	columns := `unit_key, treatment, currency, acted, counted, value,
	` + eventsql.EachTally(`@`)
	if analysis.HasSecondAmount(m) {
		columns += `, other`
	}
	if analysis.IsMoneyPerCount(m) {
		columns += `, pair`
	}
	return columns
}

// totalsSQL selects each unit's totals for metric number no, and the daily totals if the run has a breakdown by days.
func (a aggregator) totalsSQL(q *eventsql.Query, no int, m experiment.Metric) string {
	columns := totalColumns(m)
	sql := `SELECT ` + q.Arg(no, "integer") + ` AS metric, ` + columns + ` FROM (` + eventsql.UnitsSQL(q, a.events, m) + `) unit`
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
	SELECT ` + q.Arg(no, "integer") + ` + (day + 1) * ` + q.Arg(len(a.metrics), "integer") + `, ` + columns + `
	FROM (` + eventsql.UnitsSQL(q, days, analysis.OnDays(m, 0, a.Days)) + `) unit`
}

// addTotals inserts the units' totals for metric number no into kept_total and adds them to kept_sum. Totals that count
// only after a window has closed are grouped by the hour of exposure.
func (a aggregator) addTotals(ctx context.Context, no int, m experiment.Metric) error {
	q := a.events.Query()
	totals := a.totalsSQL(q, no, m)
	single := `total.metric <> ` + q.Arg(no, "integer")
	sql := `
WITH changed AS (
	INSERT INTO kept_total (run_id, segments, hour, metric, ` + totalColumns(m) + `)
	SELECT $1::integer, CASE WHEN NOT ` + single + ` THEN segments END,
		CASE WHEN ` + single + ` OR ` + q.Arg(analysis.WaitsForWindow(m), "boolean") + ` THEN ` + a.events.HourSQL(q, "exposed_at") + ` ELSE '-infinity' END, total.*
	FROM (` + totals + `) total
	JOIN kept_unit u ON u.run_id = $1::integer AND u.unit_key = total.unit_key
	RETURNING *
)` + a.applySumsSQL(q, m, "")
	return q.Exec(ctx, sql)
}

// removeTotals undoes addTotals.
func (a aggregator) removeTotals(ctx context.Context, no int, m experiment.Metric) error {
	q := a.events.Query()
	numbers := []int{no}
	for day := range a.Days {
		numbers = append(numbers, no+(day+1)*len(a.metrics))
	}
	sql := `
WITH changed AS (
	DELETE FROM kept_total
	WHERE run_id = $1::integer AND metric = ANY (` + q.Arg(numbers, "smallint[]") + `) AND unit_key = ANY (` + q.Arg(a.events.Only, "uuid[]") + `)
	RETURNING *
)` + a.applySumsSQL(q, m, "-")
	return q.Exec(ctx, sql)
}

// applySumsSQL adds the totals in the CTE "changed" to kept_sum, or subtracts them if sign is "-".
func (a aggregator) applySumsSQL(q *eventsql.Query, m experiment.Metric, sign string) string {
	const by = "metric, property, segment, hour, "
	counts := append([]string{"counted", "converted", "capped"}, eventsql.Tallies()...)
	numbers := []string{"sum", "squares"}
	columns := []string{"others", "alone", "other", "other_squares", "products", "paired"}
	second := "0, 0, 0, 0, 0, 0"
	if analysis.HasSecondAmount(m) {
		second = sign + "others, " + sign + "alone, " + sign + "other::numeric, " + sign + "other_squares::numeric, " + sign + "products::numeric, " + sign + "paired::numeric"
	}
	all := append(append(append([]string{}, counts...), numbers...), columns...)
	return `
INSERT INTO kept_sum AS k (run_id, ` + by + `treatment, currency, ` + strings.Join(all, ", ") + `)
SELECT $1::integer, ` + by + `treatment, coalesce(currency, ''), ` + signedColumnsSQL(sign, counts) + `,
	` + sign + `sum::numeric, ` + sign + `squares::numeric, ` + second + `
FROM (` + eventsql.SumsSQL(`SELECT * FROM changed, `+a.groupsSQL(), eventsql.CapSQL(q, analysis.FixedCaps(m)), m, by) + `) difference
ON CONFLICT (run_id, ` + by + `treatment, currency) DO UPDATE SET ` + incrementColumnsSQL(all)
}

// newAggregator returns the aggregator for e's run. Aggregates always use the default report settings.
func newAggregator(e experiment.Experiment, by breakdown, v eventsql.View) aggregator {
	s := eventsql.NewScope(v, *e.Run, content.Settings{}, time.Time{}).Stratified(by.Strata)
	s.Open = true
	return aggregator{by, s, analysis.MetricsOf(e)}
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
	for no, m := range a.metrics {
		if !isAggregatable(m) {
			continue
		}
		if err := a.addTotals(ctx, no, m); err != nil {
			return fmt.Errorf("metric %q: %w", m.Key, err)
		}
	}
	return nil
}
