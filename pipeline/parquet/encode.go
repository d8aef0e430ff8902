package parquet

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/xpd-platform/xpd/pipeline"
)

// encode returns a Parquet file with one row group. It uses version 1 data pages and no delta encoding, because some
// query engines cannot read the library's defaults.
func encode(t *pipeline.Table, records []pipeline.Record) ([]byte, error) {
	var file bytes.Buffer
	w := parquet.NewWriter(&file, schemaOf(t), parquet.DataPageVersion(1), parquet.DefaultEncoding(&parquet.Plain), parquet.Compression(&parquet.Snappy))
	values := make([]parquet.Value, 0, 1024)
	for i, column := range w.ColumnWriters() {
		for chunk := range slices.Chunk(records, cap(values)) {
			values = values[:0]
			for _, r := range chunk {
				v, ok := valueOf(r.Values[i], t.Columns[i].Type)
				if !ok {
					return nil, fmt.Errorf("encode the column %s of %s row %s: the Parquet column cannot hold a %T", t.Columns[i].Name, t.Name, r.Key(), r.Values[i])
				}
				defined := 0
				if i >= pipeline.Common && r.Values[i] != nil {
					defined = 1
				}
				values = append(values, v.Level(0, defined, i))
			}
			if _, err := column.WriteRowValues(values); err != nil {
				return nil, fmt.Errorf("encode %s: %w", t.Name, err)
			}
		}
	}
	if err := w.Close(); err != nil {
		return nil, fmt.Errorf("encode %s: %w", t.Name, err)
	}
	return file.Bytes(), nil
}

// valueOf converts a value of a record to a Parquet value, and reports whether the value fits the column type t.
func valueOf(value any, t pipeline.Type) (parquet.Value, bool) {
	switch v := value.(type) {
	case string:
		return parquet.ByteArrayValue([]byte(v)), t == pipeline.Text || t == pipeline.JSON
	case int64:
		return parquet.Int64Value(v), t == pipeline.Integer
	case float64:
		return parquet.DoubleValue(v), t == pipeline.Float
	case time.Time:
		return parquet.Int64Value(v.UnixMicro()), t == pipeline.Time
	case bool:
		return parquet.BooleanValue(v), t == pipeline.Bool
	}
	return parquet.NullValue(), value == nil
}

// orderedGroup is a group that keeps its columns in declaration order instead of sorting them by name. Redshift maps
// columns by position.
type orderedGroup struct {
	parquet.Group

	fields []parquet.Field
}

func (o orderedGroup) Fields() []parquet.Field { return o.fields }

func schemaOf(t *pipeline.Table) *parquet.Schema {
	root := orderedGroup{Group: parquet.Group{}}
	for i, c := range t.Columns {
		node := nodeOf(c)
		if i >= pipeline.Common {
			node = parquet.Optional(node)
		}
		root.Group[c.Name] = node
		root.fields = append(root.fields, parquet.Group{c.Name: node}.Fields()...)
	}
	return parquet.NewSchema(t.Name, root)
}

func nodeOf(c pipeline.Column) parquet.Node {
	switch c.Type {
	case pipeline.Integer:
		return parquet.Leaf(parquet.Int64Type)
	case pipeline.Float:
		return parquet.Leaf(parquet.DoubleType)
	case pipeline.Time:
		return parquet.Timestamp(parquet.Microsecond)
	case pipeline.Bool:
		return parquet.Leaf(parquet.BooleanType)
	case pipeline.Text, pipeline.JSON: // JSON is stored as a string, because some engines do not support Parquet's JSON type
	}
	if slices.Contains([]string{"experiment", "treatment", "type", "unit_type", "currency"}, c.Name) { // low-cardinality columns
		return parquet.Encoded(parquet.String(), &parquet.RLEDictionary)
	}
	return parquet.String()
}
