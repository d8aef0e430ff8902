// Package months defines the format of the event archive, in which events are grouped by the month in which they
// occurred. The service, the client and the archive files share the same text rows. Tallies (counts and checksums) let
// each side verify that it has the same events as another.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
package months

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// layout is the time layout of a month's name, such as 2026-05.
const layout = "2006-01"

// Parse returns when a month begins, in UTC.
func Parse(name string) (time.Time, error) {
	at, err := time.Parse(layout, name)
	if err != nil {
		return at, errors.New("must be a month such as 2026-05")
	}
	return at, nil
}

// Name returns the name of the UTC month that contains at.
func Name(at time.Time) string { return at.UTC().Format(layout) }

// Row is an event in PostgreSQL's text format, with one value for each of Columns.
//
//openapi:schema {"minItems": 13, "maxItems": 13}
type Row []string

// Column indexes in a Row, and the number of columns.
const (
	idColumn       = 0
	unitTypeColumn = 1
	unitColumn     = 2
	occurredColumn = 4
	receivedColumn = 5
	orderColumn    = 10
	keyColumn      = 12
	numColumns     = 13
)

// Columns returns the column names of a Row. All but the last match GET /v1/export/events. Anonymized events have no
// unit, but still have a unit key, which groups the events of one user.
func Columns() []string {
	return []string{
		"id", "unit_type", "unit", "type", "occurred_at", "received_at",
		"value", "items_total", "discounts", "currency", "order_id", "properties", "unit_key",
	}
}

// Check returns an error if r has the wrong number of values or an invalid occurred_at.
func (r Row) Check() error {
	if len(r) != numColumns {
		return fmt.Errorf("the row has %d values, but must have %d", len(r), numColumns)
	}
	if _, err := time.Parse(time.RFC3339Nano, r[occurredColumn]); err != nil {
		return errors.New("occurred_at must be a time such as 2026-05-31T23:59:59.000000Z")
	}
	return nil
}

// ID returns the event's ID.
func (r Row) ID() string { return r[idColumn] }

// ReceivedAt returns the event's arrival time, which distinguishes an original from a copy that was imported again.
func (r Row) ReceivedAt() string { return r[receivedColumn] }

// Unit returns the type and the ID of the event's unit. Both are empty if the unit was erased.
func (r Row) Unit() (unitType, id string) { return r[unitTypeColumn], r[unitColumn] }

// OrderID returns the order ID of a purchase, or "".
func (r Row) OrderID() string { return r[orderColumn] }

// OccurredAt returns the event's time. The row must have passed Check.
func (r Row) OccurredAt() time.Time {
	at, _ := time.Parse(time.RFC3339Nano, r[occurredColumn])
	return at
}

// WithID returns a copy of r with another event ID.
func (r Row) WithID(id string) Row {
	r = slices.Clone(r)
	r[idColumn] = id
	return r
}

// Key returns the unit key, the hash under which the unit's data are stored.
func (r Row) Key() string { return r[keyColumn] }

// Month returns the name of the month in which the event occurred.
func (r Row) Month() string { return r[occurredColumn][:len(layout)] }

// Checksum is the sum of the hashes of a set of events, modulo 2^Bits. It does not depend on the order of the events,
// and partial checksums can be added.
type Checksum uint64

// Bits is the width of a Checksum. It leaves room to add checksums in a PostgreSQL bigint.
const Bits = 60

const mask = 1<<Bits - 1

// MarshalText encodes the checksum in hexadecimal, because JSON numbers of this size lose precision.
func (c Checksum) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%015x", uint64(c)), nil }

// UnmarshalText is the inverse of MarshalText.
func (c *Checksum) UnmarshalText(text []byte) error {
	n, err := strconv.ParseUint(string(text), 16, Bits)
	if err != nil {
		return errors.New("a checksum must be 15 hexadecimal digits")
	}
	*c = Checksum(n)
	return nil
}

// Tally identifies a set of events by their number and their checksum.
type Tally struct {
	Events int64 `json:"events"`
	// 15 hexadecimal digits: the sum, modulo 2^60, of the first 60 bits of each event's SHA-256 hash. The hash covers the tab-
	// separated values except unit_type and unit.
	Checksum Checksum `json:"checksum"`
}

// Plus returns the combined tally of t and o.
func (t Tally) Plus(o Tally) Tally {
	return Tally{t.Events + o.Events, (t.Checksum + o.Checksum) & mask}
}

// Of returns the tally of one event. The hash omits the unit's type and ID, because the unit key already identifies the
// unit.
func Of(r Row) Tally {
	sum := sha256.Sum256([]byte(strings.Join(slices.Concat(r[:unitTypeColumn], r[unitColumn+1:]), "\t")))
	return Tally{1, Checksum(binary.BigEndian.Uint64(sum[:]) >> (64 - Bits))}
}

// Month holds the number and the checksum of one month's events.
//
//openapi:name ArchiveMonth
//openapi:open
type Month struct {
	Month string `json:"month"`
	Tally
}
