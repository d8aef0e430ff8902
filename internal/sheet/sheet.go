// Package sheet keeps what people wrote as text in the spreadsheets that CSV is opened with.
package sheet

import (
	"strconv"
	"strings"
	"unicode"
)

// EscapeFormulas puts an apostrophe wherever a spreadsheet might see a formula begin, in place:
// at the start of a cell, and after every separator, as one that splits lines at another
// separator than the file's ignores its quotes. Numbers stay as they are.
func EscapeFormulas(cells []string) []string {
	return beforeFormulas(cells, func(text string) string { return text + "'" })
}

// UnescapeFormulas undoes EscapeFormulas exactly, in place.
func UnescapeFormulas(cells []string) []string {
	return beforeFormulas(cells, func(text string) string { return strings.TrimSuffix(text, "'") })
}

// beforeFormulas changes the text that leads up to each sign that may begin a formula. Apostrophes
// count as blanks, so that those which were there already survive the way back.
func beforeFormulas(cells []string, change func(string) string) []string {
	for i, cell := range cells {
		var changed []byte
		done, atStart := 0, true
		for at, r := range cell {
			if atStart && strings.ContainsRune("=+-@＝＋－＠", r) && !isNumber(cell) {
				changed, done = append(changed, change(cell[done:at])...), at
			}
			atStart = strings.ContainsRune(",;|\t\r\n", r) || atStart && (r == '"' || r == '\'' || unicode.IsSpace(r))
		}
		cells[i] = string(changed) + cell[done:]
	}
	return cells
}

func isNumber(cell string) bool {
	_, err := strconv.ParseFloat(cell, 64)
	return err == nil
}
