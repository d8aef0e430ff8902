package clickhouse

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pipeline"
)

// appendRecord appends a record in RowBinary format, in the column order of columnsOf.
func appendRecord(b []byte, r pipeline.Record) ([]byte, error) {
	for i, c := range r.Table.Columns {
		v, nullable := r.Values[i], i >= pipeline.Common && !isSortKey(r.Table, i)
		if v == nil && !nullable {
			v = ""
		}
		b = appendValue(b, v, nullable)
		if c.Type == pipeline.Time {
			if t, ok := v.(time.Time); ok {
				v = t.UnixMicro()
			}
			b = appendValue(b, v, nullable)
		}
		if isProperties(c) {
			var err error
			if b, err = appendProperties(b, v); err != nil {
				return b, fmt.Errorf("encode the column %s of %s row %s: %w", c.Name, r.Table.Name, r.Key(), err)
			}
		}
	}
	return b, nil
}

// appendValue appends v in RowBinary format. If nullable is true, the column is Nullable and a null flag precedes the value.
func appendValue(b []byte, v any, nullable bool) []byte {
	if nullable {
		b = appendBool(b, v == nil)
	}
	switch v := v.(type) {
	case string:
		return appendText(b, v)
	case int64:
		return binary.LittleEndian.AppendUint64(b, uint64(v)) //nolint:gosec // the conversion preserves the bits
	case float64:
		return binary.LittleEndian.AppendUint64(b, math.Float64bits(v))
	case bool:
		return appendBool(b, v)
	case time.Time:
		return binary.LittleEndian.AppendUint32(b, uint32(min(max(v.Unix(), 0), math.MaxUint32)))
	}
	return b
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// appendProperties appends a JSON object as three arrays: its keys, its values as PostgreSQL's ->> operator returns
// them, and whether each value is a string.
func appendProperties(b []byte, object any) ([]byte, error) {
	var pairs map[string]json.RawMessage
	if text, ok := object.(string); ok {
		if err := json.Unmarshal([]byte(text), &pairs); err != nil {
			return b, err
		}
	}
	maps.DeleteFunc(pairs, func(_ string, v json.RawMessage) bool { return string(v) == "null" })
	names := slices.Sorted(maps.Keys(pairs))
	b = binary.AppendUvarint(b, uint64(len(names)))
	for _, name := range names {
		b = appendText(b, name)
	}
	b = binary.AppendUvarint(b, uint64(len(names)))
	for _, name := range names {
		value := string(pairs[name])
		if value[0] == '"' {
			if err := json.Unmarshal(pairs[name], &value); err != nil {
				return b, err
			}
		}
		b = appendText(b, value)
	}
	b = binary.AppendUvarint(b, uint64(len(names)))
	for _, name := range names {
		b = appendBool(b, pairs[name][0] == '"')
	}
	return b, nil
}
