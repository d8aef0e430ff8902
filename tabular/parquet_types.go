package tabular

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"

	"github.com/xpd-platform/xpd/tabular/internal/parquetfile"
)

// parquetType formats the values of a leaf, which it gets in their PLAIN encoding.
type parquetType struct {
	kind   CellType
	format func([]byte) string
}

// maxDecimalBytes bounds the digits and the scale of a DECIMAL. Databases use at most 32 bytes.
const maxDecimalBytes = 400

// logicalTypeOf returns the logical type of an element, also if only the legacy field states the type.
func logicalTypeOf(e format.SchemaElement) format.LogicalTypeValue {
	if e.LogicalType.Value != nil || !e.ConvertedType.Valid {
		return e.LogicalType.Value
	}
	millis, micros := format.TimeUnit{Value: &format.MilliSeconds{}}, format.TimeUnit{Value: &format.MicroSeconds{}}
	switch e.ConvertedType.V { //nolint:exhaustive // The physical type suffices for the others.
	case deprecated.UTF8, deprecated.Enum:
		return &format.StringType{}
	case deprecated.Map, deprecated.MapKeyValue:
		return &format.MapType{}
	case deprecated.List:
		return &format.ListType{}
	case deprecated.Decimal:
		return &format.DecimalType{Scale: e.Scale.V}
	case deprecated.Date:
		return &format.DateType{}
	case deprecated.TimeMillis:
		return &format.TimeType{Unit: millis}
	case deprecated.TimeMicros:
		return &format.TimeType{Unit: micros}
	case deprecated.TimestampMillis:
		return &format.TimestampType{IsAdjustedToUTC: true, Unit: millis}
	case deprecated.TimestampMicros:
		return &format.TimestampType{IsAdjustedToUTC: true, Unit: micros}
	case deprecated.Uint8, deprecated.Uint16, deprecated.Uint32, deprecated.Uint64:
		return &format.IntType{}
	case deprecated.Json:
		return &format.JsonType{}
	case deprecated.Bson:
		return &format.BsonType{}
	}
	return nil
}

// parquetTypeOf returns how to format a leaf. It returns false if the logical type does not fit the
// physical type, or if the logical type cannot be read.
func parquetTypeOf(e format.SchemaElement, leaf parquetfile.Leaf) (parquetType, bool) {
	isInteger := leaf.Type == format.Int32 || leaf.Type == format.Int64
	isBinary := leaf.Type == format.ByteArray || leaf.Type == format.FixedLenByteArray
	if e.ConvertedType.Valid && e.ConvertedType.V == deprecated.Interval {
		return parquetType{TypeText, formatInterval}, leaf.Width() == 12
	}
	switch l := logicalTypeOf(e).(type) {
	case *format.StringType, *format.EnumType:
		return parquetType{TypeText, formatString}, isBinary
	case *format.JsonType:
		return parquetType{TypeJSON, formatString}, isBinary
	case *format.BsonType, *format.GeometryType, *format.GeographyType:
		return parquetType{TypeText, hex.EncodeToString}, isBinary
	case *format.UUIDType:
		return parquetType{TypeText, func(b []byte) string { return uuid.UUID(b).String() }}, leaf.Width() == 16
	case *format.Float16Type:
		return parquetType{TypeNumber, formatFloat16}, leaf.Width() == 2
	case *format.DecimalType:
		text := func(b []byte) string { return formatDecimal(b, isInteger, int(l.Scale)) }
		return parquetType{TypeNumber, text}, (isInteger || isBinary) && l.Scale >= 0 && l.Scale <= maxDecimalBytes
	case *format.DateType:
		text := func(b []byte) string { return time.Unix(readSigned(b)*86400, 0).UTC().Format(time.DateOnly) }
		return parquetType{TypeText, text}, leaf.Type == format.Int32
	case *format.TimeType:
		return timeType(l.Unit, "15:04:05.999999999"), isInteger && l.Unit.Value != nil
	case *format.TimestampType:
		layout := "2006-01-02 15:04:05.999999999"
		if l.IsAdjustedToUTC {
			layout = time.RFC3339Nano
		}
		return timeType(l.Unit, layout), isInteger && l.Unit.Value != nil
	case *format.IntType:
		if !l.IsSigned {
			return parquetType{TypeNumber, func(b []byte) string { return strconv.FormatUint(readUnsigned(b), 10) }}, isInteger
		}
	}
	return physicalTypeOf(leaf.Type), true
}

// physicalTypeOf returns how to format a leaf that has no logical type.
func physicalTypeOf(t format.Type) parquetType {
	switch t {
	case format.Boolean:
		return parquetType{TypeBoolean, func(b []byte) string { return strconv.FormatBool(b[0] != 0) }}
	case format.Int32, format.Int64:
		return parquetType{TypeNumber, func(b []byte) string { return strconv.FormatInt(readSigned(b), 10) }}
	case format.Int96:
		return parquetType{TypeText, formatInt96}
	case format.Float:
		return parquetType{TypeNumber, func(b []byte) string {
			return formatFloat(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32)
		}}
	case format.Double:
		return parquetType{TypeNumber, func(b []byte) string { return formatFloat(math.Float64frombits(readUnsigned(b)), 64) }}
	case format.ByteArray:
		return parquetType{TypeText, formatBinary}
	case format.FixedLenByteArray:
	}
	return parquetType{TypeText, hex.EncodeToString}
}

// readUnsigned reads an INT32 or an INT64.
func readUnsigned(b []byte) uint64 {
	if len(b) == 4 {
		return uint64(binary.LittleEndian.Uint32(b))
	}
	return binary.LittleEndian.Uint64(b)
}

// readSigned reads an INT32 or an INT64.
func readSigned(b []byte) int64 {
	if len(b) == 4 {
		return int64(int32(binary.LittleEndian.Uint32(b))) //nolint:gosec // two's complement
	}
	return int64(binary.LittleEndian.Uint64(b)) //nolint:gosec // two's complement
}

// timeType returns the type that formats a count of units since midnight or the Unix epoch, with a layout of package time.
func timeType(unit format.TimeUnit, layout string) parquetType {
	return parquetType{TypeText, func(b []byte) string {
		n, nanos := readSigned(b), int64(unit.Value.Duration())
		perSecond := int64(time.Second) / nanos
		return time.Unix(n/perSecond, n%perSecond*nanos).UTC().Format(layout)
	}}
}

// formatInt96 formats a timestamp of Spark or Hive, which consists of the nanoseconds since midnight and a Julian day number. For a
// very distant time, such as the year 290000, Spark's count of microseconds overflows an int64 when Spark adds the Julian epoch.
// The computation of micros wraps around in the opposite direction, which restores the original time.
func formatInt96(b []byte) string {
	const unixEpochDay = 2440588
	nanos, day := readSigned(b[:8]), readSigned(b[8:])
	micros := (day-unixEpochDay)*86400_000_000 + nanos/1000
	return time.UnixMicro(micros).Add(time.Duration(nanos % 1000)).UTC().Format(time.RFC3339Nano)
}

// formatInterval writes months, days and milliseconds as an ISO 8601 duration.
func formatInterval(b []byte) string {
	millis := readUnsigned(b[8:])
	return fmt.Sprintf("P%dM%dDT%d.%03dS", readUnsigned(b[:4]), readUnsigned(b[4:8]), millis/1000, millis%1000)
}

// formatString returns b as text, or in hexadecimal if b is not valid UTF-8.
func formatString(b []byte) string {
	if !utf8.Valid(b) {
		return hex.EncodeToString(b)
	}
	return string(b)
}

// formatBinary returns b as text if it looks like text, because old writers do not mark their strings. Otherwise it returns
// hexadecimal.
func formatBinary(b []byte) string {
	if bytes.ContainsFunc(b, func(r rune) bool { return r < ' ' && r != '\t' && r != '\n' && r != '\r' }) {
		return hex.EncodeToString(b)
	}
	return formatString(b)
}

// formatFloat formats NaN as an empty cell, because data frames use NaN for missing values. A number that is too large
// for exact digits gets an exponent, so that it is not accepted as an ID.
func formatFloat(v float64, bits int) string {
	switch {
	case math.IsNaN(v):
		return ""
	case math.Abs(v) >= 1<<53:
		return strconv.FormatFloat(v, 'e', -1, bits)
	}
	return strconv.FormatFloat(v, 'f', -1, bits)
}

func formatFloat16(b []byte) string {
	half := binary.LittleEndian.Uint16(b)
	exponent, fraction := int(half>>10&31), float64(half&1023)
	v := math.Ldexp(1024+fraction, exponent-25)
	switch {
	case exponent == 0:
		v = math.Ldexp(fraction, -24)
	case exponent == 31 && fraction == 0:
		v = math.Inf(1)
	case exponent == 31:
		v = math.NaN()
	}
	if half>>15 == 1 {
		v = -v
	}
	return formatFloat(v, 32)
}

// formatDecimal reads an integer or a big-endian number in two's complement.
func formatDecimal(b []byte, isInteger bool, scale int) string {
	n := new(big.Int)
	if isInteger {
		n.SetInt64(readSigned(b))
	} else if n.SetBytes(b).Sign() != 0 && b[0]&0x80 != 0 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), 8*uint(len(b))))
	}
	digits, negative := strings.CutPrefix(n.String(), "-")
	if scale > 0 {
		digits = strings.Repeat("0", max(0, scale+1-len(digits))) + digits
		digits = digits[:len(digits)-scale] + "." + digits[len(digits)-scale:]
	}
	if negative {
		return "-" + digits
	}
	return digits
}

// appendJSON appends a formatted value as JSON.
func (t parquetType) appendJSON(to []byte, text string) []byte {
	switch {
	case t.kind != TypeText && text == "":
		return append(to, "null"...)
	case t.kind == TypeBoolean, t.kind == TypeNumber && !strings.HasSuffix(text, "Inf"), t.kind == TypeJSON && json.Valid([]byte(text)):
		return append(to, text...)
	}
	return appendJSONString(to, text)
}

func appendJSONString(to []byte, text string) []byte {
	to = append(to, '"')
	for i := range len(text) {
		switch c := text[i]; {
		case c == '"', c == '\\':
			to = append(to, '\\', c)
		case c < ' ':
			to = fmt.Appendf(to, `\u%04x`, c)
		default:
			to = append(to, c)
		}
	}
	return append(to, '"')
}
