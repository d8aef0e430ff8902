package eventsql

import (
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// propertyValuesSQL selects the values of a property that the exposed units had up to the cutoff. The columns are unit_key, exposed, type,
// value, and known_at, which is the time from which the value was known. Callers must ignore empty strings, which is cheaper after grouping.
func propertyValuesSQL(q *Query, s Scope, property string) string {
	isCurrent := ""
	if s.events != "" { // A feed may have deleted the attribute before the exposure.
		isCurrent = ` AND (e.replaced_at <= a.exposed) IS NOT TRUE`
	}
	sql := `
			SELECT unit_key, exposed, type, ` + q.propertySQL(property) + ` AS value, occurred_at AS known_at
			FROM (` + exposedEventsSQL(q, s, eventFilter{}, `, e.type, e.properties`) + `
				AND e.order_id IS NULL AND e.type NOT LIKE '(%' AND ` + q.hasValueSQL(property) + isCurrent + `) e
			WHERE NOT late`
	if s.events != "" { // Attributes have no orders.
		return sql
	}
	// DuckDB divides its memory among the joins of a statement, and would often spill the join with all events to disk.
	return sql + ` UNION ALL SELECT * FROM ` + q.shared(orderValuesSQL(q, s, property)) + ` ordered`
}

// orderValuesSQL is propertyValuesSQL for the events of orders. An event's value is known from the event's time of change. A version
// replaces the values that were sent earlier for the same or a later time.
func orderValuesSQL(q *Query, s Scope, property string) string {
	columns := `, false AS out_of_range, ` + orderColumnsSQL + `, CASE WHEN ` + q.hasValueSQL(property) + ` THEN ` + q.propertySQL(property) + ` END AS value`
	dated := `
				SELECT *, CASE WHEN ` + repeatsTimeSQL(q) + ` THEN sequence_at ELSE coalesce(valid_from, occurred_at) END AS known_at
				FROM (` + exposedEventsSQL(q, s, eventFilter{event: experiment.EventPurchase}, columns) + ` AND e.order_id IS NOT NULL) purchase
				WINDOW ` + alikeWindowSQL()
	return `
			SELECT unit_key, exposed, '` + experiment.EventPurchase + `' AS type, value, known_at
			FROM (
				SELECT *, min(valid_from) FILTER (WHERE ` + isVersionSQL() + `) OVER sent_later AS replaced_from
				FROM (` + dated + `) dated
				WHERE value <> '' AND NOT late AND NOT (` + isAfterCutoffSQL(q, s, `known_at`) + `)
				WINDOW sent_later AS (
					PARTITION BY unit_key, order_id ORDER BY sequence_at RANGE BETWEEN ` + q.Arg(time.Microsecond, "interval") + ` FOLLOWING AND UNBOUNDED FOLLOWING)
			) told
			WHERE (replaced_from <= known_at) IS NOT TRUE`
}
