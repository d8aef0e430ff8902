package convert

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/feed/internal/paging"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// Line is one record of a source file.
type Line struct {
	Shape *Shape
	No    int64    // the line number, which continues across the pages of a file
	Raw   string   // the original text
	Cells []string // one per name in Shape.Names
	Bad   string   // why the line could not be split into cells, or "" for a well-formed line

	Types   tabular.CellTypes // the types with which the source stores the cells; may be shorter than Cells
	Numeric []bool            // marks cells as numbers, whatever Types says; may be shorter than Cells
	Omitted []bool            // marks the optional columns that a JSON or XML row lacks; may be shorter than Cells

	ChangedAt time.Time // when a query's row last changed, if its cursor says so

	currencies map[int]string // see tabular.Row.Currencies
	parent     int64          // see tabular.Row.Parent; 0 for a retried line
}

// Shape describes the file and header that a group of lines share.
type Shape struct {
	File     string
	Modified time.Time // the file's modification time at the source
	// Met is set only for rejected lines that are being retried. It is the time at which their file began to load, so
	// rows that were stored after Met are newer than these lines.
	Met   time.Time
	Names []string // the column names

	workbook bool     // the file is an Excel workbook
	date1904 bool     // the workbook counts days from 1904
	typed    bool     // the file has a schema with column types, so numbers use a decimal point
	sparse   []string // required columns that the file has, though perhaps not in this page's first rows

	separator   rune // see tabular.Table.Separator
	lacksHeader bool // the header looks like a row of data
}

// Input calls do for each line, and returns notes on how the lines were read. An Input can be called repeatedly.
type Input func(do func(Line) error) (remarks []string, err error)

// Lines returns an Input that yields the given lines.
func Lines(lines []Line) Input {
	return func(do func(Line) error) ([]string, error) {
		for _, l := range lines {
			if err := do(l); err != nil {
				return nil, err
			}
		}
		return nil, nil
	}
}

// DescribeQuery returns the shape of the rows of a SQL query with the given columns. It fails if the query lacks a column that
// the feed reads.
func (c *Converter) DescribeQuery(names []string) (*Shape, error) {
	header := tabular.Table{Header: names}
	for _, name := range c.listRequired() {
		if _, err := header.Column(name); err != nil {
			return nil, err
		}
	}
	return &Shape{Names: names, typed: true}, nil
}

// File returns an Input that reads pages as one file, with continuous line numbers. Only an HTTP response has several pages.
func (c *Converter) File(name string, modified time.Time, pages []*io.SectionReader) Input {
	var sparse []string // see Shape.sparse; determined only once a page lacks a required column
	return func(do func(Line) error) (remarks []string, err error) {
		var lineOffset int64
		for i, page := range pages {
			more, err := c.readPage(&Shape{File: name, Modified: modified, sparse: sparse}, page, &lineOffset, do)
			if isMissingColumn(err) && sparse == nil { // no line of the page has been read yet
				sparse = c.searchColumns(pages)
				more, err = c.readPage(&Shape{File: name, Modified: modified, sparse: sparse}, page, &lineOffset, do)
			}
			if err != nil && len(pages) > 1 {
				return nil, fmt.Errorf("page %d: %w", i+1, err)
			} else if err != nil {
				return nil, err
			}
			remarks = appendPageRemarks(remarks, more, i+1)
		}
		return remarks, nil
	}
}

// emptyPageRemark starts the remark on a page without rows.
const emptyPageRemark = "the file is empty"

// appendPageRemarks appends the remarks on a page, unless they repeat those on the first page. The pages count from 1.
func appendPageRemarks(remarks, more []string, page int) []string {
	const maxRemarks = 10
	if page == 1 {
		return more
	}
	for _, text := range more {
		if len(remarks) < maxRemarks && !slices.Contains(remarks, text) && !strings.HasPrefix(text, emptyPageRemark) { // The last page is often empty.
			remarks = append(remarks, fmt.Sprintf("page %d: %s", page, text))
		}
	}
	return remarks
}

// Count returns the number of lines in a page.
func (c *Converter) Count(page *io.SectionReader) (n int, err error) {
	count := func(Line) error { n++; return nil }
	_, err = c.readPage(&Shape{}, page, new(int64), count)
	if isMissingColumn(err) && len(c.searchColumns([]*io.SectionReader{page})) > 0 { // another page may have the other columns
		_, err = c.readPage(&Shape{sparse: c.listRequired()}, page, new(int64), count)
	}
	return n, err
}

// openPage opens a page. In JSON and XML, the columns listed in sparse exist even if the page's first rows lack them.
func (c *Converter) openPage(page *io.SectionReader, sparse []string) (*tabular.Table, error) {
	r := c.feed.Read
	return tabular.Open(sectionFile{io.NewSectionReader(page, 0, page.Size())}, tabular.Options{
		Columns: c.listRequired(),
		Later:   slices.Concat(r.Optional, sparse), Objects: c.jsonColumns(), Rows: r.Rows, Sheet: r.Sheet, Separator: r.Separator, Encoding: r.Encoding,
		ColumnNames: r.ColumnNames, FillMerged: r.FillMerged, NullValues: r.NullValues,
		TempDir: c.TempDir, Canceled: c.canceled, Needed: func(string) bool { return false },
	})
}

// readPage calls do for each line of a page, and fills in shape from the page's header. *lineOffset is the number of
// lines on the earlier pages, and readPage advances it.
func (c *Converter) readPage(shape *Shape, page *io.SectionReader, lineOffset *int64, do func(Line) error) (remarks []string, err error) {
	t, err := c.openPage(page, shape.sparse)
	if errors.Is(err, tabular.ErrNoRows) {
		return []string{"the file " + err.Error()}, nil
	} else if err != nil {
		return nil, errors.New(rewordForFeed(err.Error()))
	}
	defer t.Close()
	names, values := parsePartitions(shape.File, t)
	shape.Names, shape.workbook, shape.date1904, shape.typed = slices.Concat(t.Header, names), t.Workbook, t.Date1904, t.Typed
	shape.separator, shape.lacksHeader = t.Separator, t.LacksHeader()
	if err := (&cursor{Converter: c}).bind(shape); err != nil { // Check the columns even if the file has no lines.
		return nil, err
	}
	sparseIndexes := findColumnIndexes(t, shape.sparse)
	var totals cells.Totals
	peek := func() (tabular.Row, error) { return t.Peek(0) }
	linesLeft, isLimited := paging.FindLimit(page)
	for first := *lineOffset; ; {
		row, err := t.Next()
		if errors.Is(err, io.EOF) || isLimited && linesLeft == 0 {
			return append(totals.Remarks(), t.Remarks()...), nil
		} else if err != nil {
			return nil, fmt.Errorf("after line %d: %w", *lineOffset-first, err)
		}
		if !t.Typed && totals.Skip(row, peek) {
			continue
		}
		*lineOffset, linesLeft = first+row.Last, linesLeft-1
		l := Line{Shape: shape, No: first + row.Line, Raw: row.Raw, Bad: row.Bad, Types: row.Types, Numeric: row.Numeric, currencies: row.Currencies}
		if row.Parent > 0 {
			l.parent = first + row.Parent
		}
		l.Omitted = clearRequiredMarks(row.Omitted, sparseIndexes)
		if l.Bad == "" && len(row.Fields) != len(t.Header) {
			l.Bad = fmt.Sprintf("the line has %d fields, but the header has %d", len(row.Fields), len(t.Header))
		} else if l.Bad == "" {
			l.Cells = append(row.Fields, values...) //nolint:gocritic // nothing else uses row.Fields
		}
		if err := do(l); err != nil {
			return nil, err
		}
	}
}

// jsonColumns returns the columns whose JSON objects are read as one value and not flattened into several columns.
func (c *Converter) jsonColumns() []string {
	var names []string
	if e := c.feed.To.Events; e != nil && slices.Contains(e.Properties, allProperties) {
		names = append(names, allProperties)
	}
	if t := c.feed.To.Table; t != nil {
		for _, column := range t.Columns {
			if column.Value == "json" {
				names = append(names, column.Name)
			}
		}
	}
	return names
}

// parsePartitions returns the names and values of the columns that a Hive-style path, such as day=2026-01-31/part-1.parquet, defines
// and that the header of t lacks.
func parsePartitions(path string, t *tabular.Table) (names, values []string) {
	dirs := strings.Split(path, "/")
	for _, dir := range dirs[:len(dirs)-1] {
		name, value, ok := strings.Cut(dir, "=")
		name, value = unescapePartition(name), unescapePartition(value)
		if _, err := t.Column(name); ok && err != nil {
			names, values = append(names, name), append(values, strings.TrimPrefix(value, "__HIVE_DEFAULT_PARTITION__"))
		}
	}
	return names, values
}

var percentEscapes = regexp.MustCompile(`(?:%[0-9A-Fa-f]{2})+`)

// unescapePartition decodes the %XX escapes that Spark, Hive and Arrow write into directory names.
// A plus sign, a lone percent sign and escapes that are not UTF-8 stay as they are.
func unescapePartition(text string) string {
	return percentEscapes.ReplaceAllStringFunc(text, func(escapes string) string {
		if decoded, err := url.PathUnescape(escapes); err == nil && utf8.ValidString(decoded) {
			return decoded
		}
		return escapes
	})
}

// sectionFile implements tabular.File, so that tabular reads a page without copying it.
type sectionFile struct{ *io.SectionReader }

// Stat implements tabular.File.
func (s sectionFile) Stat() (os.FileInfo, error) { return sectionInfo{size: s.Size()}, nil }

// sectionInfo implements the methods of os.FileInfo that tabular uses.
type sectionInfo struct {
	os.FileInfo

	size int64
}

func (r sectionInfo) Size() int64     { return r.size }
func (sectionInfo) Mode() os.FileMode { return 0 }
