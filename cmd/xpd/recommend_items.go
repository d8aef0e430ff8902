package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// readColumnItems reads item IDs from a column of a table, parsing them as an import does.
func readColumnItems(in io.Reader, column string) (items []string, err error) {
	t, err := tabular.Open(in, tabular.Options{Columns: []string{column}})
	if err != nil {
		return nil, err
	}
	defer t.Close()
	place, err := t.Column(column)
	for err == nil {
		var row tabular.Row
		var item string
		switch row, err = t.Next(); {
		case errors.Is(err, io.EOF):
			return items, nil
		case err != nil:
		case row.Bad != "" || len(row.Fields) <= place:
			err = fmt.Errorf("line %d: %s", row.Line, cmp.Or(row.Bad, "has too few fields"))
		case !cells.IsAbsent(tabular.Trim(row.Fields[place])):
			if item, err = cells.ID(row.Fields[place]); err != nil {
				err = fmt.Errorf("line %d: %w", row.Line, err)
			}
			items = append(items, item)
		}
	}
	return nil, err
}

var (
	quotedCell = regexp.MustCompile(`^"([^"]|"")*"$`)
	separator  = regexp.MustCompile(`[;\t]|,\S`) // a comma followed by a space is part of a name
)

// readLineItems reads one item per line. It rejects input that looks like a table, because whole rows would match no
// item.
func readLineItems(in io.Reader) ([]string, error) {
	decoded, err := tabular.Text(in)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(decoded)
	if err != nil {
		return nil, err
	}
	var items []string
	rows := 0
	for line := range strings.FieldsFuncSeq(string(text), func(r rune) bool { return r == '\n' || r == '\r' }) {
		item := tabular.Trim(line)
		if quotedCell.MatchString(item) {
			item = tabular.Trim(strings.ReplaceAll(item[1:len(item)-1], `""`, `"`))
		} else if separator.MatchString(line) {
			rows++
		}
		if item != "" {
			items = append(items, item)
		}
	}
	if rows > 0 && rows >= len(items) || strings.ContainsRune(string(text), 0) {
		return nil, errors.New("is a table, a workbook or packed: name the column with the items by --column, or put each item of a list in quotes")
	}
	return items, nil
}
