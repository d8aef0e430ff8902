package tuning

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// value is a size, a time, a number or a word.
type value struct {
	kind   kind
	number float64 // bytes of a size, seconds of a time
	word   string
	most   bool // less will do
	least  bool // more will do
}

type kind int

const (
	aWord kind = iota
	aNumber
	aSize
	aTime
)

func size(bytes int64) value         { return value{kind: aSize, number: float64(bytes)} }
func duration(d time.Duration) value { return value{kind: aTime, number: d.Seconds()} }
func number(n float64) value         { return value{kind: aNumber, number: n} }
func atMost(v value) value           { v.most = true; return v }
func atLeast(v value) value          { v.least = true; return v }
func word(w string) value            { return value{word: w} }

// units are PostgreSQL's, in bytes and seconds.
var units = map[string]float64{ //nolint:gochecknoglobals // a constant table
	"B": 1, "kB": float64(KiB), "8kB": 8 * float64(KiB), "16MB": 16 * float64(MiB), "MB": float64(MiB), "GB": float64(GiB), "TB": 1024 * float64(GiB),
	"us": 1e-6, "ms": 1e-3, "s": 1, "min": 60, "h": 3600, "d": 86400,
	"": 1,
}

// plain returns what a number in a row of pg_settings comes to.
func (s Setting) plain(text string) (float64, bool) {
	n, err := strconv.ParseFloat(text, 64)
	return n * units[s.Unit], err == nil
}

// within returns v, or the nearest that PostgreSQL takes.
func (v value) within(s Setting) value {
	if v.kind == aWord {
		return v
	}
	if least, ok := s.plain(s.Min); ok {
		v.number = max(v.number, least)
	}
	if most, ok := s.plain(s.Max); ok {
		v.number = min(v.number, most)
	}
	return v
}

// tolerance is what is as good as the proposal.
const tolerance = 0.05

// near reports whether s needs no change.
func (v value) near(s Setting) bool {
	if v.kind == aWord {
		return v.word == s.Value || (len(s.Enum) > 0 && !slices.Contains(s.Enum, v.word))
	}
	have, ok := s.plain(s.Value)
	if v.most && have >= 0 && have <= v.number { // below 0 there is no bound
		return ok
	}
	if v.least && (!ok || have >= v.number) { // what is not known may be more
		return true
	}
	return ok && math.Abs(have-v.number) <= tolerance*math.Abs(v.number)
}

// text returns v as PostgreSQL reads it, in the largest unit without a fraction.
func (v value) text() string {
	switch v.kind {
	case aSize:
		return inUnits(v.number, "GB", "MB", "kB", "B")
	case aTime:
		return inUnits(v.number, "h", "min", "s", "ms", "us")
	case aNumber:
		return strconv.FormatFloat(v.number, 'f', -1, 64)
	case aWord:
	}
	return v.word
}

func inUnits(n float64, names ...string) string {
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

// current returns what a setting is, as SHOW tells it.
func current(s Setting) string {
	n, ok := s.plain(s.Value)
	switch {
	case !ok || s.Unit == "" || n < 0:
		return s.Value
	case strings.HasSuffix(s.Unit, "B"):
		return size(int64(n)).text()
	}
	return value{kind: aTime, number: n}.text()
}
