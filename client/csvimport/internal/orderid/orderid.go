// Package orderid recognizes the texts that exports write for a purchase without an order ID.
package orderid

import (
	"strings"
	"unicode"
)

// IsPlaceholder reports whether a trimmed cell stands for a missing order ID. Unrelated orders share such a text, and would
// replace each other's totals. Case and punctuation do not matter, so N/A, n.a. and (NA) are the same placeholder.
func IsPlaceholder(cell string) bool {
	if cell == "-1" || cell == `\N` {
		return true
	}
	if strings.ContainsAny(cell, "123456789") {
		return false
	}
	word := strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, cell)
	switch word {
	case "na", "nan", "nil", "none", "null", "undefined", "unknown", "missing", "empty", "blank", "notset", "novalue", "false", "objectobject", "objectpromise":
		return true
	}
	return cell != "" && strings.Trim(word, "0") == ""
}
