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

	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// Line is one record of a source file.
type Line struct {
	Shape *Shape
	No    int64
	Raw   string
	Cells []string // one per name in Shape.Names
	Bad   string   // why the line could not be split into cells

	Numeric []bool // marks the cells that the file stores as numbers; may be shorter than Cells
	Omitted []bool // marks the optional columns that a JSON or XML row lacks; may be shorter than Cells
}

// Shape describes the file and header that a group of lines share.
type Shape struct {
	File     string
	Modified time.Time
	Met      time.Time // for retried rejects, when their file was loaded; rows stored later are newer
	Names    []string

	workbook, date1904, typed bool
	sparse                    []string // required columns that the file has, though perhaps not in this table's first rows
}

// Input calls do for each line, and returns notes on how the lines were read. An Input can be called repeatedly.
type Input func(do func(Line) error) (remarks []string, err error)

// Lines returns an Input that yields the given lines.
func Lines(all []Line) Input {
	return func(do func(Line) error) ([]string, error) {
		for _, l := range all {
			if err := do(l); err != nil {
				return nil, err
			}
		}
		return nil, nil
	}
}

// File returns an Input that reads pages as one file, with continuous line numbers.
func (c *Converter) File(name string, modified time.Time, pages []*io.SectionReader) Input {
	var sparse []string
	return func(do func(Line) error) (remarks []string, err error) {
		var before int64
		for i, page := range pages {
			more, err := c.readPage(&Shape{File: name, Modified: modified, sparse: sparse}, page, &before, do)
			if isMissingColumn(err) && sparse == nil { // no line of the page has been read yet
				sparse = c.searchColumns(pages)
				more, err = c.readPage(&Shape{File: name, Modified: modified, sparse: sparse}, page, &before, do)
			}
			if err != nil && len(pages) > 1 {
				return nil, fmt.Errorf("page %d: %w", i+1, err)
			} else if err != nil {
				return nil, err
			}
			if i == 0 {
				remarks = more
			}
		}
		return remarks, nil
	}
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

// openPage opens a page. In JSON and XML, the columns sparse exist even if the page's first rows lack them.
func (c *Converter) openPage(page *io.SectionReader, sparse []string) (*tabular.Table, error) {
	r := c.feed.Read
	return tabular.Open(sectionFile{io.NewSectionReader(page, 0, page.Size())}, tabular.Options{
		Columns: c.listRequired(),
		Later:   slices.Concat(r.Optional, sparse), Objects: c.jsonColumns(), Rows: r.Rows, Sheet: r.Sheet, Separator: r.Separator, Encoding: r.Encoding,
		Canceled: c.canceled, Needed: func(string) bool { return false },
	})
}

func (c *Converter) readPage(shape *Shape, page *io.SectionReader, before *int64, do func(Line) error) (remarks []string, err error) {
	t, err := c.openPage(page, shape.sparse)
	if errors.Is(err, tabular.ErrNoRows) {
		return []string{"it " + err.Error()}, nil
	} else if err != nil {
		return nil, errors.New(rewordForFeed(err.Error()))
	}
	defer t.Close()
	names, values := parsePartitions(shape.File, t)
	shape.Names, shape.workbook, shape.date1904, shape.typed = slices.Concat(t.Header, names), t.Workbook, t.Date1904, t.Typed
	if err := (&cursor{Converter: c}).bind(shape); err != nil { // Check the columns even if the file has no lines.
		return nil, err
	}
	sparsePlaces := findColumnIndexes(t, shape.sparse)
	for first := *before; ; {
		row, err := t.Next()
		if errors.Is(err, io.EOF) {
			return append(remarks, t.Remarks()...), nil
		} else if err != nil {
			return nil, fmt.Errorf("after line %d: %w", *before-first, err)
		}
		if isTotal(t, row) {
			remarks = append(remarks, fmt.Sprintf("line %d is a row of totals and skipped", row.Line))
			continue
		}
		*before = first + row.Last
		l := Line{Shape: shape, No: first + row.Line, Raw: row.Raw, Bad: row.Bad, Numeric: row.Numeric, Omitted: keepOptional(row.Omitted, sparsePlaces)}
		if l.Bad == "" && len(row.Fields) != len(t.Header) {
			l.Bad = fmt.Sprintf("has %d fields, the header has %d", len(row.Fields), len(t.Header))
		} else if l.Bad == "" {
			l.Cells = append(row.Fields, values...) //nolint:gocritic // nothing else uses row.Fields
		}
		if err := do(l); err != nil {
			return nil, err
		}
	}
}

// jsonColumns returns the columns whose JSON objects are read whole and not flattened.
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

// parsePartitions returns the columns that appear only in a Hive-style path, such as day=2026-01-31/part-1.parquet.
func parsePartitions(path string, t *tabular.Table) (names, values []string) {
	folders := strings.Split(path, "/")
	for _, folder := range folders[:len(folders)-1] {
		name, value, ok := strings.Cut(folder, "=")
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

func isTotal(t *tabular.Table, row tabular.Row) bool {
	i := slices.IndexFunc(row.Fields, func(cell string) bool { return cell != "" })
	if i < 0 || t.Typed || !cells.IsTotal(row.Fields[i]) {
		return false
	}
	_, err := t.Peek(0)
	return errors.Is(err, io.EOF)
}

// sectionFile implements tabular.File, so that tabular reads a page in place.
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
