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
func WriteRejects(out io.Writer, all []wire.FeedReject) error {
	header := rejectColumns()
	own := len(header)
	for _, r := range all {
		for _, name := range r.Names {
			if !slices.Contains(header[own:], name) {
				header = append(header, name)
			}
		}
	}
	w := csv.NewWriter(out)
	_ = w.Write(sheet.EscapeFormulas(slices.Clone(header))) // w.Error reports write errors below.
	for _, r := range all {
		line := make([]string, len(header))
		if copy(line, []string{strconv.FormatInt(r.ID, 10), r.File, strconv.FormatInt(r.Line, 10), r.Reason}); len(r.Cells) == 0 {
			line[own-1] = r.Raw
		}
		for i, cell := range r.Cells {
			line[own+slices.Index(header[own:], r.Names[i])] = cell
		}
		_ = w.Write(sheet.EscapeFormulas(line))
	}
	w.Flush()
	return w.Error()
}

// ReadRejects reads a file from WriteRejects after a user has edited it. It skips rows whose source cells are all
// empty.
func ReadRejects(in io.Reader) ([]wire.FeedReject, error) {
	own := rejectColumns()
	t, err := tabular.Open(in, tabular.Options{Columns: own[:1]})
	if err != nil {
		return nil, err
	}
	defer t.Close()
	id, err := t.Column(own[0])
	if err != nil {
		return nil, fmt.Errorf("want a file that xpd feed rejects has written: %w", err)
	}
	names := sheet.UnescapeFormulas(slices.Clone(t.Header))
	var all []wire.FeedReject
	for {
		row, err := t.Next()
		if errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, err
		} else if len(row.Fields) != len(names) {
			return nil, fmt.Errorf("line %d has not the %d fields of the header, or a quote that is open", row.Line, len(names))
		}
		var r wire.FeedReject
		if r.ID, err = strconv.ParseInt(tabular.Trim(row.Fields[id]), 10, 64); err != nil {
			return nil, fmt.Errorf("line %d: %s must stay the number that it was", row.Line, own[0])
		}
		for i, cell := range sheet.UnescapeFormulas(row.Fields) {
			if !slices.Contains(own, names[i]) {
				r.Names, r.Cells = append(r.Names, names[i]), append(r.Cells, cell)
			}
		}
		if slices.ContainsFunc(r.Cells, func(cell string) bool { return cell != "" }) {
			all = append(all, r)
		}
	}
}

var roundedNumber = regexp.MustCompile(`^\d([.,]\d+)?E\+\d+$`)

// CheckMended compares the stored rejected rows, kept, with the user's corrected rows, mended. It returns an error for
// the first ID that a spreadsheet seems to have damaged by dropping leading zeros or by rounding.
func CheckMended(kept, mended []wire.FeedReject) error {
	byID := make(map[int64]wire.FeedReject, len(kept))
	for _, r := range kept {
		byID[r.ID] = r
	}
	for _, m := range mended {
		was := byID[m.ID]
		for i, old := range was.Cells {
			j := slices.Index(m.Names, was.Names[i])
			if j < 0 || m.Cells[j] == old || old == "" || strings.Trim(old, "0123456789") != "" {
				continue
			}
			if cell := m.Cells[j]; cell != "" && cell == strings.TrimLeft(old, "0") || roundedNumber.MatchString(cell) {
				return fmt.Errorf("%s of reject %d was %s and is %s, as a spreadsheet makes it: open the file with that column as text", was.Names[i], m.ID, old, cell)
			}
		}
	}
	return nil
}
