// Package property defines when two values of an event property or an attribute are equal: if they print the same. The number
// 10115 equals the string "10115", true equals "true", and 1.0 equals 1. The string "2.10" does not equal the number 2.1.
package property

import (
	"fmt"
	"regexp"
	"strconv"
)

// Format prints a string, a boolean, an int64 or a float64. A number has no exponent, and no trailing zeros after its decimal point.
func Format(value any) string {
	switch v := value.(type) {
	case string:
		return v
	case float64:
		if v == 0 {
			return "0" // PostgreSQL has no negative zero.
		}
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return fmt.Sprint(value)
}

// printedLiteral matches the texts that a boolean or a number can print as.
var printedLiteral = regexp.MustCompile(`^(true|false|0|-?[1-9]\d*|-?(0|[1-9]\d*)\.\d*[1-9])$`)

// IsLiteral reports whether a boolean or a number prints as text. Such a text is also the JSON encoding of that value.
func IsLiteral(text string) bool { return printedLiteral.MatchString(text) }
