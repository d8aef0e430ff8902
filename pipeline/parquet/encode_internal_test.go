package parquet

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/simulation/readback"
)

// Spark and Trino use the page index to skip pages. DuckDB and Arrow ignore the index, so reading the file with them would not reveal a wrong index.
func TestEncode_indexOfPages(t *testing.T) {
	t.Parallel()
	events := readback.Events(0, 9000)
	for _, r := range events[:8000] {
		clear(r.Values[pipeline.Common+2:])
	}
	awkward := readback.Awkward()
	for _, records := range [][]pipeline.Record{events, awkward[len(awkward)-4:], awkward[len(awkward)-1:]} {
		content, err := encode(records[0].Table, records)
		if err != nil {
			t.Fatal(err)
		}
		file, err := parquet.OpenFile(bytes.NewReader(content), int64(len(content)))
		if err != nil {
			t.Fatal(err)
		}
		for i, chunk := range file.RowGroups()[0].ColumnChunks() {
			checkIndex(t, records[0].Table.Columns[i].Name, chunk)
		}
	}
}

func checkIndex(t *testing.T, column string, chunk parquet.ColumnChunk) {
	t.Helper()
	index, errIndex := chunk.ColumnIndex()
	offsets, errOffsets := chunk.OffsetIndex()
	if err := errors.Join(errIndex, errOffsets); err != nil {
		t.Fatalf("%s: %v", column, err)
	}
	pages, row := chunk.Pages(), int64(0)
	defer pages.Close()
	for p := range index.NumPages() {
		page, err := pages.ReadPage()
		if err != nil {
			t.Fatal(err)
		}
		values := make([]parquet.Value, page.NumValues())
		if n, err := page.Values().ReadValues(values); n != len(values) || err != nil && !errors.Is(err, io.EOF) {
			t.Fatalf("%s: read %d of %d values: %v", column, n, len(values), err)
		}
		var nulls int64
		for _, v := range values {
			if v.IsNull() {
				nulls++
			} else if chunk.Type().Compare(v, index.MinValue(p)) < 0 || chunk.Type().Compare(v, index.MaxValue(p)) > 0 {
				t.Fatalf("%s: %q is not within %q and %q", column, v, index.MinValue(p), index.MaxValue(p))
			}
		}
		if nulls != index.NullCount(p) || index.NullPage(p) != (nulls == page.NumValues()) || offsets.FirstRowIndex(p) != row {
			t.Errorf("%s: page %d begins at row %d and has %d nulls; its index says %d, %d, and only nulls: %t",
				column, p, row, nulls, offsets.FirstRowIndex(p), index.NullCount(p), index.NullPage(p))
		}
		row += page.NumRows()
	}
	if row != chunk.NumValues() {
		t.Errorf("%s: the index has %d rows of %d", column, row, chunk.NumValues())
	}
}
