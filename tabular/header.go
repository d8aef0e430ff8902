package tabular

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// maxHeaderRows is the number of leading rows that are searched for the header. Hand-made files often have titles above
// it.
const maxHeaderRows = 30

// headerCandidate is a row that may be the header.
type headerCandidate struct {
	row      int      // zero-based row index
	fields   []string // the column names
	score    int      // higher for a better candidate; -1 if the file has no rows
	complete bool     // the candidate has all expected columns
	absent   bool     // the file has no header, so fields is Options.ColumnNames
	skipped  int      // the number of rows above the candidate that are not empty
}

// findHeader returns the first of the rows that contain the most expected columns. If ColumnNames is set, it
// instead counts the rows that have one field for each name. ragged is true if such a row may have further fields.
func (o Options) findHeader(next func() (Row, error), ragged bool) (headerCandidate, error) {
	best, filled := headerCandidate{score: -1}, 0
	for i := range maxHeaderRows {
		r, err := next()
		switch {
		case errors.Is(err, io.EOF):
			return best, nil
		case err != nil:
			return best, err
		case r.Bad == "" && isBlank(r.Fields):
		case len(o.ColumnNames) == 0:
			if found := countColumns(r.Fields, o.Columns); found > best.score {
				best = headerCandidate{row: i, fields: r.Fields, score: found, complete: found == len(o.Columns), skipped: filled}
			}
			if filled++; best.complete {
				return best, nil
			}
		case best.score < 0 && hasAllNames(r.Fields, o.ColumnNames): // A rejects file has a header, although its input has none.
			return headerCandidate{row: i, fields: r.Fields, score: maxHeaderRows + 1, complete: true}, nil
		default:
			best.countRow(r.Fields, o.ColumnNames, ragged)
		}
	}
	return best, nil
}

// countRow scores a row of a file without a header. See findHeader.
func (h *headerCandidate) countRow(fields, names []string, ragged bool) {
	if !h.absent {
		h.fields, h.absent, h.score = names, true, 0
		if len(fields) == len(names)+1 && Trim(fields[len(names)]) == "" { // The lines end with a separator.
			h.fields = append(slices.Clip(names), "")
		}
	}
	if extra := len(fields) - len(h.fields); extra == 0 || ragged && extra > 0 {
		h.score, h.complete = h.score+1, true
	}
}

// countColumns returns how many of the columns a header has.
func countColumns(header, columns []string) (found int) {
	for _, c := range columns {
		if hasColumn(header, c) {
			found++
		}
	}
	return found
}

// hasAllNames reports whether fields contains every name that is not empty.
func hasAllNames(fields, names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return name != "" && !hasColumn(fields, name) })
}

// noteSkippedRows reports the rows above a header. They are usually titles, but sorting a file can also move data there.
func (t *Table) noteSkippedRows(h headerCandidate, where string) {
	if h.skipped > 0 {
		t.rowsAboveHeader = append(t.rowsAboveHeader, fmt.Sprint(h.skipped, where))
	}
}

// readHeader reads through the header, and returns it. For a file without a header, it reads nothing and returns
// a row with the line number 0.
func (h *headerCandidate) readHeader(rows rowReader) (header Row, err error) {
	if h.absent {
		return Row{Fields: slices.Clone(h.fields)}, nil
	}
	for range h.row + 1 {
		if header, err = rows.next(); err != nil {
			return Row{}, err
		}
	}
	if header.Bad != "" {
		return Row{}, errors.New("the header " + header.Bad)
	}
	return header, nil
}

// LacksHeader reports whether the header is probably a row of data, because one of its names starts with a digit.
func (t *Table) LacksHeader() bool {
	return t.firstLine > 0 && slices.ContainsFunc(t.Header, func(name string) bool { return name != "" && name[0] >= '0' && name[0] <= '9' })
}

// repeatSkipper skips the rows that repeat the header, as in files that were concatenated.
type repeatSkipper struct {
	rows   rowReader
	table  *Table
	header []string        // the names, as foldCell returns them
	known  map[string]bool // the names in header
	probe  int             // the index of the first name that is not empty

	ignoresCase bool // false for a single column, in which a value can easily resemble the name
}

// skipRepeatedHeaders returns a reader of the rows that differ from the header. A caller that expects no columns
// may use the header as data, so it gets all rows.
func (t *Table) skipRepeatedHeaders(rows rowReader, header []string, o Options) rowReader {
	s := &repeatSkipper{rows: rows, table: t, known: map[string]bool{}, ignoresCase: len(header) > 1}
	s.header = s.foldCells(header)
	for _, name := range s.header {
		s.known[name] = true
	}
	if s.probe = slices.IndexFunc(s.header, func(name string) bool { return name != "" }); s.probe < 0 || len(o.Columns) == 0 {
		return rows
	}
	return s
}

func (s *repeatSkipper) next() (Row, error) {
	for {
		r, err := s.rows.next()
		if err != nil || len(r.Fields) != len(s.header) || !s.known[s.foldCell(r.Fields[s.probe])] {
			return r, err
		}
		names := s.foldCells(r.Fields)
		if !slices.Equal(names, s.header) {
			if slices.Sort(names); slices.Equal(names, slices.Sorted(slices.Values(s.header))) {
				return Row{}, fmt.Errorf("line %d repeats the header with the columns in another order: split the file at that line", r.Line)
			}
			return r, nil
		}
		s.table.section++
		s.table.repeatedHeaders++
	}
}

func (s *repeatSkipper) foldCell(cell string) string {
	if s.ignoresCase {
		cell = strings.ToLower(cell)
	}
	return Trim(cell)
}

func (s *repeatSkipper) foldCells(fields []string) []string {
	folded := make([]string, len(fields))
	for i, f := range fields {
		folded[i] = s.foldCell(f)
	}
	return folded
}

func trimAll(fields []string) []string {
	trimmed := make([]string, len(fields))
	for i, f := range fields {
		trimmed[i] = Trim(f)
	}
	return trimmed
}
