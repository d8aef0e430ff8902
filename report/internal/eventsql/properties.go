package eventsql

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/eventfilter"
)

// This file has the parts of a metric that read the printed values of properties: rules, numeric properties and distinct values.

// parseRule returns nil for the empty rule. A rule that only a later release can read matches nothing, which ExplainFilter reports.
func parseRule(rule string) *eventfilter.Filter {
	if rule == "" {
		return nil
	}
	f, err := eventfilter.Parse(rule)
	if err != nil {
		return &eventfilter.Filter{Operator: eventfilter.Or}
	}
	return f
}

// listPrintedProperties returns the names of the properties whose values c needs.
func (c eventFilter) listPrintedProperties() (names []string) {
	for _, condition := range c.rule.Conditions() {
		names = append(names, condition.Property)
	}
	if c.property != "" {
		names = append(names, c.property)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// propertyOrNullSQL prints a property of the event e. The result is null if the event lacks the property.
func (q *Query) propertyOrNullSQL(name string) string {
	return `(CASE WHEN ` + q.hasValueSQL(name) + ` THEN ` + q.propertySQL(name) + ` END)`
}

// fieldSQL prints the field of the event e that stands in for a missing property of the same name. It returns "" for any other name, and
// for a denominator that inherits its filter, because the value of a session is not the value of a payment.
func (c eventFilter) fieldSQL(name string) string {
	if c.allowsMissing {
		return ""
	}
	switch name {
	case "value":
		return `regexp_replace(e.value::text, '[.]0$', '')` // DuckDB prints 5 as 5.0.
	case "discounts": // A purchase may omit a discount of 0.
		return `CASE WHEN e.items_total IS NOT NULL THEN coalesce(e.discounts, 0)::text END`
	case "items_total", "currency":
		return `e.` + name + `::text`
	}
	return ""
}

// propertyOrFieldSQL is propertyOrNullSQL with the fallback of fieldSQL.
func (c eventFilter) propertyOrFieldSQL(q *Query, name string) string {
	if c.fieldSQL(name) == "" {
		return q.propertyOrNullSQL(name)
	}
	return `coalesce(` + q.propertyOrNullSQL(name) + `, ` + c.fieldSQL(name) + `)`
}

// eventRuleSQL is ruleSQL for the event e.
func (c eventFilter) eventRuleSQL(q *Query) string {
	return c.ruleSQL(q, func(name string) string { return c.propertyOrFieldSQL(q, name) })
}

// ruleSQL returns the condition that an event matches c.rule. printedSQL prints a property, as propertyOrFieldSQL does. SQL's logic for null
// is the logic of targeting rules for a missing attribute. An empty string counts as missing, as an empty cell in a file does, unless the
// condition names the empty string.
func (c eventFilter) ruleSQL(q *Query, printedSQL func(name string) string) string {
	valueSQL := func(name string) string { return `nullif(` + printedSQL(name) + `, '')` }
	var convert func(f *eventfilter.Filter) string
	convert = func(f *eventfilter.Filter) string {
		switch f.Operator {
		case eventfilter.And, eventfilter.Or:
			parts := []string{strconv.FormatBool(f.Operator == eventfilter.And)} // the result without any parts
			for _, part := range f.Parts {
				parts = append(parts, convert(part))
			}
			return `(` + strings.Join(parts, ` `+string(f.Operator)+` `) + `)`
		case eventfilter.Not:
			return `(NOT ` + convert(f.Parts[0]) + `)`
		case eventfilter.Present:
			if c.allowsMissing {
				return `nullif(` + valueSQL(f.Property) + ` IS NOT NULL, false)`
			}
			return `(` + valueSQL(f.Property) + ` IS NOT NULL)`
		case eventfilter.IsTrue:
			return `(CASE ` + printedSQL(f.Property) + ` WHEN 'true' THEN true WHEN 'false' THEN false END)`
		case eventfilter.OneOf:
			if slices.Contains(f.Texts, "") {
				return `(` + inSQL(q, printedSQL(f.Property), f.Texts, "text") + `)`
			}
			return `(` + inSQL(q, valueSQL(f.Property), f.Texts, "text") + `)`
		case eventfilter.Below, eventfilter.AtMost, eventfilter.Above, eventfilter.AtLeast:
		}
		text := printedSQL(f.Property)
		const exponent = `|[0-9]([.][0-9]{1,20})?e[-+][0-9]{2}` // The databases print very small and very large values in this form.
		return `(CASE WHEN ` + q.isNumberSQL(text, exponent) + ` THEN left(` + text + `, 60)::float8 END ` + string(f.Operator) + ` ` + q.Arg(f.Number, "float8") + `)`
	}
	if c.allowsMissing {
		return convert(c.rule) + ` IS NOT FALSE`
	}
	return convert(c.rule)
}

// isNumberSQL returns the condition that a text is a decimal number below experiment.MaxValue. A string such as "19.90" is a number too,
// because imports keep such cells as strings. otherForms continues the regular expression for the digits.
func (q *Query) isNumberSQL(text, otherForms string) string {
	pattern := q.Arg(`^-?([0-9]{1,18}([.][0-9]+)?`+otherForms+`)$`, "text")
	return q.choose(text+` ~ `+pattern, `regexp_matches(`+text+`, `+pattern+`)`)
}

// withPropertyValueSQL adds the columns value, digits and scale to events with the column property; see decimalColumnsSQL. The digits have at
// most 12 decimal places, so that their sums fit into 128 bits. A metric of distinct values omits the events whose property is missing or empty.
func (c eventFilter) withPropertyValueSQL(q *Query, events string) string {
	if c.distinct != 0 {
		return `SELECT *, NULL::float8 AS value, 0 AS digits, 0 AS scale FROM (` + events + `) described WHERE property <> ''`
	}
	shortened := q.choose(`substring`, `regexp_extract`) + `(property, ` + q.Arg(`^-?[0-9]+(?:[.][0-9]{1,12})?`, "text") + `)`
	return `
		SELECT *, number::float8 AS value, ` + q.parseDecimalSQL() + `
		FROM (SELECT *, CASE WHEN ` + q.isNumberSQL(`property`, "") + ` THEN ` + shortened + ` END AS number FROM (` + events + `) described) numbered`
}

// markNewSQL adds the column is_new for a metric of distinct values or days. The column is true for the first of a unit's events that meet
// the condition counts and have the same value or day. at is the time of an event.
func (c eventFilter) markNewSQL(q *Query, s Scope, counts, at, events string) string {
	if c.distinct == 0 {
		return events
	}
	key := `property`
	if c.distinct == experiment.DistinctDay {
		key = q.daysSQL(q.differenceSQL(at, q.timeSQL(time.Time{})))
	}
	if s.day > 0 { // Each day after the exposure has a result of its own.
		key += `, ` + periodSQL(q, s, c, at)
	}
	return `
		SELECT *, (` + counts + `) AND 1 = row_number() OVER (PARTITION BY unit_key, (` + counts + `), ` + key + ` ORDER BY ` + at + `, unsigned) AS is_new
		FROM (` + events + `) repeated`
}
