package cells

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/tabular"
)

// IsAbsent reports whether a cell is empty or has a common placeholder for a missing value, such as NULL or N/A.
func IsAbsent(cell string) bool {
	if len(cell) > len("#N/A") {
		return false
	}
	switch strings.ToUpper(cell) {
	case "", "-", "–", "N/A", "#N/A", "NA", "NULL", `\N`, "NONE":
		return true
	}
	return false
}

// ID returns the ID in a cell. It rejects placeholders for missing values, and numeric IDs that other software has
// corrupted: a spreadsheet by rounding or by adding thousands separators, or a data frame by appending ".0".
func ID(cell string) (string, error) {
	id := tabular.Trim(cell)
	if id == "" {
		return "", nil
	}
	switch strings.ToUpper(id) {
	case "NULL", `\N`, "N/A", "#N/A":
		return "", fmt.Errorf("%s is a placeholder for a missing value, not an ID", id)
	}
	if err := checkIntactID(id); err != nil {
		return "", err
	}
	if id[len(id)-1] < '0' || id[len(id)-1] > '9' {
		return id, nil
	}
	if plain := ungroupedID(id); plain != "" {
		return "", errors.New(id + " is the ID " + plain + " with thousands separators added by a spreadsheet: export the file again with the column as text")
	}
	if !strings.ContainsAny(id, ".,eE") {
		return id, nil
	}
	integer, rest := cutDigits(id)
	if integer == "" {
		return id, nil
	}
	fraction := ""
	if rest[0] == '.' || rest[0] == ',' {
		fraction, rest = cutDigits(rest[1:])
	}
	if exponent, ok := strings.CutPrefix(strings.ToUpper(rest), "E+"); ok {
		if _, rest := cutDigits(exponent); rest == "" {
			return "", fmt.Errorf("%s is an ID that a spreadsheet converted to a rounded number: export the file again with the column as text", id)
		}
	}
	if rest == "" && fraction == "0" {
		// Package feed/convert matches "after a data frame" and the suffix "as text".
		return "", errors.New(id + " is the ID " + integer + " after a data frame converted it to a decimal number: export the file again with the column as text")
	}
	return id, nil
}

// ungroupedID returns a number such as 1,001 or 1 001 without its thousands separators. It returns "" for anything
// else, including IP addresses.
func ungroupedID(id string) string {
	plain, rest := cutDigits(id)
	mark, _ := utf8.DecodeRuneInString(rest)
	if plain == "" || len(plain) > 3 || plain[0] == '0' || !strings.ContainsRune(",. '’\u00a0\u202f", mark) {
		return ""
	}
	for _, group := range strings.Split(rest, string(mark))[1:] {
		if len(group) != 3 || !isDigits(group) {
			return ""
		}
		plain += group
	}
	if _, err := netip.ParseAddr(id); err == nil {
		return ""
	}
	return plain
}

// cutDigits splits s after its leading ASCII digits.
func cutDigits(s string) (string, string) {
	i := 0
	for i < len(s) && s[i] >= '0' && s[i] <= '9' {
		i++
	}
	return s[:i], s[i:]
}

// Bool parses a boolean, including the words that spreadsheets use in other languages. ok is false if the cell is not a
// boolean. Bool does not accept 1 and 0, which are numbers.
func Bool(cell string) (value, ok bool) {
	if len(cell) > len("verdadeiro") {
		return false, false
	}
	switch strings.ToLower(cell) {
	case "true", "t", "yes", "y", "wahr", "ja", "vrai", "oui", "verdadero", "sí", "vero", "verdadeiro", "waar":
		return true, true
	case "false", "f", "no", "n", "falsch", "nein", "faux", "non", "falso", "onwaar":
		return false, true
	}
	return false, false
}
