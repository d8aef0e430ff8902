package tuning

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// value is a proposed value of a setting: a size, a duration, a number or a word.
type value struct {
	kind   kind
	number float64 // bytes for a size, seconds for a duration
	word   string
	isMax  bool // the value is an upper limit, so a lower current value needs no change
	isMin  bool // the value is a lower limit, so a higher current value needs no change
}

type kind int

const (
	kindWord kind = iota
	kindNumber
	kindSize
	kindDuration
)

func size(bytes int64) value         { return value{kind: kindSize, number: float64(bytes)} }
func duration(d time.Duration) value { return value{kind: kindDuration, number: d.Seconds()} }
func number(n float64) value         { return value{kind: kindNumber, number: n} }
func atMost(v value) value           { v.isMax = true; return v }
func atLeast(v value) value          { v.isMin = true; return v }
func word(w string) value            { return value{word: w} }

// units maps PostgreSQL's units to bytes and seconds.
var units = map[string]float64{ //nolint:gochecknoglobals // a constant table
	"B": 1, "kB": float64(KiB), "8kB": 8 * float64(KiB), "16MB": 16 * float64(MiB), "MB": float64(MiB), "GB": float64(GiB), "TB": 1024 * float64(GiB),
	"us": 1e-6, "ms": 1e-3, "s": 1, "min": 60, "h": 3600, "d": 86400,
	"": 1,
}

// toBaseUnit converts a number in the setting's unit to bytes or seconds. ok is false if text is not a number.
func (s Setting) toBaseUnit(text string) (converted float64, ok bool) {
	n, err := strconv.ParseFloat(text, 64)
	return n * units[s.Unit], err == nil
}

// clampTo limits v to the range that PostgreSQL accepts for s.
func (v value) clampTo(s Setting) value {
	if v.kind == kindWord {
		return v
	}
	if lower, ok := s.toBaseUnit(s.Min); ok {
		v.number = max(v.number, lower)
	}
	if upper, ok := s.toBaseUnit(s.Max); ok {
		v.number = min(v.number, upper)
	}
	return v
}

// tolerance is the relative deviation from a proposal that needs no change.
const tolerance = 0.05

// isSatisfiedBy reports whether the current setting s is close enough to v that it needs no change.
func (v value) isSatisfiedBy(s Setting) bool {
	if v.kind == kindWord {
		return v.word == s.Value || (len(s.Enum) > 0 && !slices.Contains(s.Enum, v.word))
	}
	current, ok := s.toBaseUnit(s.Value)
	if v.isMax && current >= 0 && current <= v.number { // A negative value means unlimited.
		return ok
	}
	if v.isMin && (!ok || current >= v.number) { // An unknown value may be higher.
		return true
	}
	return ok && math.Abs(current-v.number) <= tolerance*math.Abs(v.number)
}

// text formats v for PostgreSQL, in the largest unit that needs no fraction.
func (v value) text() string {
	switch v.kind {
	case kindSize:
		return formatInUnits(v.number, "GB", "MB", "kB", "B")
	case kindDuration:
		return formatInUnits(v.number, "h", "min", "s", "ms", "us")
	case kindNumber:
		return strconv.FormatFloat(v.number, 'f', -1, 64)
	case kindWord:
	}
	return v.word
}

// formatInUnits formats n, in bytes or seconds, in the first of the named units that needs no fraction, or else in the last.
func formatInUnits(n float64, names ...string) string {
	for _, unit := range names {
		if q := n / units[unit]; n != 0 && q == math.Trunc(q) {
			return strconv.FormatFloat(q, 'f', -1, 64) + unit
		}
	}
	if n == 0 {
		return "0"
	}
	last := names[len(names)-1]
	return strconv.FormatFloat(math.Trunc(n/units[last]), 'f', -1, 64) + last
}

// formatCurrent formats the current value of a setting as SHOW does.
func formatCurrent(s Setting) string {
	n, ok := s.toBaseUnit(s.Value)
	switch {
	case !ok || s.Unit == "" || n < 0:
		return s.Value
	case strings.HasSuffix(s.Unit, "B"):
		return size(int64(n)).text()
	}
	return value{kind: kindDuration, number: n}.text()
}
