package tabular

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/tabular/internal/limit"
)

// AllSheets is the value of Options.Sheet that selects every visible sheet that has the expected columns. Excel does
// not allow an asterisk in the name of a sheet.
const AllSheets = "*"

// maxListedSheets bounds the sheets whose first line number a remark gives.
const maxListedSheets = 60

// foundSheet is a sheet with the position of its header.
type foundSheet struct {
	sheetEntry

	header headerCandidate
}

// chooseSheets returns the sheets to read, and reports the sheets that a user may miss in the table's remarks. It chooses the
// first sheet that has all expected columns, or else the sheet with the most of them. Visible sheets come before hidden sheets.
func (b *workbook) chooseSheets(o Options) ([]foundSheet, error) {
	candidates, err := b.listCandidates(o.Sheet)
	if err != nil {
		return nil, err
	}
	best := foundSheet{header: headerCandidate{score: -1}}
	for _, entry := range candidates {
		sheet, err := b.findSheetHeader(entry, o)
		if err != nil {
			return nil, err
		}
		if sheet.header.score > best.header.score {
			best = sheet
		}
		if best.header.complete {
			break
		}
	}
	if best.header.score < 0 {
		return nil, errors.New("the workbook has no sheet that contains rows")
	}
	if !best.header.complete || len(o.Columns) == 0 && o.Sheet != AllSheets {
		return []foundSheet{best}, nil
	}
	others := slices.DeleteFunc(candidates, func(e sheetEntry) bool { return e == best.sheetEntry })
	return b.addOtherSheets(best, others, o)
}

// addOtherSheets returns first, followed by the others that have the expected columns if all sheets are requested.
func (b *workbook) addOtherSheets(first foundSheet, others []sheetEntry, o Options) ([]foundSheet, error) {
	t, chosen := b.table, []foundSheet{first}
	var unread, hidden []string
	for _, entry := range others {
		switch sheet, err := b.findSheetHeader(entry, o); {
		case entry.hidden:
			if err == nil && sheet.header.complete {
				hidden = append(hidden, strconv.Quote(entry.name))
			}
		case o.Sheet != AllSheets:
			if err == nil && sheet.header.complete { // A damaged sheet that is not read must not fail the file.
				unread = append(unread, strconv.Quote(entry.name))
			}
		case err != nil:
			return nil, err
		case sheet.header.complete:
			chosen = append(chosen, sheet)
		case sheet.header.score >= 0:
			unread = append(unread, strconv.Quote(entry.name))
		}
	}
	if list := words.ShortList(unread); list != "" && o.Sheet == AllSheets {
		t.remarks = append(t.remarks, "sheets that lack the columns were not read: "+list)
	} else if list != "" {
		t.remarks = append(t.remarks, "other sheets have the columns too, but were not read ("+list+"): to read all of them, set --sheet to '*'")
	}
	if hidden != nil {
		t.remarks = append(t.remarks, "hidden sheets have the columns, but were not read: "+words.ShortList(hidden))
	}
	return chosen, nil
}

// listCandidates returns the named sheet. If name is empty or AllSheets, it returns all sheets, with the visible sheets first.
func (b *workbook) listCandidates(name string) ([]sheetEntry, error) {
	if name == "" || name == AllSheets {
		visible := slices.DeleteFunc(slices.Clone(b.sheets), func(s sheetEntry) bool { return s.hidden })
		hidden := slices.DeleteFunc(slices.Clone(b.sheets), func(s sheetEntry) bool { return !s.hidden })
		return append(visible, hidden...), nil
	}
	var names []string
	for _, s := range b.sheets {
		if strings.EqualFold(s.name, name) {
			return []sheetEntry{s}, nil
		}
		names = append(names, s.name)
	}
	return nil, fmt.Errorf("read the workbook: sheet %s does not exist; its sheets are %.1000s", name, strings.Join(names, ", "))
}

// findSheetHeader searches the first rows of a sheet for the header.
func (b *workbook) findSheetHeader(entry sheetEntry, o Options) (foundSheet, error) {
	sheet, err := b.openSheet(entry)
	if err != nil {
		return foundSheet{}, err
	}
	h, err := o.findHeader(sheet.next, true)
	if !h.absent {
		h.fields = nil // The headers of many sheets could exhaust the memory, so they are read again when needed.
	}
	return foundSheet{entry, h}, errors.Join(err, sheet.close())
}

// sheetSequence reads sheets one after another, as one table with continuous line numbers.
type sheetSequence struct {
	book    *workbook
	options Options
	pending []foundSheet // the sheets after the current sheet

	sheet   *sheetReader // the current sheet
	rows    rowReader    // the rows of sheet
	offset  int64        // the number of lines in the earlier sheets
	targets []int        // the index in Table.Header of each column of sheet; nil if the headers are the same
	omitted []bool       // Row.Omitted for all rows of sheet
}

// beginSheets makes the sheets the source of the table's rows. The table has the columns of all these sheets.
func (t *Table) beginSheets(b *workbook, sheets []foundSheet, o Options) error {
	s := &sheetSequence{book: b, options: o, pending: sheets}
	t.rows, t.closers = s, append(t.closers, s.closeSheet)
	names := make([]string, len(sheets))
	for i, sheet := range sheets {
		header, err := s.openSheet(sheet)
		if err != nil {
			return err
		}
		t.noteSkippedRows(sheet.header, " in "+strconv.Quote(sheet.name))
		if names[i] = strconv.Quote(sheet.name); i == 0 {
			t.Header, t.firstLine = header.Fields, header.Line
		} else if t.Header, _ = mergeHeaders(t.Header, header.Fields, o.namedColumns()); len(t.Header) > limit.Columns {
			return limit.ColumnsError()
		} else if (Row{Fields: t.Header}).Size() > limit.Value {
			return limit.ValueError()
		}
	}
	for _, name := range o.FillMerged {
		if _, err := t.Column(name); err != nil && !hasColumn(o.Later, name) {
			return fmt.Errorf("--fill-merged: %w", err)
		}
	}
	remark := "the rows are read from the sheet " + names[0]
	if len(sheets) > 1 {
		remark = "the rows are read from the sheets " + words.ShortList(names)
	} else if sheets[0].hidden {
		remark += ", which is hidden"
	}
	t.remarks = slices.Insert(t.remarks, 0, remark)
	return s.advance()
}

func (s *sheetSequence) closeSheet() error {
	sheet := s.sheet
	if s.sheet = nil; sheet == nil {
		return nil
	}
	return sheet.close()
}

// openSheet replaces the current sheet, and reads through the header of the new sheet.
func (s *sheetSequence) openSheet(found foundSheet) (header Row, err error) {
	if err := s.closeSheet(); err != nil {
		return Row{}, err
	}
	if s.sheet, err = s.book.openSheet(found.sheetEntry); err != nil {
		return Row{}, err
	}
	header, err = found.header.readHeader(s.sheet)
	s.sheet.width, s.sheet.exact = len(header.Fields), IsExport(header.Fields)
	return header, err
}

// advance begins the next pending sheet.
func (s *sheetSequence) advance() error {
	header, err := s.openSheet(s.pending[0])
	if err != nil {
		return err
	}
	if s.sheet.merged, err = s.book.findMergedCells(s.pending[0].sheetEntry, header, s.options); err != nil {
		return err
	}
	t := s.book.table
	s.pending, s.rows, s.targets, s.omitted = s.pending[1:], t.skipRepeatedHeaders(s.sheet, header.Fields, s.options), nil, nil
	if slices.Equal(header.Fields, t.Header) {
		return nil
	}
	_, s.targets = mergeHeaders(t.Header, header.Fields, s.options.namedColumns())
	s.omitted = make([]bool, len(t.Header))
	for _, name := range s.options.Later {
		if i, err := t.Column(name); err == nil {
			s.omitted[i] = !slices.Contains(s.targets, i)
		}
	}
	return nil
}

func (s *sheetSequence) next() (Row, error) {
	for {
		r, err := s.rows.next()
		if err == nil {
			r.Line, r.Last = r.Line+s.offset, r.Last+s.offset
			return s.arrangeFields(r), nil
		}
		if !errors.Is(err, io.EOF) || len(s.pending) == 0 {
			return Row{}, err
		}
		t := s.book.table
		s.offset += s.sheet.line
		if t.section++; len(t.sheetStarts) < maxListedSheets {
			t.sheetStarts = append(t.sheetStarts, fmt.Sprintf("row 1 of %q is line %d", s.pending[0].name, s.offset+1))
		}
		if err := s.advance(); err != nil {
			return Row{}, err
		}
	}
}

// arrangeFields puts the fields of a row of the current sheet into the order of Table.Header.
func (s *sheetSequence) arrangeFields(r Row) Row {
	if s.targets == nil || len(r.Fields) == 0 {
		return r
	}
	width := max(len(s.book.table.Header), slices.Max(s.targets)+1)
	fields, types := make([]string, width), make(CellTypes, width)
	for i, target := range s.targets {
		fields[target], types[target] = r.Fields[i], r.Types.At(i)
	}
	for i, column := range r.ShownAsMoney {
		r.ShownAsMoney[i] = s.targets[column]
	}
	currencies := r.Currencies
	r.Currencies = nil
	for column, code := range currencies {
		setCurrency(&r, s.targets[column], code)
	}
	for i, column := range r.Filled {
		r.Filled[i] = s.targets[column]
	}
	r.Fields, r.Types, r.Omitted = fields, types, slices.Clone(s.omitted)
	return r
}

// mergeHeaders appends to header the columns that only other has. targets is the index in merged of each column of other.
// The caller's columns, which named lists, match as in Table.Column, and all others match by normalizeSpelling.
func mergeHeaders(header, other, named []string) (merged []string, targets []int) {
	targets = slices.Repeat([]int{-1}, len(other))
	taken := make([]bool, len(header))
	for _, name := range named {
		from, errFrom := findColumn(other, name)
		to, errTo := findColumn(header, name)
		if errFrom == nil && errTo == nil && targets[from] < 0 && !taken[to] {
			targets[from], taken[to] = to, true
		}
	}
	free := map[string][]int{}
	for i, name := range header {
		if key := normalizeSpelling(Trim(name)); !taken[i] {
			free[key] = append(free[key], i)
		}
	}
	merged = slices.Clip(header)
	for i, name := range other {
		switch key := normalizeSpelling(Trim(name)); {
		case targets[i] >= 0:
		case len(free[key]) > 0:
			targets[i], free[key] = free[key][0], free[key][1:]
		default:
			targets[i], merged = len(merged), append(merged, name)
		}
	}
	return merged, targets
}
