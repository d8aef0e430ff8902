package output

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// Width is the number of characters in a line of a standard terminal.
const Width = 80

const defaultGap = 2

// Table is text in aligned columns. Cells and notes may contain untrusted text, because they are
// printed through [OneLine].
type Table struct {
	Header     []string
	Rows       [][]string
	Notes      []string // Each note is a line below the rows.
	IfEmpty    string   // If set, this line replaces a table that has no rows.
	Gap        int      // The number of spaces between columns. The default is 2.
	AlignRight bool
	Shrink     []Shrink // These columns shrink, in this order, until the table fits into Width.
}

// Shrink allows a table to truncate the cells of one column.
type Shrink struct {
	column, minWidth int
	truncate         func(s string, n int) string
}

// CutEnd allows a column to shrink to minWidth by cutting the end of its cells.
func CutEnd(column, minWidth int) Shrink { return Shrink{column, minWidth, Truncate} }

// CutMiddle allows a column to shrink to minWidth by cutting the middle of its cells. It suits
// names, which usually differ at their ends.
func CutMiddle(column, minWidth int) Shrink { return Shrink{column, minWidth, truncateMiddle} }

// NewTable returns a table with a header and no rows.
func NewTable(header ...string) *Table { return &Table{Header: header} }

// FormatTable returns the text of a table that consists of rows.
func FormatTable(rows [][]string, shrink ...Shrink) string {
	return (&Table{Rows: rows, Shrink: shrink}).String()
}

// AddRow appends a row. It formats each cell as fmt.Sprint does.
func (t *Table) AddRow(cells ...any) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = fmt.Sprint(cell)
	}
	t.Rows = append(t.Rows, row)
}

// AddNotes appends notes that are about subject, which is usually the name of a row.
func (t *Table) AddNotes(subject string, notes ...string) {
	for _, note := range notes {
		t.Notes = append(t.Notes, subject+": "+note)
	}
}

// Write writes the text of the table to w.
func (t *Table) Write(w io.Writer) error {
	_, err := io.WriteString(w, t.String())
	return err
}

// String returns the text of the table. No line ends with a space.
func (t *Table) String() string {
	var b strings.Builder
	if len(t.Rows) == 0 && t.IfEmpty != "" {
		b.WriteString(t.IfEmpty + "\n")
	} else {
		t.writeRows(&b)
	}
	for _, note := range t.Notes {
		b.WriteString(OneLine(note) + "\n")
	}
	return b.String()
}

func (t *Table) writeRows(b *strings.Builder) {
	gap := cmp.Or(t.Gap, defaultGap)
	rows, widths := t.measureCells()
	excess := gap*(len(widths)-1) - Width
	for _, w := range widths {
		excess += w
	}
	truncate := map[int]func(string, int) string{}
	for _, s := range t.Shrink {
		if s.column < len(widths) {
			reduction := max(0, min(excess, widths[s.column]-s.minWidth))
			widths[s.column] -= reduction
			excess -= reduction
			truncate[s.column] = s.truncate
		}
	}
	for _, row := range rows {
		var line strings.Builder
		for i, cell := range row {
			if cut, ok := truncate[i]; ok {
				cell = cut(cell, widths[i])
			}
			padding := strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell)+gap)
			if t.AlignRight {
				line.WriteString(padding + cell)
			} else {
				line.WriteString(cell + padding)
			}
		}
		b.WriteString(strings.TrimRight(line.String(), " ") + "\n")
	}
}

// measureCells returns the header and the rows as they are printed, and the width of each column.
func (t *Table) measureCells() (rows [][]string, widths []int) {
	unescaped := t.Rows
	if len(t.Header) > 0 {
		unescaped = append([][]string{t.Header}, unescaped...)
	}
	for _, row := range unescaped {
		widths = append(widths, make([]int, max(0, len(row)-len(widths)))...)
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = OneLine(cell)
			widths[i] = max(widths[i], utf8.RuneCountInString(cells[i]))
		}
		rows = append(rows, cells)
	}
	return rows, widths
}
