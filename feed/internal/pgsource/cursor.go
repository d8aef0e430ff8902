package pgsource

import (
	"encoding/binary"
	"math"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
)

// CursorType is the type of a cursor column. The values are stored, so they must not change.
//
// A cursor value is an int64. For the types other than Integer, the value is PostgreSQL's binary form of a timestamp, which
// counts microseconds from the year 2000.
type CursorType string

// The supported types of cursor.
const (
	Integer     CursorType = "integer"
	Date        CursorType = "date"
	Timestamp   CursorType = "timestamp"
	Timestamptz CursorType = "timestamptz"
)

// Lowest is the lowest cursor value. As a time, it is -infinity.
const Lowest = math.MinInt64

const (
	epochMicros = 946_684_800_000_000 // the start of the year 2000, as a Unix time
	dayMicros   = 86_400_000_000
	yearOne     = -730_119 * dayMicros
)

// findCursorType returns the cursor type for the OID of a column's type, or "" if the column cannot be a cursor.
func findCursorType(oid uint32) CursorType {
	return map[uint32]CursorType{
		pgtype.Int2OID: Integer, pgtype.Int4OID: Integer, pgtype.Int8OID: Integer,
		pgtype.DateOID: Date, pgtype.TimestampOID: Timestamp, pgtype.TimestamptzOID: Timestamptz,
	}[oid]
}

// sqlType returns the SQL type whose binary form is a cursor value.
func (t CursorType) sqlType() string {
	return map[CursorType]string{Integer: "int8", Date: "timestamp", Timestamp: "timestamp", Timestamptz: "timestamptz"}[t]
}

// Format returns a cursor value as text for users.
func (t CursorType) Format(value int64) string {
	switch {
	case t == Integer:
		return strconv.FormatInt(value, 10)
	case value == Lowest:
		return "-infinity"
	case t == Date:
		return decodeTime(value).Format(time.DateOnly)
	case t == Timestamp:
		return decodeTime(value).Format("2006-01-02 15:04:05.999999")
	}
	return decodeTime(value).Format(time.RFC3339Nano)
}

func decodeTime(value int64) time.Time { return time.UnixMicro(value + epochMicros).UTC() }

func encodeValue(value int64) []byte {
	return binary.BigEndian.AppendUint64(nil, uint64(value)) //nolint:gosec // two's complement
}

func decodeValue(b []byte) int64 {
	return int64(binary.BigEndian.Uint64(b)) //nolint:gosec // two's complement
}

// Cursor does the arithmetic on the values of a cursor column.
type Cursor struct {
	Type CursorType
	Zone *time.Location // the time zone of a Date or Timestamp
}

// ValueAt returns the value that a row gets if the row is written at a time. The cursor must not be an Integer.
func (c Cursor) ValueAt(t time.Time) int64 {
	value := t.UnixMicro() - epochMicros
	if c.Type == Timestamptz {
		return value
	}
	_, offset := t.In(c.Zone).Zone()
	return c.truncate(value + int64(offset)*1e6)
}

// TimeOf returns when a row with a cursor value was written, or zero if the value is not a precise time.
func (c Cursor) TimeOf(value int64) time.Time {
	switch {
	case value < -epochMicros: // such as -infinity
	case c.Type == Timestamptz:
		return decodeTime(value)
	case c.Type == Timestamp:
		return c.findEarliestTime(value).UTC()
	}
	return time.Time{}
}

// truncate returns the start of the day for a Date, and value for other types.
func (c Cursor) truncate(value int64) int64 {
	if c.Type != Date {
		return value
	}
	return value - (value%dayMicros+dayMicros)%dayMicros
}

// Rewind returns the value from which to read again after reading up to value. overlap is a number of IDs or of microseconds.
func (c Cursor) Rewind(value, overlap int64) int64 {
	switch {
	case value < Lowest+overlap, c.Type != Integer && value-overlap < yearOne:
		return Lowest
	case c.Type != Timestamp:
		return c.truncate(value - overlap)
	}
	at := c.findEarliestTime(value).Add(-time.Duration(overlap) * time.Microsecond)
	rewound := min(value, c.ValueAt(at))
	if _, end := at.ZoneBounds(); !end.IsZero() { // When daylight saving time ends, new rows get lower values.
		return min(rewound, c.ValueAt(end))
	}
	return rewound
}

// findEarliestTime returns the first time at which the zone's clocks show the value of a Timestamp.
func (c Cursor) findEarliestTime(value int64) time.Time {
	wall := decodeTime(value)
	at := time.Date(wall.Year(), wall.Month(), wall.Day(), wall.Hour(), wall.Minute(), wall.Second(), wall.Nanosecond(), c.Zone)
	if start, _ := at.ZoneBounds(); !start.IsZero() {
		_, offset := start.Add(-time.Second).Zone()
		if earlier := wall.Add(-time.Duration(offset) * time.Second); earlier.Before(start) {
			return earlier.In(c.Zone)
		}
	}
	return at
}
