// Package idlist reads the list of unit IDs that a user types or uploads: one ID per line, or one column of a table in any format
// that imports accept.
package idlist

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// maxIDs is the API's limit for a list. It is checked here too, because a compressed file can be far larger than its upload.
const maxIDs = 1_000_000

// reserved lists the characters that the API refuses in a listed ID.
const reserved = ",;\t\"\n"

// Read returns the IDs in content. The argument column is the heading of the ID column, or its number in a table without headings. If
// column is empty, the heading must be id, unit_id or one such as user_id, unless there is only one column. Errors are phrased for the user.
func Read(content []byte, unitType, column string) ([]string, error) {
	if len(bytes.TrimSpace(content)) == 0 {
		return nil, nil
	}
	l, read := &list{unitType: unitType}, (*list).readTable
	if column == "" && utf8.Valid(content) && !bytes.ContainsAny(content, ",;\t\"\x00") {
		read = (*list).readLines
	}
	if err := read(l, content, column); err != nil {
		return nil, err
	}
	if len(l.ids) == 0 {
		return nil, errors.New("the list has no IDs")
	}
	return l.ids, nil
}

// list collects valid IDs.
type list struct {
	unitType string
	ids      []string
}

// readLines reads text without separators. The detection of formats would misread IDs such as auth0|7 or {7}.
func (l *list) readLines(content []byte, _ string) error {
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(content))
	line := int64(0)
	for cell := range strings.Lines(text) {
		line++
		if err := l.add(line, cell); err != nil {
			return err
		}
	}
	return nil
}

// isHeading reports whether a cell is one of the names, regardless of case, spaces and punctuation.
func isHeading(cell string, names ...string) bool {
	t := tabular.Table{Header: []string{cell}}
	return slices.ContainsFunc(names, func(name string) bool {
		_, err := t.Column(name)
		return err == nil
	})
}

func (l *list) add(line int64, cell string) error {
	const maxTitleLines = 20
	switch {
	case len(l.ids) == 0 && isHeading(cell, l.unitType+"_id", "unit_id", "id"):
		return nil
	case len(l.ids) <= maxTitleLines && isHeading(cell, l.unitType+"_id", "unit_id"):
		return fmt.Errorf("line %d is the heading %s, so the lines above it may not be IDs: remove those lines or the heading", line, tabular.Trim(cell))
	}
	id, err := cells.ID(unquote(tabular.Trim(cell)))
	switch {
	case err != nil:
		return fmt.Errorf("line %d: %w", line, err)
	case id == "":
		return nil
	case strings.ContainsAny(id, reserved):
		return fmt.Errorf("line %d: the ID %.70q has a comma, a semicolon, a tab, a quote or a line break, which a list cannot contain", line, id)
	case len(l.ids) == maxIDs:
		return errors.New("a list can have at most 1,000,000 IDs")
	}
	if _, err := experiment.AdmitUnit("user", id); err != nil { // The API checks the unit type.
		return fmt.Errorf("line %d: the ID %s", line, strings.TrimPrefix(err.Error(), "unit.id: "))
	}
	l.ids = append(l.ids, id)
	return nil
}

// unquote removes the quotes that the CSV format does not know.
func unquote(cell string) string {
	for _, quotes := range [][2]string{{"'", "'"}, {"“", "”"}, {"„", "“"}, {"‘", "’"}} {
		if rest, ok := strings.CutPrefix(cell, quotes[0]); ok && strings.HasSuffix(rest, quotes[1]) {
			return strings.TrimSuffix(rest, quotes[1])
		}
	}
	return cell
}

// readTable reads the ID column of a table.
func (l *list) readTable(content []byte, column string) error {
	number, err := strconv.Atoi(column)
	if err == nil && number > 0 {
		return l.readWithoutHeader(content, number)
	}
	names := []string{column}
	if column == "" {
		names = []string{l.unitType + "_id", "unit_id", "id", l.unitType}
	}
	for i, name := range names {
		t, err := tabular.Open(bytes.NewReader(content), tabular.Options{Columns: []string{name}})
		if err != nil {
			return fmt.Errorf("the list %w", err)
		}
		index, err := t.Column(name)
		mayBeAnID := i >= 2 && len(t.Header) == 1 // In a single column, "ID" can be the code of Indonesia.
		if err == nil && !mayBeAnID {
			return errors.Join(l.readColumn(t, index), t.Close())
		}
		if closeErr := t.Close(); closeErr != nil || column != "" {
			return errors.Join(closeErr, fmt.Errorf("the list has no single column with the heading %.70q: its first row is %.200s", column, strings.Join(t.Header, ", ")))
		}
	}
	return l.readWithoutHeader(content, 0)
}

// readColumn reads the rows below a header. A last row with totals is skipped.
func (l *list) readColumn(t *tabular.Table, index int) error {
	return forEachRow(t, func(row tabular.Row) error {
		_, err := t.Peek(0)
		switch {
		case err != nil && !errors.Is(err, io.EOF):
			return fmt.Errorf("the list cannot be read: %w", err)
		case countColumns(row.Fields) > len(t.Header):
			return fmt.Errorf("line %d has more columns than the header: put values that contain the separator in double quotes", row.Line)
		case index >= len(row.Fields), slices.Equal(row.Fields, t.Header), errors.Is(err, io.EOF) && cells.IsTotal(row.Fields[0]):
			return nil
		}
		return l.add(row.Line, row.Fields[index])
	})
}

// readWithoutHeader reads the column with the given number from every row. The number 0 requires that there is only one column.
func (l *list) readWithoutHeader(content []byte, number int) error {
	separator := ","
	firstLine, _, _ := bytes.Cut(bytes.TrimSpace(content), []byte("\n"))
	for _, s := range []string{";", "\t"} {
		if bytes.Contains(firstLine, []byte(s)) {
			separator = s
		}
	}
	t, err := tabular.Open(bytes.NewReader(content), tabular.Options{Separator: separator})
	if err != nil {
		return fmt.Errorf("the list %w", err)
	}
	addRow := func(row tabular.Row) error {
		switch {
		case number == 0 && countColumns(row.Fields) > 1:
			return fmt.Errorf("line %d has several columns (%.200s): enter the heading of the ID column, or the column's number if the list has no headings",
				row.Line, strings.Join(row.Fields, ", "))
		case number > len(row.Fields):
			return fmt.Errorf("line %d has no column %d", row.Line, number)
		}
		return l.add(row.Line, row.Fields[max(number, 1)-1])
	}
	if err = addRow(tabular.Row{Line: 1, Fields: t.Header}); err == nil {
		err = forEachRow(t, addRow)
	}
	return errors.Join(err, t.Close())
}

// countColumns returns the number of fields, without the empty fields at the end.
func countColumns(fields []string) int {
	for len(fields) > 0 && tabular.Trim(fields[len(fields)-1]) == "" {
		fields = fields[:len(fields)-1]
	}
	return len(fields)
}

func forEachRow(t *tabular.Table, visit func(tabular.Row) error) error {
	for {
		row, err := t.Next()
		switch {
		case errors.Is(err, io.EOF):
			return checkNoRowsSwallowed(t)
		case err != nil:
			return fmt.Errorf("the list cannot be read: %w", err)
		case row.Bad != "":
			return fmt.Errorf("line %d %s", row.Line, row.Bad)
		}
		if err := visit(row); err != nil {
			return err
		}
	}
}

// checkNoRowsSwallowed returns an error if a stray quote has turned rows into the text of one cell.
func checkNoRowsSwallowed(t *tabular.Table) error {
	for _, remark := range t.Remarks() {
		if strings.Contains(remark, "stray quotes") {
			return errors.New(remark)
		}
	}
	return nil
}
