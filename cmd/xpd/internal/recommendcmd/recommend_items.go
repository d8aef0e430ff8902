package recommendcmd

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
	index, err := t.Column(column)
	for err == nil {
		var row tabular.Row
		var item string
		switch row, err = t.Next(); {
		case errors.Is(err, io.EOF):
			return items, nil
		case err != nil:
		case row.Bad != "" || len(row.Fields) <= index:
			err = fmt.Errorf("line %d: %s", row.Line, cmp.Or(row.Bad, "the row has too few fields"))
		case !cells.IsAbsent(tabular.Trim(row.Fields[index])):
			if item, err = cells.ID(row.Fields[index]); err != nil {
				err = fmt.Errorf("line %d: %w", row.Line, err)
			}
			items = append(items, item)
		}
	}
	return nil, err
}

var (
	quotedCell = regexp.MustCompile(`^"([^"]|"")*"$`)
	// fieldSeparator matches a character that suggests a table row. A comma followed by a space counts as part of an item's name.
	fieldSeparator = regexp.MustCompile(`[;\t]|,\S`)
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
	rows := 0 // number of lines that look like table rows
	for line := range strings.FieldsFuncSeq(string(text), func(r rune) bool { return r == '\n' || r == '\r' }) {
		item := tabular.Trim(line)
		if quotedCell.MatchString(item) {
			item = tabular.Trim(strings.ReplaceAll(item[1:len(item)-1], `""`, `"`))
		} else if fieldSeparator.MatchString(line) {
			rows++
		}
		if item != "" {
			items = append(items, item)
		}
	}
	isTable := rows > 0 && rows >= len(items)
	isBinary := strings.ContainsRune(string(text), 0)
	if isTable || isBinary {
		return nil, errors.New("the input looks like a table, a workbook or a compressed file: " +
			"select the column of items with --column or, if the input is a plain list, put each item in quotes")
	}
	return items, nil
}
