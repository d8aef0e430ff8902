// Package sheet prevents CSV injection: it escapes user-supplied text that a spreadsheet would evaluate as a formula.
package sheet

import (
	"strconv"
	"strings"
	"unicode"
)

// EscapeFormulas inserts an apostrophe wherever a spreadsheet could see the start of a formula, and modifies cells in
// place. It checks the start of each cell and the position after every common separator, because a spreadsheet that
// splits lines at a different separator ignores the file's quotes. Numbers are not changed.
func EscapeFormulas(cells []string) []string {
	return rewriteFormulaPrefixes(cells, func(text string) string { return text + "'" })
}

// UnescapeFormulas undoes EscapeFormulas exactly, in place.
func UnescapeFormulas(cells []string) []string {
	return rewriteFormulaPrefixes(cells, func(text string) string { return strings.TrimSuffix(text, "'") })
}

// rewriteFormulaPrefixes applies change to the text before each character that could start a formula. Apostrophes are
// skipped like white space, so that existing apostrophes survive escaping and unescaping.
func rewriteFormulaPrefixes(cells []string, change func(string) string) []string {
	for i, cell := range cells {
		var changed []byte
		copiedUpTo, atStart := 0, true
		for at, r := range cell {
			if atStart && strings.ContainsRune("=+-@＝＋－＠", r) && !isNumber(cell) {
				changed, copiedUpTo = append(changed, change(cell[copiedUpTo:at])...), at
			}
			atStart = strings.ContainsRune(",;|\t\r\n", r) || atStart && (r == '"' || r == '\'' || unicode.IsSpace(r))
		}
		cells[i] = string(changed) + cell[copiedUpTo:]
	}
	return cells
}

func isNumber(cell string) bool {
	_, err := strconv.ParseFloat(cell, 64)
	return err == nil
}
