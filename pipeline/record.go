// Package pipeline defines the export of row changes to other systems (change data capture): the tables, the records
// and the sinks. Package outbox reads the changes from PostgreSQL in order, and each kind of sink has its own
// subpackage.
//
// A sink receives versions of rows. Among the versions with the same table, generation and key, the version with the
// highest position is current, unless it marks the row as deleted. Two versions that also have the same position are
// duplicates, and either can be used. A sink's state at an offset (Place) results from applying this rule to the
// records up to that offset.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md. The names of tables and
// columns are stable, but columns may be added at the end.
package pipeline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/internal/eventfields"
)

// Place is an offset in the stream of row changes. The position counts changes. A new generation begins with the
// first sink, and whenever changes are reverted, for example by a restore.
//
//openapi:name SinkPlace
type Place struct {
	Generation int64 `json:"generation"`
	Position   int64 `json:"position"`
}

func (p Place) String() string { return fmt.Sprintf("%d/%d", p.Generation, p.Position) }

// Type is the type of a column. A value is either nil or has the Go type noted at its constant.
type Type int

// The column types.
const (
	Text    Type = iota // string; UUIDs too
	Integer             // int64
	Float               // float64
	Time                // time.Time in UTC, to the microsecond
	Bool                // bool
	JSON                // string that holds JSON
)

// Column describes a column of an exported table.
type Column struct {
	Name string
	Type Type
}

// Table describes an exported table.
type Table struct {
	Name    string
	Columns []Column // starts with the Common columns
}

// Common is the number of leading columns that all tables share. Their values are never nil.
const Common = 5

func newTable(name string, columns ...Column) *Table {
	common := [Common]Column{{"generation", Integer}, {"position", Integer}, {"key", Text}, {"deleted", Bool}, {"changed_at", Time}}
	return &Table{name, append(common[:], columns...)}
}

// Tables returns all exported tables, with referenced tables first. The record of a deleted row has values only for the
// common columns and the columns that make up its key.
func Tables() []*Table {
	unit, run, experiment, no := Column{"unit_key", Text}, Column{"run_id", Integer}, Column{"experiment", Text}, Column{"run", Integer}
	version, imported := Column{"version", Integer}, Column{"imported_at", Time}
	change := []Column{version, {"definition", JSON}, {"made_at", Time}, {"author", Text}, {"reason", Text}}
	return []*Table{
		newTable("definitions", append([]Column{{"experiment_id", Integer}, experiment, no, {"state", Text}}, change...)...),
		newTable("targets", append([]Column{{"kind", Text}, {"target", Text}}, change...)...),
		newTable("units", unit, Column{"unit_type", Text}, Column{"unit_id", Text}),
		newTable("sign_ins", unit, Column{"person", Text}),
		newTable("exclusions", unit, Column{"reason", Text}, Column{"excluded_at", Time}),
		newTable("assignments", unit, run, experiment, no, Column{"treatment_no", Integer}, Column{"treatment", Text}, version, Column{"assigned_at", Time}, imported),
		newTable("exposures", unit, run, experiment, no, Column{"exposed_at", Time}, imported),
		newTable("conflicts", unit, run, experiment, no, Column{"overridden", Bool}, imported),
		newTable("events", listEventColumns()...),
	}
}

func listEventColumns() (columns []Column) {
	types := map[eventfields.Type]Type{
		eventfields.UUID: Text, eventfields.Text: Text, eventfields.Time: Time, eventfields.JSON: JSON,
		eventfields.SmallInteger: Integer, eventfields.Integer: Integer, eventfields.Float: Float,
	}
	for _, f := range eventfields.All() {
		if f.Name == "id" {
			f.Name = "event_id"
		}
		columns = append(columns, Column{f.Name, types[f.Type]})
	}
	return columns
}

// Record is a version of a row.
type Record struct {
	Table  *Table // compare tables by name, not by pointer
	Values []any  // one for each column
}

// Position returns the record's position in the change stream.
func (r Record) Position() int64 { n, _ := r.Values[1].(int64); return n }

// Key returns the key that identifies the row within its table.
func (r Record) Key() string { s, _ := r.Values[2].(string); return s }

// Deleted reports whether the record marks the row as deleted.
func (r Record) Deleted() bool { b, _ := r.Values[3].(bool); return b }

// Current returns the current rows at an offset, by table and key, for a sink that has received these records.
func Current(records []Record, at Place) map[string]map[string]Record {
	tables := map[string]map[string]Record{}
	for _, r := range records {
		if r.Values[0] != at.Generation || r.Position() > at.Position {
			continue
		}
		if tables[r.Table.Name] == nil {
			tables[r.Table.Name] = map[string]Record{}
		}
		if latest, ok := tables[r.Table.Name][r.Key()]; !ok || latest.Position() < r.Position() {
			tables[r.Table.Name][r.Key()] = r
		}
	}
	for _, rows := range tables {
		maps.DeleteFunc(rows, func(_ string, r Record) bool { return r.Deleted() })
	}
	return tables
}

// Value returns the value of the named column, or nil.
func (r Record) Value(column string) any {
	if i := slices.IndexFunc(r.Table.Columns, func(c Column) bool { return c.Name == column }); i >= 0 {
		return r.Values[i]
	}
	return nil
}

// AppendJSON appends r as one object: "table", and the columns that are not nil.
func (r Record) AppendJSON(buf []byte) ([]byte, error) {
	buf = append(append(append(buf, `{"table":"`...), r.Table.Name...), '"')
	for i, c := range r.Table.Columns {
		if r.Values[i] == nil {
			continue
		}
		buf = append(append(append(buf, `,"`...), c.Name...), `":`...)
		switch v := r.Values[i].(type) {
		case int64:
			buf = strconv.AppendInt(buf, v, 10)
		case time.Time:
			buf = append(v.AppendFormat(append(buf, '"'), "2006-01-02T15:04:05.000000Z07:00"), '"')
		default:
			text, err := json.Marshal(v)
			if err != nil {
				return buf, fmt.Errorf("encode the column %s of %s row %s as JSON: %w", c.Name, r.Table.Name, r.Key(), err)
			}
			if s, ok := v.(string); ok && c.Type == JSON {
				text = []byte(s)
			}
			buf = append(buf, text...)
		}
	}
	return append(buf, '}'), nil
}

// Batch is the unit of delivery to a sink. A batch without records only advances the sink's offset.
type Batch struct {
	// ID is safe to use as a file name. A redelivered batch has the same ID and the same rows. Within a generation,
	// later batches have IDs that sort later.
	ID      string
	Day     time.Time // when the batch was first sent; unchanged on redelivery
	Records []Record  // ordered by position; at most about 100,000

	Through Place // after this batch, the sink has every change up to this offset
	Whole   bool  // the backfill is complete, so the sink matches xpd's data at Through
}

// Writer writes to one sink. It is not safe for concurrent use. After any error, the caller closes the Writer and opens
// a new one. Errors never contain credentials.
type Writer interface {
	// Write returns nil once all of b is durable in the sink. It returns promptly when ctx ends.
	Write(ctx context.Context, b Batch) error
	Close() error
}

// ErrCannotTell means that xpd cannot inspect the contents of a sink.
var ErrCannotTell = errors.New("xpd cannot inspect the contents of the sink")

// Has reports whether the offset that a sink has stored shows that it has received the batches up to the offset at. Has
// does not count rows. It returns ErrCannotTell if the sink cannot be inspected.
func Has(ctx context.Context, w Writer, at Place) (bool, error) {
	if checker, ok := w.(interface {
		Has(ctx context.Context, at Place) (bool, error)
	}); ok {
		return checker.Has(ctx, at)
	}
	return false, ErrCannotTell
}
