// Package xlsx writes data exports as Excel workbooks. It is separate from experiment/httpapi so
// that programs which only serve treatments, such as client/clienttest, do not link the Excel library.
package xlsx

import (
	"io"
	"math"
	"slices"
	"strconv"

	"github.com/xuri/excelize/v2"

	"github.com/xpd-platform/xpd/experiment"
)

// Workbook collects the rows of one sheet, and spills them to a temporary file if there are many. Its cells are typed,
// so a spreadsheet never interprets text as a formula or a number.
type Workbook struct {
	rows int // the number of rows added so far

	// The excelize.File is captured by these closures instead of being stored in a field. A field of that type would
	// make the linker keep all methods of the type for reflection, which adds 4 MB to xpd.
	setRow    func(firstCell string, row []any) error
	writeFile func(w io.Writer) error
	closeFile func() error
}

// New returns an empty Workbook. The caller must close it.
func New() (*Workbook, error) {
	file := excelize.NewFile()
	sheet, err := file.NewStreamWriter(file.GetSheetName(0))
	return &Workbook{
		setRow: func(firstCell string, row []any) error { return sheet.SetRow(firstCell, row) },
		writeFile: func(w io.Writer) error {
			if err := sheet.Flush(); err != nil {
				return err
			}
			return file.Write(w)
		},
		closeFile: file.Close,
	}, err
}

// AddRow appends a row of cells, whose column names are in columns. It returns an *experiment.InvalidError if the row exceeds a limit of Excel.
func (b *Workbook) AddRow(columns, cells []string) error {
	if b.rows++; b.rows > excelize.TotalRows {
		return &experiment.InvalidError{
			Field: "format", Reason: "the export exceeds Excel's limit of 1,048,576 rows per sheet: export one experiment or a shorter period, or use csv or ndjson",
		}
	}
	row := make([]any, len(cells))
	for i, cell := range cells {
		if len(cell) > excelize.TotalCellChars { // Excel would truncate the cell.
			return &experiment.InvalidError{Field: "format", Reason: "a value in column " + columns[i] + " is too long for an Excel cell: use csv or ndjson"}
		}
		row[i] = typedCell(columns[i], cell)
	}
	return b.setRow("A"+strconv.Itoa(b.rows), row)
}

// typedCell converts the cells of numeric columns to numbers. Values that a spreadsheet would round stay text: IDs,
// times, and numbers with more than the 15 significant digits that Excel keeps.
func typedCell(column, cell string) any {
	if cell == "" {
		return nil
	}
	if slices.Contains([]string{"run", "version", "value", "items_total", "discounts"}, column) {
		if n, err := strconv.ParseFloat(cell, 64); err == nil && math.Abs(n) < 1e15 {
			return n
		}
	}
	return cell
}

// Write writes the complete workbook to w.
func (b *Workbook) Write(w io.Writer) error { return b.writeFile(w) }

// Close removes the temporary file.
func (b *Workbook) Close() error { return b.closeFile() }
