package httpapi

import (
	"io"
	"math"
	"slices"
	"strconv"

	"github.com/xuri/excelize/v2"
)

// workbook collects an export as .xlsx, in a temporary file once it is large. Its cells have
// types, so no text is taken for a formula or a number.
type workbook struct {
	file  *excelize.File
	sheet *excelize.StreamWriter
	rows  int
}

func newWorkbook() (*workbook, error) {
	file := excelize.NewFile()
	sheet, err := file.NewStreamWriter(file.GetSheetName(0))
	return &workbook{file: file, sheet: sheet}, err
}

func (b *workbook) add(names, cells []string) error {
	if b.rows++; b.rows > excelize.TotalRows {
		return invalid("format", "a sheet holds 1,048,576 rows, and there are more: export one experiment or a shorter time, or use csv or ndjson")
	}
	row := make([]any, len(cells))
	for i, cell := range cells {
		if len(cell) > excelize.TotalCellChars { // it would be cut off
			return invalid("format", "a cell of %s is too long for a sheet: use csv or ndjson", names[i])
		}
		row[i] = typedCell(names[i], cell)
	}
	return b.sheet.SetRow("A"+strconv.Itoa(b.rows), row)
}

// typedCell leaves as text what a spreadsheet would round: ids, times and huge numbers.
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

func (b *workbook) write(w io.Writer) error {
	if err := b.sheet.Flush(); err != nil {
		return err
	}
	return b.file.Write(w)
}

// addPage adds lines, and before the first of them the header.
func addPage[L line](b *workbook, lines []L) error {
	var first L
	names := first.names()
	if b.rows == 0 {
		if err := b.add(names, names); err != nil {
			return err
		}
	}
	for _, l := range lines {
		if err := b.add(names, l.cells()); err != nil {
			return err
		}
	}
	return nil
}
