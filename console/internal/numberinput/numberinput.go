// Package numberinput parses the numbers that users type into forms. It follows the rules for imported files: a point or a comma
// is the decimal mark, and thousands may be grouped. A number that has two readings, such as 6.000 or 6,000, is refused.
package numberinput

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/tabular/cells"
)

// The errors of this package are phrased for the user who typed the number.
var (
	ErrNotNumber = errors.New("enter a number, such as 5 or 4.5")
	ErrNotWhole  = errors.New("must be a whole number")
	ErrAmbiguous = errors.New("is ambiguous")
)

// Normalize returns the number in text with a decimal point and without thousands separators.
func Normalize(text string) (string, error) {
	d, err := cells.ParseDecimal(text, cells.MarkUnknown)
	if err == nil {
		return d.String(), nil
	}
	grouped, groupedErr := cells.ParseDecimal(strings.ReplaceAll(text, ",", "."), cells.Comma)
	decimal, decimalErr := cells.ParseDecimal(strings.ReplaceAll(text, ",", "."), cells.Point)
	if groupedErr != nil || decimalErr != nil || grouped == decimal {
		return "", ErrNotNumber
	}
	return "", fmt.Errorf("%s %w: enter %s or %s", text, ErrAmbiguous, grouped, cells.Disambiguate(TrimZeros(decimal.String())))
}

// TrimZeros removes the trailing zeros of a fraction, and the decimal point if no fraction remains.
func TrimZeros(number string) string {
	if !strings.Contains(number, ".") {
		return number
	}
	return strings.TrimSuffix(strings.TrimRight(number, "0"), ".")
}

// ParseFloat returns the finite number in text.
func ParseFloat(text string) (float64, error) {
	number, err := Normalize(text)
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return 0, ErrNotNumber
	}
	return n, nil
}

// ParseInt returns the whole number in text.
func ParseInt(text string) (int64, error) {
	number, err := Normalize(text)
	if errors.Is(err, ErrAmbiguous) {
		return 0, err
	}
	n, err := strconv.ParseInt(TrimZeros(number), 10, 64)
	if err != nil {
		return 0, ErrNotWhole
	}
	return n, nil
}

// Format returns a text that ParseFloat reads as n. For example, 1.125 becomes 1.1250.
func Format(n float64) string { return cells.Disambiguate(strconv.FormatFloat(n, 'f', -1, 64)) }
