// Package months is how events leave the database, by the month in which they occurred, and come
// back: as rows of text, which the service, its client and the files have in common, and as
// tallies, by which each can tell whether it has the same events as another.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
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

// layout of the name of a month, such as 2026-05.
const layout = "2006-01"

// Parse returns when a month begins, in UTC.
func Parse(name string) (time.Time, error) {
	at, err := time.Parse(layout, name)
	if err != nil {
		return at, errors.New("must be a month such as 2026-05")
	}
	return at, nil
}

// Name returns that of the month of at.
func Name(at time.Time) string { return at.UTC().Format(layout) }

// Row is an event as PostgreSQL writes it, with a value for each of Columns.
type Row []string

// Places of what is read from a Row.
const (
	idPlace       = 0
	unitTypePlace = 1
	unitPlace     = 2
	occurredPlace = 4
	keyPlace      = 12
	width         = 13
)

// Columns names the values of a Row. All but the last are those of GET /v1/export/events. Nobody's
// events have no unit, but the key that keeps together what one person did.
func Columns() []string {
	return []string{
		"id", "unit_type", "unit", "type", "occurred_at", "received_at",
		"value", "items_total", "discounts", "currency", "order_id", "properties", "unit_key",
	}
}

// Check returns an error if r cannot be an event.
func (r Row) Check() error {
	if len(r) != width {
		return fmt.Errorf("has %d values, not %d", len(r), width)
	}
	if _, err := time.Parse(time.RFC3339Nano, r[occurredPlace]); err != nil {
		return errors.New("occurred_at must be a time such as 2026-05-31T23:59:59.000000Z")
	}
	return nil
}

// ID returns that of the event.
func (r Row) ID() string { return r[idPlace] }

// Unit returns the type and the id of who did it, which are empty once that was deleted.
func (r Row) Unit() (unitType, id string) { return r[unitTypePlace], r[unitPlace] }

// Key returns what stands for the unit.
func (r Row) Key() string { return r[keyPlace] }

// Month returns the name of the one in which the event occurred.
func (r Row) Month() string { return r[occurredPlace][:len(layout)] }

// Checksum is the sum of what remains of events when each is hashed. So their order does not
// matter, and it can be added up in parts. It has Bits bits.
type Checksum uint64

// Bits is what fits into a bigint of PostgreSQL with room to add.
const Bits = 60

const mask = 1<<Bits - 1

// MarshalText writes it in hexadecimal digits, since JSON has no numbers of this size.
func (c Checksum) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%015x", uint64(c)), nil }

// UnmarshalText is the other way round.
func (c *Checksum) UnmarshalText(text []byte) error {
	n, err := strconv.ParseUint(string(text), 16, Bits)
	if err != nil {
		return errors.New("must be 15 hexadecimal digits")
	}
	*c = Checksum(n)
	return nil
}

// Tally tells events from others by their number and their checksum.
type Tally struct {
	Events   int64    `json:"events"`
	Checksum Checksum `json:"checksum"`
}

// Plus returns the tally of both.
func (t Tally) Plus(o Tally) Tally {
	return Tally{t.Events + o.Events, (t.Checksum + o.Checksum) & mask}
}

// Of returns the tally of one event. The name of the unit is left out: its key says the same.
func Of(r Row) Tally {
	sum := sha256.Sum256([]byte(strings.Join(slices.Concat(r[:unitTypePlace], r[unitPlace+1:]), "\t")))
	return Tally{1, Checksum(binary.BigEndian.Uint64(sum[:]) >> (64 - Bits))}
}

// Month is the tally of events of one month.
type Month struct {
	Month string `json:"month"`
	Tally
}
