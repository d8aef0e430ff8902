// Package eventfields lists the fields of an event once. The statements that write, copy and read events, the conversions of the JSON form,
// the event archive, the sinks and the columnar copy all derive their columns from this list. docs/internals/development.md has the recipe
// for a new field.
package eventfields

import (
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// Type is the type of a field in PostgreSQL.
type Type string

// The types of fields. The comments give the Go types of plain fields, whose zero values are stored as NULL.
const (
	UUID         Type = "uuid"
	Time         Type = "timestamptz"
	SmallInteger Type = "int2"
	Integer      Type = "int8"   // *int64
	Float        Type = "float8" // *float64
	Text         Type = "text"   // string
	JSON         Type = "jsonb"  // map[string]experiment.Value
)

// Field is a column of the table event. A plain field has a value that the sender chooses, and that xpd stores unchanged. The other fields
// identify and date an event, and each writer has its own rules for them.
type Field struct {
	Name string
	Type Type

	// In returns a pointer to a plain field of an event. In is nil for other fields.
	In func(*experiment.Event) any

	inJSON func(*wire.Event) any
}

type (
	event    = experiment.Event
	jsonForm = wire.Event
)

// all has the order of the columns in sinks, so a new field belongs at the end.
//
//nolint:gochecknoglobals // a constant list
var all = []Field{
	{Name: "id", Type: UUID},
	{Name: "unit_key", Type: UUID},
	{Name: "type", Type: Text},
	{Name: "occurred_at", Type: Time},
	{Name: "received_at", Type: Time},
	{"value", Float, func(e *event) any { return &e.Value }, func(j *jsonForm) any { return &j.Value }},
	{"items_total", Integer, func(e *event) any { return &e.ItemsTotal }, func(j *jsonForm) any { return &j.ItemsTotal }},
	{"discounts", Integer, func(e *event) any { return &e.Discounts }, func(j *jsonForm) any { return &j.Discounts }},
	{"currency", Text, func(e *event) any { return &e.Currency }, func(j *jsonForm) any { return &j.Currency }},
	{"order_id", Text, func(e *event) any { return &e.Order }, func(j *jsonForm) any { return &j.OrderID }},
	{"properties", JSON, func(e *event) any { return &e.Properties }, func(j *jsonForm) any { return &j.Properties }},
	{Name: "sender", Type: SmallInteger},
	{Name: "created_at", Type: Time},
	{Name: "valid_from", Type: Time},
	{Name: "valid_until", Type: Time},
	{Name: "id_origin", Type: SmallInteger},
}

var plain = slices.DeleteFunc(slices.Clone(all), func(f Field) bool { return f.In == nil }) //nolint:gochecknoglobals // a constant list

// All returns every field. The caller must not change the result.
func All() []Field { return all }

// Plain returns the plain fields. The caller must not change the result.
func Plain() []Field { return plain }

// Join returns a comma-separated list with the result of describe for each field.
func Join(fields []Field, describe func(Field) string) string {
	texts := make([]string, len(fields))
	for i, f := range fields {
		texts[i] = describe(f)
	}
	return strings.Join(texts, ", ")
}

// ListSQL lists the names of fields, each after a prefix such as "e.".
func ListSQL(fields []Field, prefix string) string {
	return Join(fields, func(f Field) string { return prefix + f.Name })
}

// AppendPlainTargets appends the targets that scan the columns of the plain fields into an event.
func AppendPlainTargets(targets []any, e *experiment.Event) []any {
	for _, f := range plain {
		target := f.In(e)
		if text, isText := target.(*string); isText {
			target = nullableText{text}
		}
		targets = append(targets, target)
	}
	return targets
}

// nullableText scans NULL as the empty string.
type nullableText struct{ text *string }

// Scan implements sql.Scanner.
func (t nullableText) Scan(value any) error {
	*t.text, _ = value.(string)
	return nil
}
