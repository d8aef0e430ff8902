package tabular

import (
	"cmp"
	"encoding/csv"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/tabular/internal/limit"
)

// Uncalculated is the field for a workbook formula that has no saved result. An empty field would
// mean that the row has no value. Like the errors of a spreadsheet, Uncalculated is neither a number nor an ID.
const Uncalculated = "#UNCALCULATED!"

// sheetReader reads a sheet row by row.
type sheetReader struct {
	partReader

	book  *workbook
	line  int64 // number of the last returned row
	ahead Row   // the next row in the file, which may follow empty rows that the file omits; Line is 0 until the row is read
	width int   // number of header columns; 0 during the search for the header
	exact bool  // the file is an xpd export, so numbers are not rounded; a long number may be an ID

	merged mergedCells

	currencies map[int]string // the first currency that each column shows
}

func (b *workbook) openSheet(entry sheetEntry) (*sheetReader, error) {
	part, err := b.openPart(entry.part)
	if err != nil {
		return nil, fmt.Errorf("read the workbook: %w", err)
	}
	return &sheetReader{partReader: part, book: b}, nil
}

func (s *sheetReader) next() (Row, error) {
	if s.ahead.Line == 0 {
		if err := s.readRow(); errors.Is(err, io.EOF) {
			return Row{}, io.EOF
		} else if err != nil {
			return Row{}, fmt.Errorf("read row %d of the workbook: %w", s.line+1, err)
		}
	}
	if s.line++; s.line < s.ahead.Line {
		return Row{Line: s.line, Last: s.line}, nil
	}
	row := s.ahead
	s.ahead = Row{}
	if len(row.Fields) > 0 && len(row.Fields) < s.width { // A row ends at its last cell.
		row.Fields = append(row.Fields, make([]string, s.width-len(row.Fields))...)
	}
	if !isBlank(row.Fields) {
		s.merged.fillRow(&row)
	}
	row.Last, row.Raw = row.Line, formatCSVLine(row.Fields)
	return row, nil
}

// findRow returns the start of the next row, or io.EOF. It reports the merged ranges that follow the last row.
func (s *sheetReader) findRow() (xml.StartElement, error) {
	for {
		e, err := s.nextElement("")
		if err != nil || e.Name.Local == "row" {
			return e, err
		}
		if e.Name.Local == "mergeCell" {
			s.merged.reportRange(s.book.table, attributeOf(e, "ref"))
		}
	}
}

// readRow reads the next row element into s.ahead.
func (s *sheetReader) readRow() error {
	start, err := s.findRow()
	if err != nil {
		return err
	}
	number, _ := strconv.ParseInt(attributeOf(start, "r"), 10, 64) // The attribute is optional.
	row, column, bytes := Row{Line: max(number, s.line+1)}, -1, 0
	err = s.eachChild(func(e xml.StartElement) error {
		if e.Name.Local != "c" {
			return nil
		}
		if column = columnIndex(attributeOf(e, "r"), column+1); column >= limit.Columns {
			return limit.ColumnsError()
		}
		if s.width > 0 && column >= s.width { // Ignore notes to the right of the table.
			return s.countUnnamedCell()
		}
		text, cellType, err := s.readCell(e)
		if err != nil || text == "" {
			return err
		}
		if bytes += len(text); bytes > limit.Value {
			return limit.ValueError()
		}
		for len(row.Fields) <= column {
			row.Fields, row.Types = append(row.Fields, ""), append(row.Types, Untyped)
		}
		row.Fields[column], row.Types[column] = text, cellType
		if cellType == TypeNumber {
			s.noteNumberFormat(e, &row, column)
		}
		return nil
	})
	s.ahead = row
	return err
}

// noteNumberFormat records what the format of a cell with a number adds to the stored value.
func (s *sheetReader) noteNumberFormat(cell xml.StartElement, row *Row, column int) {
	style, text := s.book.styleOf(cell), row.Fields[column]
	if style == styleMoney && len(row.ShownAsMoney) < len(row.Fields) { // A damaged row can repeat a cell.
		row.ShownAsMoney = append(row.ShownAsMoney, column)
	}
	s.noteCurrency(cell, row, column)
	if s.width > 0 && style.addsZeros(text) {
		s.book.table.countPaddedCell(attributeOf(cell, "r"), text)
	}
}

// columnIndex returns 2 for the cell reference C7, and fallback for a reference without letters.
func columnIndex(reference string, fallback int) int {
	n := 0
	for _, c := range strings.ToUpper(reference) {
		if c < 'A' || c > 'Z' || n > limit.Columns {
			break
		}
		n = n*26 + int(c-'A') + 1
	}
	if n == 0 {
		return fallback
	}
	return n - 1
}

// countUnnamedCell counts the current cell for the table's remarks, if the cell has a value.
func (s *sheetReader) countUnnamedCell() error {
	return s.eachChild(func(e xml.StartElement) error {
		if e.Name.Local == "v" || e.Name.Local == "is" {
			s.book.table.unnamedCells++
		}
		return nil
	})
}

// countPaddedCell counts a cell that is shown with leading zeros. Only the user knows whether the application has the zeros, too.
func (t *Table) countPaddedCell(reference, stored string) {
	if t.paddedCells++; t.paddedCells == 1 {
		t.firstPadded = fmt.Sprintf("%.12s is read as %s", cmp.Or(reference, "one cell"), stored)
	}
}

// readCell returns the stored value of a cell, and its type. It does not apply the cell's number format,
// which would cut off digits, except to recognize dates and times.
func (s *sheetReader) readCell(cell xml.StartElement) (text string, cellType CellType, err error) {
	var hasFormula, hasEmptyText bool
	err = s.eachChild(func(e xml.StartElement) (err error) {
		switch e.Name.Local {
		case "f":
			hasFormula = true
		case "v":
			text, err = s.readText()
			hasEmptyText = text == "" && attributeOf(cell, "t") == "str"
		case "is":
			text, err = readRichText(s.xmlDecoder)
			hasEmptyText = text == ""
		}
		return err
	})
	if err == nil && hasFormula && text == "" && !hasEmptyText {
		if s.width > 0 {
			s.book.table.uncalculated++
		}
		return Uncalculated, TypeText, nil
	}
	if err != nil || text == "" {
		return "", Untyped, err
	}
	cellType = TypeText
	switch attributeOf(cell, "t") {
	case "", "n":
		text, cellType = s.formatNumber(strings.TrimSpace(text), s.book.styleOf(cell))
	case "s":
		text, err = s.book.strings.get(strings.TrimSpace(text))
	case "b":
		if value, err := strconv.ParseBool(strings.TrimSpace(text)); err == nil {
			text, cellType = strings.ToUpper(strconv.FormatBool(value)), TypeBoolean
		}
	default:
		text = unescapeCellText(text)
	}
	return text, cellType, err
}

// formatNumber formats a stored number according to the cell's style. The result is text if the style makes the number a date or time.
func (s *sheetReader) formatNumber(stored string, style numberStyle) (string, CellType) {
	if style == styleDate {
		if date := formatSerialDate(stored, s.book.table.Date1904); date != "" {
			return date, TypeText
		}
	}
	if s.exact {
		return stored, TypeNumber
	}
	return roundToDisplayed(stored), TypeNumber
}

// formatCSVLine returns fields as a line of CSV.
func formatCSVLine(fields []string) string {
	line := strings.Join(fields, ",")
	if strings.Count(line, ",") < max(len(fields), 1) && !strings.ContainsAny(line, "\"\r\n") {
		return line
	}
	var text strings.Builder
	w := csv.NewWriter(&text)
	_ = w.Write(fields) // Writing to memory cannot fail.
	w.Flush()
	return strings.TrimSuffix(text.String(), "\n")
}
