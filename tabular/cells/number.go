package cells

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
)

// Mark is a decimal separator.
type Mark byte

// Decimal separators.
const (
	MarkUnknown Mark = 0
	Point       Mark = '.'
	Comma       Mark = ','
)

// ErrNotNumber is returned for a cell that is not a number.
var ErrNotNumber = errors.New("is not a number")

// Decimal is an exact decimal number.
type Decimal struct {
	Negative bool
	Digits   string // all digits, without separators; at least one
	Scale    int    // number of digits in the fraction
	Mark     Mark   // the decimal separator that the cell implies, if any
}

// ParseDecimal parses a number with optional thousands separators. Numbers such as 1.234 and 1,234 are ambiguous. For
// these, mark decides, and MarkUnknown results in a *DoubtError.
func ParseDecimal(cell string, mark Mark) (Decimal, error) {
	var d Decimal
	if err := checkSingleNumber(cell); err != nil {
		return d, err
	}
	s := strings.Map(func(r rune) rune {
		switch {
		case isGroupSeparator(r):
			return -1 // Drop thousands separators.
		case r == '−':
			return '-'
		case r >= '０' && r <= '９', r == '．': // full-width characters
			return r - '０' + '0'
		}
		return r
	}, expandZeroDash(cell))
	if inner, ok := strings.CutPrefix(s, "("); ok && strings.HasSuffix(inner, ")") { // Accountants write negative numbers in parentheses.
		s, d.Negative = strings.TrimSuffix(inner, ")"), true
	}
	if len(s) > 0 && (s[0] == '-' || s[0] == '+') {
		d.Negative, s = s[0] == '-', s[1:]
	} else if rest, ok := strings.CutSuffix(s, "-"); ok {
		d.Negative, s = true, rest
	}
	mantissa, exponent, hasExponent := strings.Cut(strings.ToUpper(s), "E")
	if last := strings.LastIndexAny(mantissa, ".,"); hasExponent && last >= 0 { // Scientific notation has no thousands separators.
		mark = Mark(mantissa[last])
	}
	found, err := findDecimalMark(mantissa, mark)
	if err != nil {
		return d, &DoubtError{Text: cell, Readings: err.Error(), Decide: "--decimal-mark point or comma"}
	}
	integer, fraction, _ := strings.Cut(mantissa, string(found))
	if found == MarkUnknown {
		integer, fraction = mantissa, ""
	}
	integer, group := stripThousands(integer)
	isEmpty := integer == "" && fraction == ""
	marksConflict := group != MarkUnknown && group == found
	if isEmpty || !isDigits(integer) || !isDigits(fraction) || marksConflict {
		return d, ErrNotNumber
	}
	d.Digits, d.Scale, d.Mark = integer+fraction, len(fraction), found
	if group != MarkUnknown { // The decimal mark is the mark that does not separate the thousands.
		d.Mark = Point + Comma - group
	}
	if hasExponent {
		return d.applyExponent(exponent)
	}
	return d, nil
}

// zeroDash matches the dash that stands for a fraction of zero in prices such as 49,- and CHF 10.–.
var zeroDash = regexp.MustCompile(`(\d[.,])(?:--?|–|—)(\D*)$`)

func expandZeroDash(cell string) string {
	if !strings.ContainsAny(cell, "-–—") {
		return cell
	}
	return zeroDash.ReplaceAllString(cell, "${1}00${2}")
}

// Disambiguate respells a number that has a point as its decimal mark, so that ParseDecimal reads
// the same value with every Mark: 1.125 becomes 1.1250. Other numbers stay unchanged.
func Disambiguate(number string) string {
	integer, rest := cutDigits(strings.TrimPrefix(number, "-"))
	if len(rest) == len(".125") && rest[0] == '.' && isDigits(rest[1:]) && integer != "" && len(integer) <= 3 && integer[0] != '0' {
		return number + "0"
	}
	return number
}

// findDecimalMark returns the decimal separator of s, which is its last point or comma. It returns MarkUnknown if s has neither, or if
// the last one is a thousands separator. known is the decimal separator to assume for an ambiguous number such as 1.234. If known is
// MarkUnknown, such a number causes an error whose text has both interpretations.
func findDecimalMark(s string, known Mark) (Mark, error) {
	last := strings.LastIndexAny(s, ".,")
	if last < 0 {
		return MarkUnknown, nil
	}
	m := Mark(s[last])
	other := Point + Comma - m
	before := s[:last]
	switch {
	case strings.IndexByte(before, byte(m)) >= 0: // A repeated mark is a thousands separator.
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

// stripThousands removes the thousands separators and returns which separator was used. It returns "!", which is not a
// number, if the separators are misplaced.
func stripThousands(s string) (string, Mark) {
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
	_, rest := cutDigits(s)
	return rest == ""
}

// applyExponent multiplies d by 10 to the power of exponent.
func (d Decimal) applyExponent(exponent string) (Decimal, error) {
	n, err := strconv.Atoi(exponent)
	if err != nil || n > 400 || n < -400 { // This is beyond the range of a float64.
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

// String formats d with a decimal point.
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

// Float returns the nearest float64.
func (d Decimal) Float() (float64, error) { return strconv.ParseFloat(d.String(), 64) }

// Zero reports whether d is 0.
func (d Decimal) Zero() bool { return strings.Trim(d.Digits, "0") == "" }

// scaleToInt returns d times 10 to the power of places, if the result is an integer that fits an int64.
func (d Decimal) scaleToInt(places int) (int64, bool) {
	digits := d.Digits
	if excess := d.Scale - places; excess > 0 {
		if strings.Trim(digits[len(digits)-excess:], "0") != "" {
			return 0, false
		}
		digits = digits[:len(digits)-excess]
	} else {
		digits += strings.Repeat("0", -excess)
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
