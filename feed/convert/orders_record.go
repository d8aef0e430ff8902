package convert

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// orderKey identifies the lines that are added up to one event.
type orderKey struct {
	order          string
	valid          bool // false for a rejected line, which has only an order ID
	unit, currency string
	load           int64 // when the file of a retried line began to load, which keeps retried lines of different files apart
	refund         int64 // identifies the time of a line that has one of the feed's refund types; 0 for other lines
	version        int64 // Line.parent of a purchase, if the parent is the order itself; see orderSums.isParentTheOrder
}

// orderLine is a line of an order, or the sum of several lines.
type orderLine struct {
	orderKey

	position int64 // counts the lines of the input from 1; for a sum, that of the first line
	no       int64 // the number of a rejected line
	parent   int64 // Line.parent; for a sum, that of the last line
	digest   int64 // of the line's cells

	at               time.Time
	changedAt        changeTime
	total, discounts *int64
	shared           sharedAmounts
	hasPurchase      bool   // the line, or a line of the sum, has a positive total
	properties       string // the result of encodeProperties
	cleared          string // Event.ClearedProperties, separated by clearedSeparator

	// These fields are set only for sums.
	history           history
	hasSeveralParents bool // not encoded
	hasMixedAmounts   bool // the parents disagree on an amount of the whole order; not encoded
	hasCopies         bool // two lines are equal in every cell; not encoded
}

// clearedSeparator is in no property's name.
const clearedSeparator = "\x00"

// changeTime is the time of change of a line or a sum in Unix microseconds, or one of the following constants.
type changeTime int64

const (
	noChangeTime     changeTime = 0  // the feed has no changed_at, or the line is a refund
	changedAtPlacing changeTime = -1 // the sum dates from the earliest time of its lines
	mixedChangeTimes changeTime = -2 // the lines of the sum disagree
)

func changeTimeOf(e experiment.Event) changeTime {
	switch {
	case e.ChangedAt.IsZero():
		return noChangeTime
	case e.ChangedAt.Equal(e.OccurredAt):
		return changedAtPlacing
	}
	return changeTime(max(1, e.ChangedAt.UnixMicro()))
}

// merge returns the time of change of a sum that has lines with the times t and other.
func (t changeTime) merge(other changeTime) changeTime {
	if t != other && t != noChangeTime && other != noChangeTime {
		return mixedChangeTimes
	}
	return cmp.Or(t, other)
}

// resolveChangeTime returns Event.ChangedAt for a sum.
func (l *orderLine) resolveChangeTime() time.Time {
	switch {
	case l.changedAt == noChangeTime || *l.total < 0:
		return time.Time{}
	case l.changedAt == changedAtPlacing:
		return l.at
	}
	return time.UnixMicro(int64(l.changedAt)).UTC()
}

// appendTo encodes the line. Encoded lines sort by their order, with the rejected lines first, then by the rest of their key, and
// then by their position.
func (l *orderLine) appendTo(b []byte) []byte {
	b = appendBool(appendText(b, l.order), l.valid)
	b = appendText(appendText(b, l.unit), l.currency)
	b = appendPosition(binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(b, l.load), l.refund), l.version), l.position)
	for _, n := range []int64{l.no, l.parent, l.digest, l.at.Unix(), int64(l.at.Nanosecond()), int64(l.changedAt)} {
		b = binary.AppendVarint(b, n)
	}
	for _, amount := range []*int64{l.total, l.discounts, l.shared.total, l.shared.discounts} {
		if b = appendBool(b, amount != nil); amount != nil {
			b = binary.AppendVarint(b, *amount)
		}
	}
	return append(appendText(l.history.appendTo(appendBool(b, l.hasPurchase)), l.cleared), l.properties...)
}

// readLine decodes the result of orderLine.appendTo.
func (d *decoder) readLine() orderLine {
	l := orderLine{
		orderKey: orderKey{
			order: d.readText(), valid: d.readBool(), unit: d.readText(), currency: d.readText(), load: d.readInt(), refund: d.readInt(), version: d.readInt(),
		},
		position: d.readPosition(), no: d.readInt(), parent: d.readInt(), digest: d.readInt(),
		at: time.Unix(d.readInt(), d.readInt()).UTC(), changedAt: changeTime(d.readInt()),
		total: d.readAmount(), discounts: d.readAmount(), shared: sharedAmounts{d.readAmount(), d.readAmount()}, hasPurchase: d.readBool(),
	}
	l.history, l.cleared = d.readHistory(), d.readText()
	l.properties = string(d.rest)
	return l
}

// encodeProperties returns the same text for the same properties. Unlike JSON, the encoding keeps 4 and 4.0 apart.
func encodeProperties(properties map[string]experiment.Value) string {
	if len(properties) == 0 {
		return ""
	}
	var b []byte
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		switch b = appendText(b, name); v := properties[name].Any().(type) {
		case string:
			b = appendText(append(b, 's'), v)
		case bool:
			b = appendBool(append(b, 'b'), v)
		case int64:
			b = binary.AppendVarint(append(b, 'i'), v)
		case float64:
			b = binary.BigEndian.AppendUint64(append(b, 'f'), math.Float64bits(v))
		}
	}
	return string(b)
}

func decodeProperties(text string) map[string]experiment.Value {
	if text == "" {
		return nil
	}
	properties := map[string]experiment.Value{}
	for d := (decoder{[]byte(text)}); len(d.rest) > 0; {
		switch name := d.readText(); d.readBytes(1)[0] {
		case 's':
			properties[name] = experiment.StringValue(d.readText())
		case 'b':
			properties[name] = experiment.BoolValue(d.readBool())
		case 'i':
			properties[name] = experiment.IntValue(d.readInt())
		default:
			properties[name] = experiment.FloatValue(math.Float64frombits(binary.BigEndian.Uint64(d.readBytes(8))))
		}
	}
	return properties
}

func appendText(b []byte, text string) []byte {
	return append(binary.AppendVarint(b, int64(len(text))), text...)
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// appendPosition encodes the position of a line, so that the bytes sort like the number.
func appendPosition(b []byte, position int64) []byte {
	return binary.BigEndian.AppendUint64(b, uint64(position)) //nolint:gosec // a position is not negative
}

// decoder reads the values that the append functions of this file have written.
type decoder struct{ rest []byte }

func (d *decoder) readBytes(n int) (b []byte) {
	b, d.rest = d.rest[:n], d.rest[n:]
	return b
}

func (d *decoder) readInt() int64 {
	n, size := binary.Varint(d.rest)
	d.rest = d.rest[size:]
	return n
}

func (d *decoder) readText() string { return string(d.readBytes(int(d.readInt()))) }
func (d *decoder) readBool() bool   { return d.readBytes(1)[0] == 1 }

func (d *decoder) readPosition() int64 {
	return int64(binary.BigEndian.Uint64(d.readBytes(8))) //nolint:gosec // appendPosition has written an int64
}

func (d *decoder) readAmount() *int64 {
	if !d.readBool() {
		return nil
	}
	return new(d.readInt())
}
