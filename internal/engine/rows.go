package engine

import (
	"bytes"
	"database/sql/driver"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
)

// Type says how the engine stores a PostgreSQL value.
type Type uint8

// The types of columns.
const (
	UUID       Type = iota + 1
	Integer         // A smallint, an integer or a bigint.
	Time            // A timestamptz, which is stored as Unix microseconds.
	Text            // A text or a character value.
	Number          // A float8, which is stored in three columns: the float, and the digits and the scale of its decimal form.
	Properties      // A jsonb object, which is stored as searchable text (see PropertyKey).
)

// Infinity is the stored form of the time 'infinity'. Adding a duration to it does not overflow.
const Infinity = 4_000_000_000_000_000_000

// Rows holds rows whose values are in PostgreSQL's binary format. xpd only forwards the values, and the engine converts
// them at its low CPU priority.
type Rows struct {
	Types []Type
	Count int
	Data  []byte // Each value is preceded by its length as a varint. The length of a null is -1.
}

// Append adds a row. A nil value is a null.
func (r *Rows) Append(values ...[]byte) {
	for _, v := range values {
		length := int64(len(v))
		if v == nil {
			length = -1
		}
		r.Data = append(binary.AppendVarint(r.Data, length), v...)
	}
	r.Count++
}

// all yields the values of each row. The caller must not retain the slice.
func (r *Rows) all(yield func(values [][]byte) bool) {
	data, values := r.Data, make([][]byte, len(r.Types))
	for range r.Count {
		for i := range values {
			length, n := binary.Varint(data)
			if values[i], data = nil, data[n:]; length >= 0 {
				values[i], data = data[:length], data[length:]
			}
		}
		if !yield(values) {
			return
		}
	}
}

// Filter returns the rows that have one of the given texts in a column.
func (r *Rows) Filter(column int, texts ...string) Rows {
	out := Rows{Types: r.Types}
	for values := range r.all {
		if slices.Contains(texts, string(values[column])) {
			out.Append(values...)
		}
	}
	return out
}

// Decode calls store with the stored form of each row. store must not retain the slice.
func (r *Rows) Decode(store func(row ...driver.Value) error) error {
	d := decoder{properties: map[string]driver.Value{}}
	for values := range r.all {
		d.row = d.row[:0]
		for i, t := range r.Types {
			if values[i] == nil {
				d.addNull(t)
			} else if err := d.addValue(t, values[i]); err != nil {
				return err
			}
		}
		if err := store(d.row...); err != nil {
			return err
		}
	}
	return nil
}

type decoder struct {
	row        []driver.Value
	properties map[string]driver.Value // The stored form of each JSON text so far. Many events have the same properties.
}

func (d *decoder) addNull(t Type) {
	if d.row = append(d.row, nil); t == Number {
		d.row = append(d.row, nil, nil)
	}
}

func (d *decoder) addValue(t Type, raw []byte) (err error) {
	const postgresEpoch = 946_684_800_000_000 // 2000-01-01 in Unix microseconds
	switch t {
	case Integer:
		d.row = append(d.row, decodeInteger(raw))
	case Time:
		d.row = append(d.row, min(max(decodeInteger(raw), -Infinity-postgresEpoch), Infinity-postgresEpoch)+postgresEpoch)
	case UUID, Text:
		d.row = append(d.row, raw)
	case Number:
		f := math.Float64frombits(binary.BigEndian.Uint64(raw))
		digits, scale := splitDecimal(f)
		d.row = append(d.row, f, digits, scale)
	case Properties:
		stored, ok := d.properties[string(raw)]
		if !ok {
			if stored, err = encodeProperties(raw[1:]); err != nil { // The first byte is the version of the jsonb format.
				return fmt.Errorf("decode the properties of a row: %w", err)
			}
			d.properties[string(raw)] = stored
		}
		d.row = append(d.row, stored)
	}
	return nil
}

// decodeInteger decodes a signed big-endian integer of up to eight bytes.
func decodeInteger(raw []byte) (n int64) {
	if raw[0] >= 0x80 {
		n = -1
	}
	for _, b := range raw {
		n = n<<8 | int64(b)
	}
	return n
}

// splitDecimal returns the shortest decimal form of f as digits · 10^-scale. It returns zeros if f is not finite.
func splitDecimal(f float64) (digits, scale int64) {
	switch {
	case math.IsNaN(f) || math.IsInf(f, 0):
		return 0, 0
	case f == math.Trunc(f) && math.Abs(f) < 1<<53:
		return int64(f), 0
	}
	mantissa, exponentText, _ := bytes.Cut(strconv.AppendFloat(nil, f, 'e', -1, 64), []byte("e"))
	whole, fraction, _ := bytes.Cut(mantissa, []byte("."))
	digits, _ = strconv.ParseInt(string(whole)+string(fraction), 10, 64) // A float64 has at most 17 digits.
	exponent, _ := strconv.ParseInt(string(exponentText), 10, 64)
	return digits, int64(len(fraction)) - exponent
}
