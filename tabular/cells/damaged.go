package cells

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/tabular"
)

// ErrUncalculated is returned for a cell that is tabular.Uncalculated.
var ErrUncalculated = errors.New("is a formula with no saved result: open the workbook in a spreadsheet program and save it again")

// checkSingleNumber returns an error if removing spaces and apostrophes would join several numbers into one.
// Repeated XML elements arrive as one cell with several lines.
func checkSingleNumber(cell string) error {
	if cell == tabular.Uncalculated {
		return ErrUncalculated
	}
	if !strings.ContainsFunc(cell, isGroupSeparator) {
		return nil
	}
	digitSpan := strings.TrimFunc(cell, func(r rune) bool { return !unicode.IsDigit(r) })
	if hasSeveralLines(strings.TrimSpace(cell)) || !hasValidGroups(digitSpan) {
		return ErrNotNumber
	}
	return nil
}

func isGroupSeparator(r rune) bool { return isApostrophe(r) || unicode.IsSpace(r) }

func isApostrophe(r rune) bool { return r == '\'' || r == '’' }

func hasSeveralLines(cell string) bool { return strings.ContainsAny(cell, "\r\n") }

// hasValidGroups reports whether all spaces or apostrophes in a number separate the thousands of its integer part.
func hasValidGroups(number string) bool {
	var previous rune // the last separator
	length := 0       // digits in the current group
	for i, r := range number {
		switch {
		case unicode.IsDigit(r):
			length++
		case !isGroupSeparator(r): // The fraction or the exponent starts here.
			return (previous == 0 || length == 3) && !strings.ContainsFunc(number[i:], isGroupSeparator)
		case unicode.IsControl(r), length > 3, number[0] == '0':
			return false
		case previous != 0 && (length != 3 || isApostrophe(r) != isApostrophe(previous)):
			return false
		default:
			previous, length = r, 0
		}
	}
	return previous == 0 || length == 3
}

// checkIntactID returns an error for a cell that holds a failed formula or several values instead of an ID.
func checkIntactID(id string) error {
	switch {
	case id == tabular.Uncalculated:
		return ErrUncalculated
	case isSpreadsheetError(id):
		return fmt.Errorf("%s is a spreadsheet error and not an ID: correct the formula in that cell", id)
	case hasSeveralLines(id):
		return fmt.Errorf("%.40q has several lines or comes from repeated XML elements: give each row one ID", id)
	}
	return nil
}

// isSpreadsheetError recognizes errors such as #REF!, #DIV/0! and #NAME?. Spreadsheet programs translate
// these words when they save CSV, so the function checks the form and not a list.
func isSpreadsheetError(cell string) bool {
	word, ok := strings.CutPrefix(cell, "#")
	if !ok || utf8.RuneCountInString(word) < len("REF!") || !strings.HasSuffix(word, "!") && !strings.HasSuffix(word, "?") {
		return false
	}
	return !strings.ContainsFunc(word[:len(word)-1], func(r rune) bool { return !unicode.IsUpper(r) && !strings.ContainsRune("/0¡¿", r) })
}
