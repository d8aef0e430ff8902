package tabular

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/tabular/internal/limit"
)

// A workbook stores the value of merged cells only in their first row, and lists the merged ranges after a sheet's last row.
// The caller chooses the columns to fill, because a merged amount would otherwise count once for each row.

// maxMergedRanges bounds the ranges of one sheet that are held in memory.
const maxMergedRanges = 2_000_000

// rowRange holds the numbers of the first and the last row of merged cells.
type rowRange struct{ first, last int32 }

// parseMergedRange parses a reference such as B2:C5, and returns its first column. ok is false unless the range has several rows.
func parseMergedRange(reference string) (column int, rows rowRange, ok bool) {
	from, to, _ := strings.Cut(reference, ":")
	isColumnPart := func(r rune) bool { return r > '9' }
	first, errFirst := strconv.ParseInt(strings.TrimLeftFunc(from, isColumnPart), 10, 32)
	last, errLast := strconv.ParseInt(strings.TrimLeftFunc(to, isColumnPart), 10, 32)
	column = columnIndex(from, -1)
	return column, rowRange{int32(first), int32(last)}, errFirst == nil && errLast == nil && column >= 0 && first < last
}

// mergedCells fills or reports the merged cells below the header of one sheet. The zero value does nothing.
type mergedCells struct {
	header   Row
	filled   map[int]*filledColumn // by column index
	unfilled map[int]bool          // the other columns that the caller reads
}

// filledColumn is a column of Options.FillMerged.
type filledColumn struct {
	ranges []rowRange // the ranges that have not ended yet, in order

	// The first cell of ranges[0], once its row has been read.
	currency string
	text     string
	cellType CellType
}

// findMergedCells prepares the reading of a sheet. If the sheet has columns to fill, it reads the whole sheet to find their ranges.
func (b *workbook) findMergedCells(entry sheetEntry, header Row, o Options) (mergedCells, error) {
	m := mergedCells{header: header, filled: map[int]*filledColumn{}, unfilled: map[int]bool{}}
	named := o.namedColumns()
	for i, name := range header.Fields {
		if hasColumn(o.FillMerged, name) {
			m.filled[i] = &filledColumn{}
		} else if hasColumn(named, name) || o.Needed != nil && o.Needed(name) {
			m.unfilled[i] = true
		}
	}
	if len(m.filled) == 0 {
		return m, nil
	}
	sheet, err := b.openSheet(entry)
	if err != nil {
		return m, err
	}
	err = m.readRanges(sheet.xmlDecoder)
	for _, c := range m.filled {
		slices.SortFunc(c.ranges, func(x, y rowRange) int { return cmp.Compare(x.first, y.first) })
	}
	return m, errors.Join(err, sheet.close())
}

// readRanges collects the ranges of the filled columns.
func (m mergedCells) readRanges(d *xmlDecoder) error {
	for count := 0; count <= maxMergedRanges; {
		e, err := d.nextElement("mergeCell")
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read the merged cells of the workbook: %w", err)
		}
		column, rows, ok := parseMergedRange(attributeOf(e, "ref"))
		if c := m.filled[column]; ok && c != nil && int64(rows.first) > m.header.Line {
			c.ranges, count = append(c.ranges, rows), count+1
		}
	}
	return &limit.Error{Name: "the merged cells of a sheet", Value: strconv.Itoa(maxMergedRanges), Advice: "fill fewer columns, or split the sheet"}
}

// fillRow copies the values of merged cells into the empty cells of a row. The row must have the width of the header.
func (m mergedCells) fillRow(row *Row) {
	for i, c := range m.filled {
		for len(c.ranges) > 0 && int64(c.ranges[0].last) < row.Line {
			c.ranges, c.text = c.ranges[1:], ""
		}
		if len(c.ranges) > 0 && int64(c.ranges[0].first) == row.Line {
			c.text, c.cellType, c.currency = row.Fields[i], row.Types.At(i), row.Currencies[i]
		} else if c.text != "" && row.Fields[i] == "" {
			row.Types = append(row.Types, make(CellTypes, len(row.Fields)-len(row.Types))...)
			row.Fields[i], row.Types[i], row.Filled = c.text, c.cellType, append(row.Filled, i)
			setCurrency(row, i, c.currency)
		}
	}
}

// reportRange adds the column of a merged range to t's remarks, if the caller reads that column without filling it.
func (m mergedCells) reportRange(t *Table, reference string) {
	const maxColumns = 20
	column, rows, ok := parseMergedRange(reference)
	if !ok || !m.unfilled[column] || int64(rows.first) <= m.header.Line || len(t.mergedColumns) == maxColumns {
		return
	}
	if name := fmt.Sprintf("%.100q", Trim(m.header.Fields[column])); !slices.Contains(t.mergedColumns, name) {
		t.mergedColumns = append(t.mergedColumns, name)
	}
}
