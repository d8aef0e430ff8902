package eventsql

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// orderPropertyColumnsSQL returns the columns of the event e for filterOrdersSQL. Each property that c needs has a number, such as 0. The
// column tells0 is true if the event has the property. told0 is whether the value matches c.where, or else the printed value.
// field0 is the result of fieldSQL, if any.
func (c eventFilter) orderPropertyColumnsSQL(q *Query) (columns []string) {
	for _, name := range c.listProperties() {
		one := c
		one.where = &experiment.Conditions{name: (*c.where)[name]}
		columns = append(columns, fmt.Sprintf(`%s AS tells%d, %s AS told%[2]d`, q.hasAnyPropertySQL([]string{name}), len(columns), one.propertiesSQL(q)))
	}
	for _, name := range c.listPrintedProperties() {
		column := fmt.Sprintf(`%s AS tells%d, %s AS told%[2]d`, q.hasValueSQL(name), len(columns), q.propertyOrNullSQL(name))
		if c.fieldSQL(name) != "" {
			column += fmt.Sprintf(`, %s AS field%d`, c.fieldSQL(name), len(columns))
		}
		columns = append(columns, column)
	}
	return columns
}

// filterOrdersSQL keeps the orders that match c, with all of their purchase events, because a cancellation or refund rarely repeats
// properties such as the device. One of the events that have a property decides that property, so an order never has two different values.
// For c.where, that is the total closest to the order's placement. Otherwise it is the effective total, or else the last total sent. A refund
// can only supply a missing property. If an earlier version has a property that the last version lacks, the table has removed the property, and
// only a total that was sent after the last version can supply the property.
//
// If c has a property, each total gets the order's value of that property, and the refunds are omitted.
func (c eventFilter) filterOrdersSQL(q *Query, purchases string) string {
	matched, printed := len(c.listProperties()), c.listPrintedProperties()
	if matched+len(printed) == 0 && c.rule == nil {
		return purchases
	}
	isOldVersion := `(superseded AND ` + isVersionSQL() + ` AND ` + ordertable.FromTableSQL + `) IS TRUE`
	distance := q.microsecondsSQL(q.differenceSQL(`occurred_at`, `coalesce(placed_at, occurred_at)`))
	columns, conditions := []string{`*`}, []string{`true`}
	for i := range matched + len(printed) {
		precedence, missing := `abs(`+distance+`)`, strconv.FormatBool(c.allowsMissing)
		if i >= matched {
			precedence, missing = `overruled, stands IS NOT TRUE, CASE WHEN items_total >= 0 THEN sequence_at END DESC, `+precedence, `NULL`
		}
		decided := fmt.Sprintf(`first_value(CASE WHEN %s THEN %s ELSE told%d END) OVER (
				PARTITION BY %s
				ORDER BY (sent_first OR NOT distrusted) IS NOT TRUE, tells%[3]d IS NOT TRUE, items_total < 0, superseded, NOT (%[1]s),
					%[5]s, sequence_at, id)`, isOldVersion, missing, i, orderAtCutoffSQL, precedence)
		if i < matched {
			conditions = append(conditions, fmt.Sprint(`decided`, i))
		} else if c.fieldSQL(printed[i-matched]) != "" {
			decided = `coalesce(` + decided + `, ` + orderFieldSQL(printed[i-matched], i) + `)`
		}
		columns = append(columns, fmt.Sprintf(`%s AS decided%d`, decided, i))
	}
	valueSQL := func(name string) string { return fmt.Sprint(`decided`, matched+slices.Index(printed, name)) }
	if c.rule != nil {
		conditions = append(conditions, c.ruleSQL(q, valueSQL))
	}
	from := `
		FROM (SELECT ` + strings.Join(columns, `, `) + ` FROM (` + purchases + `) told) told
		WHERE ` + strings.Join(conditions, ` AND `)
	if c.property == "" {
		return `SELECT *` + from
	}
	return c.withPropertyValueSQL(q, `SELECT *, `+valueSQL(c.property)+` AS property`+from+` AND items_total >= 0`)
}

// orderFieldSQL returns the order's value, or another field of the total that stands. A refund without an order has its own currency, but not the amounts of its order.
func orderFieldSQL(name string, no int) string {
	if field := fmt.Sprint(`field`, no); name == "value" {
		return keptValueSQL(field, field)
	}
	sql := fmt.Sprintf(`max(CASE WHEN stands THEN field%d END) OVER (PARTITION BY %s)`, no, orderAtCutoffSQL)
	if name == "currency" {
		return fmt.Sprintf(`coalesce(%s, field%d)`, sql, no)
	}
	return sql
}

// FindIgnoredCorrections returns the properties in the where of e's metrics that have several values among the totals of one order.
// It skips the orders that have versions, because the last version decides.
func (s Scope) FindIgnoredCorrections(ctx context.Context, e experiment.Experiment) (found []content.IgnoredCorrection, err error) {
	for _, m := range analysis.MetricsOf(e) {
		if m.Event != experiment.EventPurchase && (m.Per != experiment.EventPurchase || m.PerFilter != "") {
			continue
		}
		for _, name := range (eventFilter{where: m.Where}).listProperties() {
			q := s.query()
			columns := `, e.order_id, e.items_total, e.valid_from, e.sender, ` + q.propertyOrNullSQL(name) + ` AS text`
			rows, err := collectOnce[struct{ Orders int64 }](ctx, s, q, "count the orders with a corrected property", `
SELECT count(*) AS orders FROM (
	SELECT order_id FROM (`+exposedEventsSQL(q, s, eventFilter{event: experiment.EventPurchase}, columns)+`) total
	WHERE NOT late AND items_total > 0 AND order_id IS NOT NULL AND occurred_at >= exposed + `+q.Arg(-s.tolerance, "interval")+`
	GROUP BY unit_key, order_id, `+trustSQL()+` HAVING min(text) <> max(text) AND count(valid_from) = 0
) corrected`)
			if err != nil {
				return nil, err
			} else if rows[0].Orders > 0 {
				found = append(found, content.IgnoredCorrection{Metric: m.Key, Property: name, Orders: rows[0].Orders})
			}
		}
	}
	return found, nil
}
