// Package cells reads what people and spreadsheets write into the cells of a table:
// ids, yes and no, numbers, amounts of money and times. What has one reading it takes
// as that, exactly. What has two it refuses with a *DoubtError that names both, unless
// the caller has said which one is meant.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
package cells

// DoubtError says that a cell can be read in two ways, and what decides.
type DoubtError struct {
	Text     string // of the cell
	Readings string // such as "3 April or 4 March"
	Decide   string // what the caller has to say, as a flag
}

func (e *DoubtError) Error() string {
	return e.Text + " may be " + e.Readings + ": say " + e.Decide
}
