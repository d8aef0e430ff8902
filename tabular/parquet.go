package tabular

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// parquetReader reads the rows of a Parquet file as the text that a CSV file would hold.
type parquetReader struct {
	in      *parquet.GenericReader[any]
	columns []parquetColumn
	room    []parquet.Row
	ahead   []parquet.Row
	line    int64
}

type parquetColumn struct {
	text func(parquet.Value) string
	list bool
}

func (t *Table) openParquet(f sized) (err error) {
	defer spoilt(&err)
	file, err := parquet.OpenFile(f, f.size, parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return fmt.Errorf("is a Parquet file that is cut off or spoilt: %w", err)
	}
	r := &parquetReader{in: parquet.NewGenericReader[any](file), room: make([]parquet.Row, 256)}
	t.closeAll = append(t.closeAll, r.in.Close)
	var add func(c *parquet.Column)
	add = func(c *parquet.Column) {
		if c.Leaf() {
			r.columns = append(r.columns, parquetColumn{textOf(c.Type()), c.MaxRepetitionLevel() > 0})
			t.Header = append(t.Header, strings.NewReplacer(".list.element", "", ".list.item", "").Replace(strings.Join(c.Path(), ".")))
		}
		for _, inner := range c.Columns() {
			add(inner)
		}
	}
	add(file.Root())
	t.rows, t.Typed = r, true
	return nil
}

// spoilt makes an error of the panics with which the library meets some wrong bytes.
func spoilt(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("is a Parquet file that is spoilt: %v", cause)
	}
}

func (r *parquetReader) next() (_ Row, err error) {
	defer spoilt(&err)
	if len(r.ahead) == 0 {
		n, err := r.in.ReadRows(r.room)
		if n == 0 || err != nil && !errors.Is(err, io.EOF) {
			return Row{}, parquetEnd(err, r.line == r.in.NumRows())
		}
		r.ahead = r.room[:n]
	}
	r.line++
	row := Row{Line: r.line, Last: r.line, Fields: make([]string, len(r.columns))}
	for i, values := range r.ahead[0].Range {
		row.Fields[i] = r.columns[i].cell(values)
	}
	r.ahead, row.Raw = r.ahead[1:], strings.Join(row.Fields, ",")
	return row, nil
}

func parquetEnd(err error, whole bool) error {
	if whole && errors.Is(err, io.EOF) {
		return io.EOF
	}
	return fmt.Errorf("is a Parquet file that is spoilt: %w", errOr(err, io.ErrUnexpectedEOF))
}

// cell writes a list as JSON.
func (c parquetColumn) cell(values []parquet.Value) string {
	var all []string
	for _, v := range values {
		if v.IsNull() {
			continue
		}
		if !c.list {
			return c.text(v)
		}
		all = append(all, c.text(v))
	}
	if all == nil {
		return ""
	}
	text, _ := json.Marshal(all) // of strings: cannot fail
	return string(text)
}

func textOf(t parquet.Type) func(parquet.Value) string {
	logical := t.LogicalType()
	if logical == nil {
		return plainText
	}
	switch l := logical.Value.(type) {
	case *format.DecimalType:
		return func(v parquet.Value) string { return decimalText(v, l.Scale) }
	case *format.DateType:
		return func(v parquet.Value) string { return time.Unix(int64(v.Int32())*86400, 0).UTC().Format(time.DateOnly) }
	case *format.TimestampType:
		layout, unit := "2006-01-02 15:04:05.999999999", l.Unit.Value.Duration() // of a clock somewhere
		if l.IsAdjustedToUTC {
			layout = time.RFC3339Nano
		}
		each := int64(time.Second / unit)
		return func(v parquet.Value) string {
			return time.Unix(v.Int64()/each, v.Int64()%each*int64(unit)).UTC().Format(layout)
		}
	case *format.UUIDType:
		return func(v parquet.Value) string { return uuid.UUID(v.ByteArray()).String() }
	case *format.IntType:
		if !l.IsSigned && l.BitWidth == 64 {
			return func(v parquet.Value) string { return strconv.FormatUint(v.Uint64(), 10) }
		} else if !l.IsSigned {
			return func(v parquet.Value) string { return strconv.FormatUint(uint64(v.Uint32()), 10) }
		}
	}
	return plainText
}

func plainText(v parquet.Value) string {
	switch v.Kind() {
	case parquet.Boolean:
		return strconv.FormatBool(v.Boolean())
	case parquet.Int32:
		return strconv.Itoa(int(v.Int32()))
	case parquet.Int64:
		return strconv.FormatInt(v.Int64(), 10)
	case parquet.Int96: // how Spark and Hive write times: nanoseconds of a Julian day
		const epoch = 2440588
		t := v.Int96()
		return time.Unix((int64(t[2])-epoch)*86400, int64(t[1])<<32|int64(t[0])).UTC().Format(time.RFC3339Nano)
	case parquet.Float:
		return floatText(float64(v.Float()), 32)
	case parquet.Double:
		return floatText(v.Double(), 64)
	case parquet.ByteArray, parquet.FixedLenByteArray:
	}
	if !utf8.Valid(v.ByteArray()) {
		return hex.EncodeToString(v.ByteArray())
	}
	return string(v.ByteArray())
}

// floatText takes NaN for what data frames mean by it: nothing.
func floatText(v float64, bits int) string {
	return strings.TrimPrefix(strconv.FormatFloat(v, 'f', -1, bits), "NaN")
}

func decimalText(v parquet.Value, scale int32) string {
	n := new(big.Int)
	if slices.Contains([]parquet.Kind{parquet.Int32, parquet.Int64}, v.Kind()) {
		n.SetString(plainText(v), 10)
	} else if b := v.ByteArray(); n.SetBytes(b).Sign() != 0 && b[0]&0x80 != 0 { // two's complement
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	digits := int(min(max(scale, 0), 100))
	return new(big.Rat).SetFrac(n, new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(digits)), nil)).FloatString(digits)
}
