package convert

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// Line is one of a file.
type Line struct {
	Shape *Shape
	No    int64
	Raw   string
	Cells []string // as many as the Shape has names
	Bad   string   // why it has none
}

// Shape is what the lines of one table have in common.
type Shape struct {
	File     string
	Modified time.Time
	Met      time.Time // of rejects that come back: what was stored since is newer than they
	Names    []string

	workbook, date1904, typed bool
}

// Input gives each of its lines to do, as often as it is called, and returns remarks on them.
type Input func(do func(Line) error) (remarks []string, err error)

// Lines is an Input of these.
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

// File reads pages as one file, whose lines are numbered through.
func (c *Converter) File(name string, modified time.Time, pages []*io.SectionReader) Input {
	return func(do func(Line) error) (remarks []string, err error) {
		var before int64
		for i, page := range pages {
			more, err := c.page(&Shape{File: name, Modified: modified}, page, &before, do)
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

// Count returns how many lines a page has.
func (c *Converter) Count(page *io.SectionReader) (n int, err error) {
	_, err = c.File("", time.Time{}, []*io.SectionReader{page})(func(Line) error { n++; return nil })
	return n, err
}

func (c *Converter) page(shape *Shape, page *io.SectionReader, before *int64, do func(Line) error) (remarks []string, err error) {
	r := c.feed.Read
	t, err := tabular.Open(section{io.NewSectionReader(page, 0, page.Size())}, tabular.Options{
		Columns: slices.DeleteFunc(c.wanted(), func(name string) bool { return slices.Contains(r.Optional, name) }),
		Later:   r.Optional, Objects: c.objects(), Rows: r.Rows, Sheet: r.Sheet, Separator: r.Separator, Encoding: r.Encoding,
	})
	if errors.Is(err, tabular.ErrNoRows) {
		return []string{"it " + err.Error()}, nil
	} else if err != nil {
		return nil, errors.New(inFeedsWords(err.Error()))
	}
	defer t.Close()
	names, values := partitions(shape.File, t)
	shape.Names, shape.workbook, shape.date1904, shape.typed = slices.Concat(t.Header, names), t.Workbook, t.Date1904, t.Typed
	if err := (&cursor{Converter: c}).bind(shape); err != nil { // also of a file without lines
		return nil, err
	}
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
		l := Line{Shape: shape, No: first + row.Line, Raw: row.Raw, Bad: row.Bad}
		if l.Bad == "" && len(row.Fields) != len(t.Header) {
			l.Bad = fmt.Sprintf("has %d fields, the header has %d", len(row.Fields), len(t.Header))
		} else if l.Bad == "" {
			l.Cells = append(row.Fields, values...) //nolint:gocritic // the row is ours
		}
		if err := do(l); err != nil {
			return nil, err
		}
	}
}

// objects returns the columns that are JSON as a whole.
func (c *Converter) objects() []string {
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

// partitions returns the columns that stand in a path alone, as in day=2026-01-31/part-1.parquet.
func partitions(path string, t *tabular.Table) (names, values []string) {
	folders := strings.Split(path, "/")
	for _, folder := range folders[:len(folders)-1] {
		name, value, ok := strings.Cut(folder, "=")
		if _, err := t.Column(name); ok && err != nil {
			names, values = append(names, name), append(values, strings.TrimPrefix(value, "__HIVE_DEFAULT_PARTITION__"))
		}
	}
	return names, values
}

func isTotal(t *tabular.Table, row tabular.Row) bool {
	i := slices.IndexFunc(row.Fields, func(cell string) bool { return cell != "" })
	if i < 0 || t.Typed || !cells.IsTotal(row.Fields[i]) {
		return false
	}
	_, err := t.Peek(0)
	return errors.Is(err, io.EOF)
}

// section is a tabular.File, which is read in place.
type section struct{ *io.SectionReader }

// Stat implements tabular.File.
func (s section) Stat() (os.FileInfo, error) { return regular{size: s.Size()}, nil }

// regular has what tabular asks of a file.
type regular struct {
	os.FileInfo

	size int64
}

func (r regular) Size() int64     { return r.size }
func (regular) Mode() os.FileMode { return 0 }
