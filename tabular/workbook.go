package tabular

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"github.com/xuri/excelize/v2"
)

// openWorkbook opens the first sheet that has the columns, or else the one with the
// most of them.
func (t *Table) openWorkbook(in io.Reader, o Options) error {
	book, err := excelize.OpenReader(in)
	if err != nil {
		return fmt.Errorf("read the workbook: %w", err)
	}
	t.closeAll = append(t.closeAll, book.Close)
	props, err := book.GetWorkbookProps()
	if err != nil {
		return fmt.Errorf("read the workbook: %w", err)
	}
	t.Workbook, t.Date1904 = true, props.Date1904 != nil && *props.Date1904
	if err := markDates(book); err != nil {
		return fmt.Errorf("read the workbook: %w", err)
	}
	names := book.GetSheetList()
	if o.Sheet != "" {
		names = []string{o.Sheet}
	}
	best, name := header{found: -1}, ""
	for _, n := range names {
		sheet, err := openSheet(book, n)
		if err != nil {
			return err
		}
		h, err := findHeader(sheet.next, o.Columns)
		if err := errors.Join(err, sheet.close()); err != nil {
			return err
		}
		if h.width > 0 && h.found > best.found {
			best, name = h, n
		}
	}
	if name == "" {
		return errors.New("has no sheet with rows in it")
	}
	return t.beginSheet(book, name, best)
}

func (t *Table) beginSheet(book *excelize.File, name string, h header) error {
	sheet, err := openSheet(book, name)
	if err != nil {
		return err
	}
	t.closeAll = append(t.closeAll, sheet.close)
	t.rows = sheet
	for range h.row {
		if _, err := sheet.next(); err != nil {
			return err
		}
	}
	first, err := sheet.next()
	if err != nil {
		return err
	}
	t.Header, t.firstLine, sheet.width = first.Fields, first.Line, len(first.Fields)
	sheet.exact, sheet.from1904 = IsExport(t.Header), t.Date1904
	t.remarks = append(t.remarks, fmt.Sprintf("the sheet is %q", name))
	return nil
}

// sheetReader reads a sheet row by row.
type sheetReader struct {
	rows     *excelize.Rows
	shown    *excelize.Rows // the same, for what kind of cell each is: stored values do not tell
	from1904 bool
	line     int64
	width    int // of the header; 0 while that is looked for
	inexact  *regexp.Regexp
	exact    bool // no spreadsheet has written it: what looks like a long number may be an id
}

func openSheet(book *excelize.File, name string) (*sheetReader, error) {
	rows, err := book.Rows(name)
	if err != nil {
		return nil, fmt.Errorf("read the workbook: %w; its sheets are %s", err, strings.Join(book.GetSheetList(), ", "))
	}
	shown, err := book.Rows(name)
	if err != nil {
		return nil, fmt.Errorf("read the workbook: %w", errors.Join(err, rows.Close()))
	}
	return &sheetReader{rows: rows, shown: shown, inexact: regexp.MustCompile(`^-?\d*\.\d+(E-?\d+)?$`)}, nil
}

func (s *sheetReader) close() error { return errors.Join(s.rows.Close(), s.shown.Close()) }

func (s *sheetReader) next() (Row, error) {
	if !s.rows.Next() || !s.shown.Next() {
		if err := errors.Join(s.rows.Error(), s.shown.Error()); err != nil {
			return Row{}, fmt.Errorf("read the workbook: %w", err)
		}
		return Row{}, io.EOF
	}
	s.line++
	// Cells as they are stored: their formats would cut digits off.
	fields, err := s.rows.Columns(excelize.Options{RawCellValue: true})
	shown, errShown := s.shown.Columns()
	if err := errors.Join(err, errShown); err != nil {
		return Row{}, fmt.Errorf("read row %d of the workbook: %w", s.line, err)
	}
	for i, f := range fields {
		fields[i] = s.seen(f)
		if i < len(shown) && shown[i] != f {
			fields[i] = cmp.Or(typed(f, shown[i], s.from1904), fields[i])
		}
	}
	if s.width > 0 { // rows end at their last cell, and notes may stand beside the table
		fields = append(fields, make([]string, max(0, s.width-len(fields)))...)[:s.width]
	}
	return Row{Line: s.line, Last: s.line, Raw: joined(fields), Fields: fields}, nil
}

// seen returns a number as people see it: with 15 digits, where the file has 17 of its
// binary form, such as 19.989999999999998 for 19.99.
func (s *sheetReader) seen(cell string) string {
	if s.exact || len(cell) < 17 || !s.inexact.MatchString(cell) {
		return cell
	}
	v, err := strconv.ParseFloat(cell, 64)
	if err != nil {
		return cell
	}
	if v, err = strconv.ParseFloat(strconv.FormatFloat(v, 'g', 15, 64), 64); err != nil {
		return cell
	}
	return strconv.FormatFloat(v, 'f', -1, 64)
}

// joined returns fields as a line of CSV.
func joined(fields []string) string {
	var text strings.Builder
	w := csv.NewWriter(&text)
	_ = w.Write(fields) // to memory: cannot fail
	w.Flush()
	return strings.TrimSuffix(text.String(), "\n")
}
