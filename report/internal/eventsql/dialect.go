package eventsql

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/internal/property"
	"github.com/xpd-platform/xpd/report/internal/columnar"
)

// The queries are written for PostgreSQL. This file has what DuckDB needs instead, apart from exact decimals (decimal.go).
// The columnar copy stores times and durations as microseconds, so that no time zone is involved.

var postgresOnly = regexp.MustCompile(`\$\d+|'-?infinity'|::(timestamptz|interval|numeric)\b| COLLATE "C"`)

// toDuckDB translates a statement, and replaces its placeholders with literals. A user's text occurs only in arguments, which
// are not translated again.
func (q *Query) toDuckDB(sql string) string {
	return postgresOnly.ReplaceAllStringFunc(sql, func(token string) string {
		switch token {
		case `'infinity'`:
			return literalSQL(int64(engine.Infinity))
		case `'-infinity'`:
			return literalSQL(int64(-engine.Infinity))
		case `::timestamptz`, `::interval`:
			return `::bigint`
		case `::numeric`:
			return `::hugeint`
		case ` COLLATE "C"`:
			return ""
		}
		n, _ := strconv.Atoi(token[1:])
		return literalSQL(q.args[n-1])
	})
}

// literalSQL returns a DuckDB literal.
func literalSQL(value any) string {
	switch v := value.(type) {
	case string:
		return engine.Quote(v)
	case float64:
		return engine.Quote(strconv.FormatFloat(v, 'g', -1, 64))
	case [16]byte:
		return engine.Quote(uuid.UUID(v).String())
	case time.Duration:
		return literalSQL(v.Microseconds())
	case time.Time:
		return literalSQL(v.UnixMicro())
	case *time.Time:
		if v == nil {
			return `NULL`
		}
		return literalSQL(*v)
	case bool:
		return strconv.FormatBool(v)
	}
	return fmt.Sprintf(`(%d)`, reflect.ValueOf(value).Int())
}

// choose returns the text for the query's database.
func (q *Query) choose(postgres, duckDB string) string {
	if q.duck != nil {
		return duckDB
	}
	return postgres
}

// eventTableSQL returns the smallest table that has all events of a type.
func (q *Query) eventTableSQL(eventType string) string {
	if eventType == experiment.EventPurchase {
		return q.choose(`event`, columnar.PurchaseTable)
	}
	return `event`
}

// timeSQL returns a literal for a time.
func (q *Query) timeSQL(at time.Time) string {
	return q.choose(`'`+at.UTC().Truncate(time.Microsecond).Format(time.RFC3339Nano)+`'::timestamptz`, literalSQL(at))
}

// inSQL returns the condition that an expression is one of the values, which have the PostgreSQL type typ.
func inSQL[T any](q *Query, expression string, values []T, typ string) string {
	if q.duck == nil {
		return expression + ` = ANY (` + q.Arg(values, typ+"[]") + `)`
	}
	list := make([]string, len(values))
	for i, v := range values {
		list[i] = q.Arg(v, typ)
	}
	if len(list) == 0 {
		return `false`
	}
	return expression + ` IN (` + strings.Join(list, ", ") + `)`
}

// bucketSQL returns the number of the sorted bounds that are less than or equal to an expression, which must not be null.
func bucketSQL[T int64 | time.Time](q *Query, expression string, bounds []T, typ string) string {
	if q.duck == nil {
		return `width_bucket(` + expression + `, ` + q.Arg(append([]T{}, bounds...), typ+"[]") + `)`
	}
	var search func(low, high int) string
	search = func(low, high int) string {
		if low == high {
			return strconv.Itoa(low)
		}
		middle := (low + high) / 2
		return `CASE WHEN ` + expression + ` < ` + literalSQL(bounds[middle]) + ` THEN ` + search(low, middle) + ` ELSE ` + search(middle+1, high) + ` END`
	}
	return search(0, len(bounds))
}

// differenceSQL subtracts two times. A user's SQL can store infinite times, which PostgreSQL cannot subtract, so those count as the
// years 1000 and 9999. Null counts as the year 1000.
func (q *Query) differenceSQL(a, b string) string {
	first, last := q.timeSQL(time.Date(1000, 1, 1, 0, 0, 0, 0, time.UTC)), q.timeSQL(time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC))
	clamp := func(at string) string { return `least(greatest(` + at + `, ` + first + `), ` + last + `)` }
	return clamp(a) + ` - ` + clamp(b)
}

// isFiniteSQL returns the condition that a time is neither infinite nor null.
func isFiniteSQL(at string) string {
	return at + ` > '-infinity' AND ` + at + ` < 'infinity'`
}

// microsecondsSQL converts the difference of two times to a bigint.
func (q *Query) microsecondsSQL(interval string) string {
	return q.choose(`(extract(epoch FROM `+interval+`) * 1000000)::bigint`, `(`+interval+`)`)
}

// daysSQL returns the number of whole days in the difference of two times, which must not be negative.
func (q *Query) daysSQL(interval string) string {
	return q.microsecondsSQL(interval) + q.choose(` / `, ` // `) + `86400000000`
}

// hourSQL rounds a time down to a full hour.
func (q *Query) hourSQL(at string) string {
	return q.choose(`date_bin('1 hour', `+at+`, 'epoch')`, `epoch_us(date_trunc('hour', make_timestamp(`+at+`)))`)
}

// secondSQL rounds a time down to a full second.
func (q *Query) secondSQL(at string) string {
	return q.choose(`date_bin('1 second', `+at+`, 'epoch')`, `(`+at+` - `+at+` % 1000000)`)
}

// mayBeDateSQL is the equivalent of rowid.MayBeDate.
func (q *Query) mayBeDateSQL(at string) string {
	return q.choose(`date_bin('15 minutes', `+at+`, 'epoch') = `+at, at+` % 900000000 = 0`)
}

// matchesSQL returns the condition that the event e has all the given properties, with values that print like the given values.
func (q *Query) matchesSQL(where experiment.Conditions) string {
	conditions := []string{`e.properties IS NOT NULL`}
	for _, name := range slices.Sorted(maps.Keys(where)) {
		text := property.Format(where[name].Any())
		quoted, _ := json.Marshal(text) // Encoding a string cannot fail.
		condition := q.hasJSONValueSQL(name, quoted)
		if property.IsLiteral(text) {
			condition = `(` + condition + ` OR ` + q.hasJSONValueSQL(name, json.RawMessage(text)) + `)`
		}
		conditions = append(conditions, condition)
	}
	return `(` + strings.Join(conditions, ` AND `) + `)`
}

// hasJSONValueSQL returns the condition that a property of the event e has the given value and the same JSON type.
func (q *Query) hasJSONValueSQL(name string, value json.RawMessage) string {
	if q.duck == nil {
		return `e.properties @> ` + q.Arg(map[string]json.RawMessage{name: value}, "jsonb")
	}
	return q.containsSQL(engine.PropertyMatch(name, value))
}

// hasAnyPropertySQL returns the condition that the event e has at least one of the named properties.
func (q *Query) hasAnyPropertySQL(names []string) string {
	if q.duck == nil {
		return `e.properties ?| ` + q.Arg(names, "text[]")
	}
	var conditions []string
	for _, name := range names {
		conditions = append(conditions, q.containsSQL(engine.PropertyKey(name)))
	}
	return `(` + strings.Join(conditions, ` OR `) + `)`
}

// hasValueSQL returns the condition that the event e has a value for a property.
func (q *Query) hasValueSQL(name string) string {
	if q.duck == nil {
		return `e.properties ->> ` + q.Arg(name, "text") + ` IS NOT NULL`
	}
	return q.containsSQL(engine.PropertyPrefix(name))
}

// propertySQL prints a property of the event e as property.Format does. hasValueSQL must hold for the property.
func (q *Query) propertySQL(name string) string {
	if q.duck != nil {
		return propertyOnEngineSQL(q, name)
	}
	key := q.Arg(name, "text")
	return `(CASE jsonb_typeof(e.properties -> ` + key + `) WHEN 'number' THEN trim_scale((e.properties -> ` + key + `)::numeric)::text
				ELSE e.properties ->> ` + key + ` END) COLLATE "C"`
}

// propertyNamesSQL returns an expression that yields one row for the name of each property of the event e.
func (q *Query) propertyNamesSQL() string {
	return q.choose(`jsonb_object_keys(CASE jsonb_typeof(e.properties) WHEN 'object' THEN e.properties END)`,
		`unnest(regexp_extract_all(e.properties, '`+engine.PropertyNamePattern+`', 1))`)
}

func (q *Query) containsSQL(text string) string {
	return `contains(e.properties, ` + q.Arg(text, "text") + `)`
}
