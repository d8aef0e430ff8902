package tabular

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/tabular/internal/limit"
)

// Options names the expected columns and overrides the automatic detection.
type Options struct {
	Columns   []string // columns that identify the header row
	Later     []string // optional columns, which may first occur after the rows from which a JSON or XML header is inferred
	Objects   []string // JSON members whose entire object becomes a column, in addition to being flattened
	Separator string   // field separator; "" to detect it
	Encoding  string   // such as windows-1252 or utf-16; "" to detect it
	Sheet     string   // workbook sheet, or AllSheets; "" for the first sheet with the columns, preferring visible sheets
	Rows      string   // path to the rows in JSON, such as data.orders, or the name of the row element in XML

	// ColumnNames names the columns of delimited text or of a workbook that has no header. An unused column can have an
	// empty name. If the first row has all these names, that row is the header. The other formats ignore ColumnNames.
	ColumnNames []string
	// FillMerged names the columns of a workbook in which every row of a merged cell gets the cell's value.
	FillMerged []string
	// NullValues lists the texts that stand for an empty cell, such as \N.
	NullValues []string
	// TempDir is the directory for temporary files, or "" for the system's default.
	TempDir string
	// Canceled is called regularly if it is set. An error stops the reading. Pass a context's Err method.
	Canceled func() error
	// Needed reports whether the caller reads a column in addition to the columns named above. If Needed is set, a Parquet
	// file with large row groups is read without its other columns, and a remark reports the needed columns that a JSON header lacks.
	Needed func(column string) bool
}

// namedColumns returns all columns that the options name.
func (o Options) namedColumns() []string { return slices.Concat(o.Columns, o.Later, o.Objects) }

// ErrNoRows is returned for a file that does not even have a header.
var ErrNoRows = errors.New("is empty")

// Row is one row below the header.
type Row struct {
	Line   int64    // first line, from 1; in a workbook or a JSON array, the row number
	Last   int64    // last line
	Raw    string   // the row's text in the file
	Fields []string // nil if the row could not be parsed
	Bad    string   // why the row could not be parsed, or ""

	// Section is the number of headers between the first header and the row. Each further sheet and each repeated header counts.
	Section int
	// Parent identifies the outermost JSON or Parquet object whose nested list has the row. It is the Line of that object's first row, or 0
	// if the row has no parent.
	Parent int64
	// Types has the type with which the file stores each field. It is nil for a format without types.
	Types CellTypes
	// Numeric marks the fields that the file stores as numbers. Such a field has a point as its
	// decimal mark in every locale. Numeric may be shorter than Fields; use IsNumeric.
	Numeric []bool
	// ShownAsMoney lists the indexes of the numbers that a workbook displays with a currency or with decimal places.
	ShownAsMoney []int
	// Currencies has the currency that a workbook's number format displays, by the index of the field. A currency is a code
	// such as EUR, or one of the symbols $, ¥, KR and FR, which several currencies share.
	Currencies map[int]string
	// Filled lists the indexes of the fields that Options.FillMerged has copied from a row above.
	Filled []int
	// Omitted marks the columns of Options.Later that a JSON or XML row or a sheet does not have at all, as opposed to
	// having them null or empty. Omitted may be nil if the row omits no such column.
	Omitted []bool
}

// IsNumeric reports whether the file stores field i as a number and not as text.
func (r Row) IsNumeric(i int) bool { return i < len(r.Numeric) && r.Numeric[i] }

// Size estimates the memory that the row occupies, in bytes.
func (r Row) Size() int {
	size := len(r.Raw)
	for _, f := range r.Fields {
		size += len(f) + stringOverhead
	}
	return size
}

// stringOverhead is the size of a string without its bytes.
const stringOverhead = 16

// Table is an open file, positioned after its header.
type Table struct {
	Header   []string
	Workbook bool // the file is a workbook, so cells without a date format may hold serial dates
	Date1904 bool // serial dates count from 1904
	Typed    bool // the file has a schema with column types; Row.Types has the types of cells in every format

	Separator rune // the field separator of delimited text, or 0 for other formats

	rows      rowReader
	ahead     []Row // rows that Peek has read ahead
	aheadErr  error // the error that follows the rows in ahead
	blankRows int64
	remarks   []string // notes for Remarks

	rowsAboveHeader []string // the number of skipped rows, for each sheet that has any
	unnamedCells    int
	charset         *charsetReader
	closers         []func() error
	firstLine       int64      // the line of the header; 0 if the file has no header
	meter           meter      // counts the input bytes and checks for cancellation
	quoted          quotedRows // counts the lines in quoted CSV fields that look like rows
	missed          missedValues
	tempDir         string
	nulls           []string // Options.NullValues

	section         int      // Row.Section of the latest row
	repeatedHeaders int64    // the number of skipped rows that repeat the header
	sheetStarts     []string // describes the line at which each sheet after the first begins
	mergedColumns   []string // the quoted names of the columns whose merged cells were not filled
	paddedCells     int64    // the number of cells whose number format adds leading zeros
	firstPadded     string   // says how the first of those cells was read
	otherCurrency   string   // describes the first cell that shows another currency than an earlier cell of its column
	uncalculated    int64    // the number of formulas below the header that have no saved result
}

// rowReader is the reader of one format. Its next method returns io.EOF after the last row, and may return blank rows.
type rowReader interface {
	next() (Row, error)
}

// Next returns the next non-blank row, or io.EOF.
func (t *Table) Next() (Row, error) {
	if len(t.ahead) > 0 {
		r := t.ahead[0]
		t.ahead = t.ahead[1:]
		return r, nil
	}
	return t.readRow()
}

func (t *Table) readRow() (_ Row, err error) {
	if t.aheadErr != nil {
		return Row{}, t.aheadErr
	}
	defer recoverPanic(&err)
	for range limit.EmptyRows + 1 {
		if err := t.meter.checkCanceled(); err != nil {
			return Row{}, err
		}
		r, err := t.rows.next()
		if err != nil {
			return r, err
		}
		if r.Bad == "" && isBlank(r.Fields) {
			t.blankRows++
			continue
		}
		if t.firstLine > 0 && r.Line == t.firstLine+1 && isUnderline(r.Fields) {
			t.remarks = append(t.remarks, fmt.Sprintf("line %d has only dashes and is skipped", r.Line))
			continue
		}
		t.quoted.inspectRow(r)
		t.clearNulls(r.Fields)
		r.Section, r.Numeric = t.section, r.Types.markNumbers()
		return r, nil
	}
	return Row{}, limit.EmptyRowsError()
}

// clearNulls empties the fields that have one of Options.NullValues.
func (t *Table) clearNulls(fields []string) {
	for _, null := range t.nulls {
		for i, field := range fields {
			if Trim(field) == null {
				fields[i] = ""
			}
		}
	}
}

// Peek returns the row that comes i rows after the next one, or io.EOF.
func (t *Table) Peek(i int) (Row, error) {
	for len(t.ahead) <= i {
		r, err := t.readRow()
		if err != nil {
			t.aheadErr = err // Next must return the error too.
			return Row{}, err
		}
		t.ahead = append(t.ahead, r)
	}
	return t.ahead[i], nil
}

// Column returns the index of the named column. It prefers an exact match, and otherwise ignores case, spaces and
// punctuation.
func (t *Table) Column(name string) (int, error) { return findColumn(t.Header, name) }

// Remarks returns notes and warnings about anything unusual in the file so far, such as its encoding or skipped rows.
func (t *Table) Remarks() []string {
	notes := slices.Clone(t.remarks)
	if t.charset != nil && t.charset.remark != "" {
		notes = append(notes, t.charset.remark)
	}
	if len(t.sheetStarts) > 0 {
		notes = append(notes, "line numbers continue across the sheets: "+strings.Join(t.sheetStarts, ", "))
	}
	if t.firstLine > 1 {
		notes = append(notes, fmt.Sprintf("the header is on line %d", t.firstLine))
	}
	if t.blankRows > 0 {
		notes = append(notes, fmt.Sprintf("empty rows were skipped (%d)", t.blankRows))
	}
	if t.repeatedHeaders > 0 {
		notes = append(notes, fmt.Sprintf("rows that repeat the header were skipped (%d)", t.repeatedHeaders))
	}
	if len(t.rowsAboveHeader) > 0 {
		notes = append(notes, "rows above the header were skipped ("+words.ShortList(t.rowsAboveHeader)+"): if they contain data, move the header to the top")
	}
	if t.unnamedCells > 0 {
		notes = append(notes, fmt.Sprintf("cells to the right of the last named column were ignored (%d)", t.unnamedCells))
	}
	if t.uncalculated > 0 {
		notes = append(notes, fmt.Sprintf("formulas have no saved result (%d): open the workbook in a spreadsheet program and save it again", t.uncalculated))
	}
	if t.otherCurrency != "" {
		notes = append(notes, "a column shows several currencies ("+t.otherCurrency+"), but xpd reads only the numbers: "+
			"unless another column names each row's currency, add such a column")
	}
	if t.paddedCells > 0 {
		notes = append(notes, fmt.Sprintf("cells show leading zeros that the workbook does not store (%d), so %s: "+
			"if the zeros belong to an ID or a code, save the sheet as CSV and import that file", t.paddedCells, t.firstPadded))
	}
	if len(t.mergedColumns) > 0 {
		notes = append(notes, "columns have merged cells ("+words.ShortList(t.mergedColumns)+"), whose value counts only for their first row: "+
			"to repeat the value in each row, list the column in --fill-merged")
	}
	if m := t.missed; m.count > 0 {
		notes = append(notes, fmt.Sprintf("ignored %s in columns that the first rows lack, first in %.100s: add these columns to the first row, with the value null",
			words.CountNoun(m.count, "value"), m.first))
	}
	if q := t.quoted; q.lines > 0 {
		notes = append(notes, fmt.Sprintf("quoted fields contain lines that look like rows (%d), first in lines %d to %d: "+
			"if these lines are rows, remove the stray quotes and load the file again", q.lines, q.first, q.last))
	}
	return notes
}

// Close releases the decompressors and temporary files. It does not close the caller's input.
func (t *Table) Close() error {
	var errs []error
	for _, c := range slices.Backward(t.closers) {
		errs = append(errs, c())
	}
	t.closers = nil
	return errors.Join(errs...)
}

func isBlank(fields []string) bool {
	return !slices.ContainsFunc(fields, func(f string) bool { return Trim(f) != "" })
}

// isUnderline reports whether the cells of a row with several columns contain nothing but dashes.
func isUnderline(fields []string) bool {
	return len(fields) > 1 && !slices.ContainsFunc(fields, func(f string) bool { return strings.Trim(Trim(f), "-–") != "" })
}

// Trim removes leading and trailing whitespace, including zero-width characters and NUL.
func Trim(s string) string {
	if s == "" || s[0] > ' ' && s[0] < 0x7f && s[len(s)-1] > ' ' && s[len(s)-1] < 0x7f {
		return s
	}
	return strings.TrimFunc(s, func(r rune) bool {
		return unicode.IsSpace(r) || r == '\ufeff' || r == '\u200b' || r == '\u2060' || r == 0
	})
}

// findColumn returns the index of name in a header. See [Table.Column].
func findColumn(header []string, name string) (int, error) {
	for _, form := range []func(string) string{nil, Trim, keepAlphanumeric} {
		same := func(s string) bool { return s == name }
		if form != nil {
			same = func(s string) bool { return form(s) != "" && strings.EqualFold(form(s), form(name)) }
		}
		i := slices.IndexFunc(header, same)
		switch {
		case i < 0:
			continue
		case slices.ContainsFunc(header[i+1:], same):
			return 0, fmt.Errorf("the column %q occurs twice", name) // Package feed/convert matches the last word.
		}
		return i, nil
	}
	return 0, fmt.Errorf("the column %q does not exist; the columns are: %s", name, strings.Join(header, ", "))
}

// hasColumn reports whether findColumn would match name in a header, once or several times.
func hasColumn(header []string, name string) bool {
	key := keepAlphanumeric(name)
	return slices.ContainsFunc(header, func(s string) bool {
		return s == name || Trim(s) != "" && strings.EqualFold(Trim(s), Trim(name)) || key != "" && strings.EqualFold(keepAlphanumeric(s), key)
	})
}

// keepAlphanumeric removes everything but letters and digits, so that "Assigned at" can match assigned_at.
func keepAlphanumeric(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsNumber(r) {
			return r
		}
		return -1
	}, s)
}
