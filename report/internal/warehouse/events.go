package warehouse

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/internal/property"
	"github.com/xpd-platform/xpd/pipeline/clickhouse"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

// sliceRows is the number of rows that one statement searches for duplicate keys.
const sliceRows = 8_000_000

// findDuplicates finds the events that have several rows, records the position of their latest version in the temporary table
// xpd_twice, and sets r.hasDuplicates. Such events are rare unless the sink was replayed. All other events can then be read
// without deduplicating them in memory.
func (r *session) findDuplicates(ctx context.Context) error {
	var types []string
	for _, m := range r.Metrics {
		types = append(types, m.Event, m.Per)
	}
	if slices.Contains(types, experiment.EventPurchase) {
		types = append(types, ordertable.MovedType)
	}
	// Only the metrics' event types matter, except in a breakdown, where any event can determine a unit's segment.
	typeFilter := ` AND max(type IN (` + clickhouse.Quote(types...) + `))`
	if r.By != "" {
		typeFilter = ``
	}
	rows, err := r.queryInt(ctx, `SELECT count() `+r.fromVersionsSQL("events"))
	if err != nil {
		return err
	}
	statements := []string{`CREATE TEMPORARY TABLE xpd_twice (hash UInt64, name FixedString(16), last Int64) ENGINE = Memory`}
	n := uint64(max(0, rows)/sliceRows) + 2 // at least two slices, so that small tables use the same code path as large tables
	for i, width := uint64(0), math.MaxUint64/n; i < n; i++ {
		slice := fmt.Sprintf(`%s AND key_hash >= %d`, r.fromVersionsSQL("events"), i*width)
		if i < n-1 {
			slice += fmt.Sprintf(` AND key_hash < %d`, (i+1)*width)
		}
		statements = append(statements, `
INSERT INTO xpd_twice
SELECT key_hash, sipHash128(key) AS name, max(position)
`+slice+` AND key_hash `+r.db.Global()+`IN (SELECT key_hash `+slice+` GROUP BY key_hash HAVING count() > 1`+typeFilter+`)
GROUP BY key_hash, name`)
	}
	if err := r.exec(ctx, statements...); err != nil {
		return err
	}
	found, err := r.queryInt(ctx, `SELECT count() FROM xpd_twice`)
	r.hasDuplicates = found > 0
	return err
}

// exposedEventsSQL selects the events of the analyzed units that meet a condition. The result has the columns person, cell, part and
// exposed (see createMemberTables), t (when the event took effect), after_cutoff (t is after the report's cutoff) and unsigned (the event
// came from a browser client without a signed user token). It also has the given columns, each of which needs an alias. A baseline has only
// the events of the IDs under which the units were first exposed.
func (r *session) exposedEventsSQL(condition, columns string, isBaseline bool) string {
	ids := `(SELECT id, person, cell, part, exposed FROM ` + r.exposed + `)`
	if isBaseline {
		ids = `(SELECT id, person, cell, part, exposed FROM ` + r.exposed + ` WHERE is_first)`
	}
	columns = fmt.Sprintf(`assumeNotNull(ifNull(valid_from_us, occurred_at_us)) AS t, t > %s AS after_cutoff, ifNull(sender, 0) = %d AS unsigned, %s`,
		microsSQL(r.bounds.Until), experiment.SenderUnsignedPage, columns)
	where := r.whereVersionsSQL() + ` AND deleted = 0 AND ` + condition
	if r.bounds.AsOf != nil {
		where += ` AND received_at_us <= ` + microsSQL(r.bounds.AsOf)
	}
	from := ` FROM ` + r.db.Versions("events") + ` `
	if r.db.IsCluster() { // the shards do the join, so that they return only the events of the analyzed units
		if !isBaseline {
			ids = r.exposed
		}
		join := `GLOBAL ALL INNER JOIN ` + ids + ` ON ` + idSQL + ` = id `
		return r.latestEventsSQL(`SELECT person, cell, part, exposed, ` + columns + from + join + where)
	}
	return r.latestEventsSQL(`SELECT `+idSQL+` AS id, `+columns+from+where) +
		` AS e ALL INNER JOIN ` + ids + ` AS x USING (id)`
}

// latestEventsSQL returns a subquery that restricts a query to one row for the latest version of each event. The query must end
// with its WHERE clause.
func (r *session) latestEventsSQL(query string) string {
	if !r.hasDuplicates {
		return `(` + query + `)`
	}
	return fmt.Sprintf(`(
	%[1]s AND key_hash %[2]sNOT IN (SELECT hash FROM xpd_twice)
	UNION ALL
	%[1]s AND key_hash %[2]sIN (SELECT hash FROM xpd_twice) AND (sipHash128(key), position) %[2]sIN (SELECT name, last FROM xpd_twice) LIMIT 1 BY key
)`, query, r.db.Global())
}

// eventTypeSQL returns a condition for the events of one type. If skipUnsigned is true, the condition excludes events from
// browser clients without a signed user token. Purchases include the copies that an order's earlier buyers keep.
func (r *session) eventTypeSQL(event string, skipUnsigned bool) string {
	sql := `type = ` + clickhouse.Quote(event)
	if event == experiment.EventPurchase {
		sql = fmt.Sprintf(`(%s OR type = %s AND isNotNull(valid_until_us)) AND ifNull(valid_from_us, 0) <= %s`,
			sql, clickhouse.Quote(ordertable.MovedType), microsSQL(r.bounds.AsOf))
	}
	if skipUnsigned {
		sql += fmt.Sprintf(` AND ifNull(sender, 0) != %d`, experiment.SenderUnsignedPage)
	}
	return sql
}

// propertySQL prints a property as property.Format does. The result is empty for an event without the property.
func propertySQL(name string) string {
	index := `[indexOf(property_names, ` + clickhouse.Quote(name) + `)]`
	text := `property_values` + index
	hasFraction := `property_is_text` + index + ` = 0 AND position(` + text + `, '.') > 0`
	return `if(` + hasFraction + `, replaceRegexpOne(` + text + `, '[.]?0+$', ''), ` + text + `)`
}

// hasPropertySQL returns the condition that an event has a value for a property.
func hasPropertySQL(name string) string { return `has(property_names, ` + clickhouse.Quote(name) + `)` }

// matchesSQL returns the condition that an event has all the given properties, with values that print like the given values.
func matchesSQL(where experiment.Conditions) string {
	if len(where) == 0 {
		return `isNotNull(properties)`
	}
	var conditions []string
	for _, name := range slices.Sorted(maps.Keys(where)) {
		conditions = append(conditions, hasPropertySQL(name), propertySQL(name)+` = `+clickhouse.Quote(property.Format(where[name].Any())))
	}
	return `(` + strings.Join(conditions, " AND ") + `)`
}

// propertiesSQL returns the condition that an event's properties match c.Where, which must not be nil.
func propertiesSQL(c eventsql.EventFilter) string {
	if !c.AllowsMissing {
		return matchesSQL(*c.Where)
	}
	conditions := []string{`1`}
	for _, name := range slices.Sorted(maps.Keys(*c.Where)) {
		conditions = append(conditions, `(NOT `+hasPropertySQL(name)+` OR `+matchesSQL(experiment.Conditions{name: (*c.Where)[name]})+`)`)
	}
	return `(` + strings.Join(conditions, " AND ") + `)`
}
