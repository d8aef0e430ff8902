package cells

import (
	"errors"
	"strconv"
	"strings"
	"unicode"
)

// Mark is what separates the fraction of a number.
type Mark byte

// The marks, as people give them.
const (
	MarkUnknown Mark = 0
	Point       Mark = '.'
	Comma       Mark = ','
)

// ErrNotNumber is returned for a cell that has no number.
var ErrNotNumber = errors.New("is no number")

// Decimal is a number as it is written: an exact fraction of a power of ten.
type Decimal struct {
	Negative bool
	Digits   string // of the number without its mark, at least one
	Scale    int    // how many of them are the fraction
	Mark     Mark   // that the cell proves
}

// ParseDecimal reads a number with any marks between its thousands. 1.234 and 1,234 can
// be read in two ways: by mark, or else it returns a *DoubtError.
func ParseDecimal(cell string, mark Mark) (Decimal, error) {
	var d Decimal
	s := strings.Map(func(r rune) rune {
		switch {
		case r == '\'' || r == '’' || unicode.IsSpace(r):
			return -1 // between thousands
		case r == '−':
			return '-'
		case r >= '０' && r <= '９', r == '．': // full width
			return r - '０' + '0'
		}
		return r
	}, cell)
	if inner, ok := strings.CutPrefix(s, "("); ok && strings.HasSuffix(inner, ")") { // accounting
		s, d.Negative = strings.TrimSuffix(inner, ")"), true
	}
	if len(s) > 0 && (s[0] == '-' || s[0] == '+') {
		d.Negative, s = s[0] == '-', s[1:]
	} else if rest, ok := strings.CutSuffix(s, "-"); ok {
		d.Negative, s = true, rest
	}
	mantissa, exponent, hasExponent := strings.Cut(strings.ToUpper(s), "E")
	if last := strings.LastIndexAny(mantissa, ".,"); hasExponent && last >= 0 { // nobody parts thousands there
		mark = Mark(mantissa[last])
	}
	found, err := markOf(mantissa, mark)
	if err != nil {
		return d, &DoubtError{Text: cell, Readings: err.Error(), Decide: "--decimal-mark point or comma"}
	}
	whole, fraction, _ := strings.Cut(mantissa, string(found))
	if found == MarkUnknown {
		whole, fraction = mantissa, ""
	}
	whole, group := ungroup(whole)
	if whole == "" && fraction == "" || !isDigits(whole) || !isDigits(fraction) || group != MarkUnknown && group == found {
		return d, ErrNotNumber
	}
	d.Digits, d.Scale, d.Mark = whole+fraction, len(fraction), found
	if group != MarkUnknown {
		d.Mark = Point + Comma - group
	}
	if hasExponent {
		return d.shifted(exponent)
	}
	return d, nil
}

// markOf finds the mark of the fraction: the last one, if it is not between thousands. If
// it may be either, its error has both readings.
func markOf(s string, known Mark) (Mark, error) {
	last := strings.LastIndexAny(s, ".,")
	if last < 0 {
		return MarkUnknown, nil
	}
	m := Mark(s[last])
	other := Point + Comma - m
	before := s[:last]
	switch {
	case strings.IndexByte(before, byte(m)) >= 0: // occurs twice: between thousands
		return MarkUnknown, nil
	case strings.IndexByte(before, byte(other)) >= 0:
		return m, nil
	case len(s)-last-1 != 3 || len(before) == 0 || len(before) > 3 || before[0] == '0':
		return m, nil
	case known == m:
		return m, nil
	case known == other:
		return MarkUnknown, nil
	}
	return 0, errors.New(before + "." + s[last+1:] + " or " + before + s[last+1:])
}

// ungroup leaves the marks between thousands out, and says which they were. It returns "!"
// if they stand elsewhere.
func ungroup(s string) (string, Mark) {
	i := strings.IndexAny(s, ".,")
	if i < 0 {
		return s, MarkUnknown
	}
	groups := strings.Split(s, s[i:i+1])
	for _, g := range groups[1:] {
		if len(g) != 3 {
			return "!", MarkUnknown
		}
	}
	if len(groups[0]) == 0 || len(groups[0]) > 3 {
		return "!", MarkUnknown
	}
	return strings.Join(groups, ""), Mark(s[i])
}

func isDigits(s string) bool {
	_, rest := digits(s)
	return rest == ""
}

// shifted moves the mark by an exponent.
func (d Decimal) shifted(exponent string) (Decimal, error) {
	n, err := strconv.Atoi(exponent)
	if err != nil || n > 400 || n < -400 {
		return d, ErrNotNumber
	}
	d.Scale -= n
	if d.Scale < 0 {
		d.Digits, d.Scale = d.Digits+strings.Repeat("0", -d.Scale), 0
	}
	if missing := d.Scale - len(d.Digits); missing > 0 {
		d.Digits = strings.Repeat("0", missing) + d.Digits
	}
	return d, nil
}

// String returns d with a point before its fraction.
func (d Decimal) String() string {
	s := d.Digits[:len(d.Digits)-d.Scale]
	if s == "" {
		s = "0"
	}
	if d.Scale > 0 {
		s += "." + d.Digits[len(d.Digits)-d.Scale:]
	}
	if d.Negative {
		return "-" + s
	}
	return s
}

// Float returns the nearest number that computers have.
func (d Decimal) Float() (float64, error) { return strconv.ParseFloat(d.String(), 64) }

// Zero reports whether d is 0.
func (d Decimal) Zero() bool { return strings.Trim(d.Digits, "0") == "" }

// times returns d times 10 to the power of places, if that is a whole number.
func (d Decimal) times(places int) (int64, bool) {
	digits := d.Digits
	if cut := d.Scale - places; cut > 0 {
		if strings.Trim(digits[len(digits)-cut:], "0") != "" {
			return 0, false
		}
		digits = digits[:len(digits)-cut]
	} else {
		digits += strings.Repeat("0", -cut)
	}
	if digits == "" {
		digits = "0"
	}
	if d.Negative {
		digits = "-" + digits
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	return n, err == nil
}
