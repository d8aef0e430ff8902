package cells

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/tabular"
)

// IsTotal reports whether a cell is the label of a row of totals or subtotals.
func IsTotal(cell string) bool {
	if len(cell) > len("total général: ") {
		return false
	}
	label := strings.TrimRight(tabular.Trim(cell), ": ")
	if label == "" || !strings.Contains("tgszeTGSZE", label[:1]) {
		return false
	}
	switch strings.ToLower(label) {
	case "total", "totals", "grand total", "sum", "subtotal", "sub-total", "sub total",
		"summe", "gesamt", "gesamtsumme", "zwischensumme", "ergebnis", "gesamtergebnis",
		"somme", "sous-total", "total général", "suma", "total general", "totale", "totaal", "subtotaal":
		return true
	}
	return false
}

// mentionsTotal reports whether a cell starts or ends with the label of a total, as in "North Total".
func mentionsTotal(cell string) bool {
	first, last := strings.IndexByte(cell, ' '), strings.LastIndexByte(cell, ' ')
	return IsTotal(cell) || first > 0 && (IsTotal(cell[:first]) || IsTotal(cell[last+1:]))
}

// These limits bound the memory of Totals.
const (
	maxSummedColumns = 256
	maxStarts        = 64
)

// Totals recognizes rows of totals and subtotals. A label such as "Total" can also be data, for example the name of
// a company, so Totals compares the numbers of a labeled row with the sums of the rows above. The zero value is ready to use.
type Totals struct {
	sums    []columnSum   // of all rows of data so far
	starts  [][]columnSum // earlier values of sums, from which a total may count: the file's start, the section's start and recent totals
	section int

	labelIsData   bool // a labeled row without empty cells was data, so such rows are data from now on
	skipped, kept lineCount
}

// columnSum describes the cells of one column.
type columnSum struct {
	sums                  [2]float64 // with a decimal point and with a decimal comma, which differ for cells such as 1.234
	numbers, texts, empty int64      // the number of cells of each kind
}

// lineCount counts rows, and remembers the line of the first.
type lineCount struct{ rows, first int64 }

func (c *lineCount) addLine(line int64) {
	if c.rows++; c.rows == 1 {
		c.first = line
	}
}

// Skip reports whether row is a row of totals. Call it for every row of a table, in order. peek returns the following row.
func (t *Totals) Skip(row tabular.Row, peek func() (tabular.Row, error)) bool {
	if len(row.Filled) > 0 { // A spreadsheet sums a merged cell once, and a merged name can precede the label of a subtotal.
		row.Fields = slices.Clone(row.Fields)
		for _, i := range row.Filled {
			row.Fields[i] = ""
		}
	}
	fields := row.Fields[:min(len(row.Fields), maxSummedColumns)]
	if missing := len(fields) - len(t.sums); missing > 0 {
		t.sums = append(t.sums, make([]columnSum, missing)...)
	}
	if t.starts == nil || row.Section != t.section {
		t.section, t.starts = row.Section, [][]columnSum{nil, slices.Clone(t.sums)}
	}
	if label := findLabel(fields); mentionsTotal(label) && t.checkLabeledRow(row, label, peek) {
		t.skipped.addLine(row.Line)
		if t.starts = append(t.starts, slices.Clone(t.sums)); len(t.starts) > maxStarts {
			t.starts = slices.Delete(t.starts, 2, 3)
		}
		return true
	}
	for i, cell := range fields {
		t.sums[i].addCell(tabular.Trim(cell), row.IsNumeric(i))
	}
	return false
}

// findLabel returns the first cell that starts with a letter, or "".
func findLabel(fields []string) string {
	for _, cell := range fields {
		if cell = tabular.Trim(cell); cell != "" && cell[0] >= 'A' {
			return cell
		}
	}
	return ""
}

// checkLabeledRow reports whether a row with the label of a total is a row of totals.
func (t *Totals) checkLabeledRow(row tabular.Row, label string, peek func() (tabular.Row, error)) bool {
	matches, mismatches, sparse := t.compareRow(row)
	next, err := peek()
	isLast := errors.Is(err, io.EOF) || err == nil && next.Section != row.Section
	isOnlyLabel := IsTotal(label) && isBlankBefore(row.Fields, label)
	switch {
	case matches > 0 && (sparse || !t.labelIsData && (mismatches == 0 || isLast)): // Other columns may hold averages.
		return true
	case sparse && isLast && isOnlyLabel: // The rows may have changed since the total was written.
		return true
	}
	if t.labelIsData = t.labelIsData || !sparse; isOnlyLabel {
		t.kept.addLine(row.Line)
	}
	return false
}

// isBlankBefore reports whether label is the first cell that is not empty.
func isBlankBefore(fields []string, label string) bool {
	return tabular.Trim(fields[slices.IndexFunc(fields, func(cell string) bool { return tabular.Trim(cell) != "" })]) == label
}

// compareRow counts the numbers in a row that equal the totals of their columns, and the numbers that differ. sparse is true if the
// row lacks a value that nearly all rows above have.
func (t *Totals) compareRow(row tabular.Row) (matches, mismatches int, sparse bool) {
	for i, sum := range t.sums {
		var cell string
		if i < len(row.Fields) {
			cell = tabular.Trim(row.Fields[i])
		}
		sparse = sparse || IsAbsent(cell) && sum.numbers+sum.texts > sum.empty*sparseRatio
		values, ok := parseSummand(cell, row.IsNumeric(i))
		switch {
		case !ok || values[0] == 0:
		case slices.ContainsFunc(t.starts, func(start []columnSum) bool { return sum.subtract(start, i).hasTotal(values) }):
			matches++
		default:
			mismatches++
		}
	}
	return matches, mismatches, sparse
}

// sparseRatio is the number of filled cells for each empty cell above which a column counts as always filled.
const sparseRatio = 20

// subtract returns the part of column i that follows start.
func (c *columnSum) subtract(start []columnSum, i int) *columnSum {
	if i >= len(start) {
		return c
	}
	s := start[i]
	return &columnSum{[2]float64{c.sums[0] - s.sums[0], c.sums[1] - s.sums[1]}, c.numbers - s.numbers, c.texts - s.texts, c.empty - s.empty}
}

// hasTotal reports whether a number is the sum of the column or, for a column of text, the number of its cells.
func (c *columnSum) hasTotal(values [2]float64) bool {
	if c.numbers == 0 {
		return values[0] == float64(c.texts)
	}
	for i, v := range values {
		// Allow for rounding: of the floating-point sum, and of displayed amounts to cents.
		if tolerance := math.Abs(v)*1e-9 + min(0.0101, math.Abs(v)*1e-3); math.Abs(c.sums[i]-v) <= tolerance {
			return true
		}
	}
	return false
}

func (c *columnSum) addCell(cell string, numeric bool) {
	const provesText = 100 // Parsing is slow, so it ends for a column that has this many more texts than numbers.
	if IsAbsent(cell) {
		c.empty++
		return
	}
	if c.texts-c.numbers < provesText {
		if values, ok := parseSummand(cell, numeric); ok {
			c.sums, c.numbers = [2]float64{c.sums[0] + values[0], c.sums[1] + values[1]}, c.numbers+1
			return
		}
	}
	c.texts++
}

// parseSummand parses a number or an amount, with a decimal point and with a decimal comma. numeric is true if the file stores
// the cell as a number.
func parseSummand(cell string, numeric bool) (values [2]float64, ok bool) {
	if cell == "" || len(cell) > 40 {
		return values, false
	}
	if isPlain := !strings.ContainsFunc(cell, func(r rune) bool { return r < '-' || r > '9' }); numeric || isPlain && Disambiguate(cell) == cell {
		if v, err := strconv.ParseFloat(cell, 64); err == nil {
			return [2]float64{v, v}, true
		}
	}
	number, symbol := cutSymbol(cell)
	if code, err := Currency(symbol); err == nil && code != "" && len(code) != len("EUR") { // An error means a symbol such as $.
		return values, false
	}
	for i, mark := range []Mark{Point, Comma} {
		d, err := ParseDecimal(number, mark)
		if err != nil {
			return values, false
		}
		if values[i], err = d.Float(); err != nil {
			return values, false
		}
	}
	return values, true
}

// Remarks returns notes on the skipped rows, and on the labeled rows that were kept.
func (t *Totals) Remarks() (notes []string) {
	if s := t.skipped; s.rows == 1 {
		notes = append(notes, fmt.Sprintf("line %d was skipped because it is a row of totals", s.first))
	} else if s.rows > 1 {
		notes = append(notes, fmt.Sprintf("rows of totals were skipped (%d), first on line %d", s.rows, s.first))
	}
	if k := t.kept; k.rows > 0 {
		notes = append(notes, fmt.Sprintf("rows with a label such as Total were read as data (%d), first on line %d, "+
			"because their numbers are not the sums of the rows above", k.rows, k.first))
	}
	return notes
}
