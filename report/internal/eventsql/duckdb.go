package eventsql

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/columnar"
)

// This file has the few statements that only DuckDB runs.

// firstAssignmentsSQL returns a FROM item with each merged identity's earliest assignment in the runs that a condition on o selects.
func firstAssignmentsSQL(q *Query, s Scope, condition string) string {
	return q.shared(`
		SELECT DISTINCT ON (a.unit_key, run_id) a.unit_key, run_id, o.treatment, version
		FROM ` + s.tables(q).assignment + ` o JOIN ` + exposedIDsSQL(q, s) + ` a ON a.id = o.unit_key
		WHERE ` + condition + `
		ORDER BY a.unit_key, run_id, assigned_at, o.treatment, version`)
}

// withoutRegrouping returns a copy of s whose unitsSQL for m does not group the events again, if all counted events are alike. Each
// unit then has one group of counted events already. Its other groups become rows with the value 0, which only add to the tallies.
func (s Scope) withoutRegrouping(ctx context.Context, m experiment.Metric) (Scope, error) {
	kind, hasOtherEvents := m.Kind.Traits(), analysis.HasSecondaryValue(m) && !analysis.IsAverage(m)
	if s.duck == nil || m.Event == experiment.EventPurchase || kind.Steps || kind.Distinct != 0 || hasOtherEvents {
		return s, nil
	}
	q := s.query()
	kinds, err := collectOnce[struct{ Kinds int }](ctx, s, q, "compare the metric's events", `
SELECT count(*) AS kinds FROM (SELECT DISTINCT too_large, unsigned, scale FROM `+groupedEventsSQL(q, s, s.filterFor(m), `digits`)+` WHERE timing = 'counts')`)
	s.isGrouped = err == nil && kinds[0].Kinds <= 1
	return s, err
}

// checkAmounts returns a copy of s that knows whether all amounts are in range. Metrics of money can then share their resolved orders
// with the other metrics.
func (s Scope) checkAmounts(ctx context.Context) (Scope, error) {
	if s.duck == nil {
		return s, nil
	}
	rows, err := collectOnce[struct{ Outliers int64 }](ctx, s, s.query(), "look for amounts that are out of range", `
SELECT count(*) AS outliers FROM `+columnar.PurchaseTable+` WHERE `+amountAboveSQL(experiment.MaxAmount))
	s.hasOrdinaryAmounts = err == nil && rows[0].Outliers == 0
	return s, err
}

// buyerIDsSQL restricts the result of exposedIDsSQL to the IDs that have purchases. A report joins the purchases several times, and each
// join would otherwise build a hash table of all IDs.
func buyerIDsSQL(q *Query, ids string) string {
	return q.shared(`SELECT * FROM ` + ids + ` WHERE id IN (SELECT unit_key FROM ` + columnar.PurchaseTable + `)`)
}

// resolveOrdersOnEngineSQL is resolveOrdersSQL for a table of purchases. Window functions are slow, so it uses them only for the few
// orders that have several events.
func resolveOrdersOnEngineSQL(q *Query, s Scope, purchases string) string {
	repeated := q.shared(`SELECT unit_key, order_id FROM ` + purchases + ` WHERE order_id IS NOT NULL GROUP BY ALL HAVING count(*) > 1`)
	return rankOrderEventsSQL(q, s, `SELECT * FROM `+purchases+` SEMI JOIN `+repeated+` USING (unit_key, order_id)`) + `
		UNION ALL BY NAME
		SELECT *, late AS is_late, false AS distrusted, false AS superseded, false AS overruled, items_total = 0 AND ` + isVersionSQL() + ` AS is_void,
			CASE WHEN items_total >= 0 OR order_id IS NULL THEN occurred_at END AS placed_at, items_total >= 0 AS stands, items_total < 0 AS comes_off
		FROM ` + purchases + ` ANTI JOIN ` + repeated + ` USING (unit_key, order_id)`
}

// SharingHistories returns a copy of s that reads the unfiltered histories of the metrics in one scan of the events.
func (s Scope) SharingHistories(metrics []experiment.Metric) Scope {
	s.historyTypes = nil
	for _, m := range metrics {
		for _, c := range s.listHistoryFilters(m) {
			if c.selectsWholeType() && !slices.Contains(s.historyTypes, c.event) {
				s.historyTypes = append(s.historyTypes, c.event)
			}
		}
	}
	return s
}

// selectsWholeType reports whether c reads the values of all events of a type other than purchase.
func (c eventFilter) selectsWholeType() bool {
	return c.event != experiment.EventPurchase && c.where == nil && c.rule == nil && c.property == "" && !c.skipUnsigned
}

// sharedHistoryTotalsSQL is historyTotalsSQL for one of s.historyTypes. DuckDB evaluates CASE much faster than IN or FILTER.
func sharedHistoryTotalsSQL(q *Query, s Scope, c eventFilter) string {
	var branches []string
	for no, eventType := range s.historyTypes {
		branches = append(branches, `WHEN `+q.Arg(eventType, "text")+` THEN `+strconv.Itoa(no))
	}
	anyType := c
	anyType.event = ""
	totals := q.shared(`
		SELECT type_no, unit_key, treatment, exposed, count(*) AS events,
			least(greatest(sum(` + HistoryValueSQL(`coalesce(value, 0)`) + `::bigint), -9e15), 9e15)::bigint AS amount,
			count(CASE WHEN occurred_at >= exposed + ` + q.Arg(-analysis.RecentPeriod, "interval") + ` THEN 1 END) AS recent
		FROM (` + exposedEventsSQL(q, s, anyType, `, e.value, CASE e.type `+strings.Join(branches, " ")+` END AS type_no`) + `) seen
		WHERE type_no IS NOT NULL AND NOT late AND occurred_at < exposed + ` + q.Arg(c.to, "interval") + `
		GROUP BY type_no, unit_key, treatment, exposed`)
	return `(SELECT * EXCLUDE (type_no) FROM ` + totals + ` WHERE type_no = ` + strconv.Itoa(slices.Index(s.historyTypes, c.event)) + `)`
}

// propertyOnEngineSQL is Query.propertySQL for DuckDB. The stored text of a number has the trailing zeros that PostgreSQL prints.
func propertyOnEngineSQL(q *Query, name string) string {
	text := `split_part(split_part(e.properties, ` + q.Arg(engine.PropertyPrefix(name), "text") + `, 2), chr(0), 1)`
	hasFraction := q.containsSQL(engine.PropertyNotString(name)) + ` AND contains(` + text + `, '.')`
	return `CASE WHEN ` + hasFraction + ` THEN rtrim(rtrim(` + text + `, '0'), '.') ELSE ` + text + ` END`
}

// uploadGroups copies the result of domainGroupsSQL to the table domain_unit. Bucketing needs the units' IDs, which only PostgreSQL has.
func (s Scope) uploadGroups(ctx context.Context, groups string) error {
	if err := s.duck.Exec(ctx, `CREATE TEMP TABLE domain_unit (key UUID, treatment BIGINT)`); err != nil {
		return err
	}
	if _, err := s.Tx.Exec(ctx, `DECLARE domain_unit NO SCROLL CURSOR FOR `+groups); err != nil {
		return err
	}
	for {
		rows, err := columnar.ReadRows(ctx, s.Tx, []engine.Type{engine.UUID, engine.Integer}, `FETCH 20000 FROM domain_unit`)
		if err != nil || rows.Count == 0 {
			return err
		}
		if err := s.duck.Insert(ctx, "domain_unit", rows); err != nil {
			return err
		}
	}
}

func (s Scope) listAllTypes(ctx context.Context) (types []string, err error) {
	rows, err := collectOnce[struct{ Type string }](ctx, s, s.query(), "list the event types", `SELECT DISTINCT type FROM event WHERE type NOT LIKE '(%'`)
	for _, r := range rows {
		types = append(types, r.Type)
	}
	return types, err
}
