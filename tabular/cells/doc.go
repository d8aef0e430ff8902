// Package cells parses the values that people and spreadsheets write into table cells: IDs, booleans, numbers, amounts
// of money and times. An unambiguous value is parsed exactly. An ambiguous value is rejected with a *DoubtError that
// names both interpretations, unless the caller has chosen one.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
package cells

// DoubtError reports an ambiguous cell, and how to resolve the ambiguity.
type DoubtError struct {
	Text     string // the cell's text
	Readings string // the interpretations, such as "3 April or 4 March"
	Decide   string // the command-line flag that resolves the ambiguity
}

func (e *DoubtError) Error() string {
	return e.Text + " is ambiguous and may be " + e.Readings + ": specify " + e.Decide
}
