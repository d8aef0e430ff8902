package feed

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/feed/wire"
	"github.com/xpd-platform/xpd/internal/sheet"
	"github.com/xpd-platform/xpd/tabular"
)

func rejectColumns() []string {
	return []string{"reject_id", "reject_file", "reject_line", "reject_reason", "reject_raw"}
}

// WriteRejects writes rejected rows as CSV for a spreadsheet. The reject_* columns come first, followed by the columns
// of all source files.
func WriteRejects(out io.Writer, rejects []wire.FeedReject) error {
	header := rejectColumns()
	fixedCount := len(header)
	for _, r := range rejects {
		for _, name := range r.Names {
			if !slices.Contains(header[fixedCount:], name) {
				header = append(header, name)
			}
		}
	}
	w := csv.NewWriter(out)
	_ = w.Write(sheet.EscapeFormulas(slices.Clone(header))) // w.Error reports write errors below.
	for _, r := range rejects {
		line := make([]string, len(header))
		if copy(line, []string{strconv.FormatInt(r.ID, 10), r.File, strconv.FormatInt(r.Line, 10), r.Reason}); len(r.Cells) == 0 {
			line[fixedCount-1] = r.Raw
		}
		for i, cell := range r.Cells {
			line[fixedCount+slices.Index(header[fixedCount:], r.Names[i])] = cell
		}
		_ = w.Write(sheet.EscapeFormulas(line))
	}
	w.Flush()
	return w.Error()
}

// ReadRejects reads a file from WriteRejects after a user has edited it. It skips rows whose source cells are all
// empty.
func ReadRejects(in io.Reader) ([]wire.FeedReject, error) {
	fixed := rejectColumns()
	t, err := tabular.Open(in, tabular.Options{Columns: fixed[:1]})
	if err != nil {
		return nil, err
	}
	defer t.Close()
	id, err := t.Column(fixed[0])
	if err != nil {
		return nil, fmt.Errorf("the file was not written by xpd feed rejects: %w", err)
	}
	names := sheet.UnescapeFormulas(slices.Clone(t.Header))
	var rejects []wire.FeedReject
	for {
		row, err := t.Next()
		if errors.Is(err, io.EOF) {
			return rejects, nil
		} else if err != nil {
			return nil, err
		} else if len(row.Fields) != len(names) {
			return nil, fmt.Errorf("line %d does not have the %d fields of the header, or has an unclosed quote", row.Line, len(names))
		}
		var r wire.FeedReject
		if r.ID, err = strconv.ParseInt(tabular.Trim(row.Fields[id]), 10, 64); err != nil {
			return nil, fmt.Errorf("line %d: %s is not a number: do not edit this column", row.Line, fixed[0])
		}
		for i, cell := range sheet.UnescapeFormulas(row.Fields) {
			if !slices.Contains(fixed, names[i]) {
				r.Names, r.Cells = append(r.Names, names[i]), append(r.Cells, cell)
			}
		}
		if slices.ContainsFunc(r.Cells, func(cell string) bool { return cell != "" }) {
			rejects = append(rejects, r)
		}
	}
}

var roundedNumber = regexp.MustCompile(`^\d([.,]\d+)?E\+\d+$`)

// CheckMended compares the stored rejected rows with the rows that the user has corrected. It returns an error for
// the first ID that a spreadsheet seems to have damaged by dropping leading zeros or by rounding.
func CheckMended(stored, corrected []wire.FeedReject) error {
	byID := make(map[int64]wire.FeedReject, len(stored))
	for _, r := range stored {
		byID[r.ID] = r
	}
	for _, m := range corrected {
		original := byID[m.ID]
		for i, old := range original.Cells {
			j := slices.Index(m.Names, original.Names[i])
			if j < 0 || m.Cells[j] == old {
				continue
			}
			if isNumber := old != "" && strings.Trim(old, "0123456789") == ""; !isNumber {
				continue
			}
			if cell := m.Cells[j]; cell != "" && cell == strings.TrimLeft(old, "0") || roundedNumber.MatchString(cell) {
				return fmt.Errorf("column %s of rejected row %d changed from %s to %s, probably because a spreadsheet reformatted it: open the file with that column as text",
					original.Names[i], m.ID, old, cell)
			}
		}
	}
	return nil
}
