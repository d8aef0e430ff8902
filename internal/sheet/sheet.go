// Package sheet keeps what people wrote as text in the spreadsheets that CSV is opened with.
package sheet

import (
	"strconv"
	"strings"
)

// EscapeFormulas marks cells that a spreadsheet would take for a formula as text, in place.
func EscapeFormulas(cells []string) []string {
	for i, c := range cells {
		if _, err := strconv.ParseFloat(c, 64); err != nil && c != "" && strings.ContainsRune("=+-@\t\r", rune(c[0])) {
			cells[i] = "'" + c
		}
	}
	return cells
}
