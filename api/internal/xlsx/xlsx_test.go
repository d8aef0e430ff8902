package xlsx

import (
	"bytes"
	"strings"
	"testing"

	"github.com/xuri/excelize/v2"
)

func TestWorkbook(t *testing.T) {
	t.Parallel()
	b, err := New()
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	columns := []string{"unit_type", "unit", "experiment", "run"}
	for _, row := range [][]string{columns, {"", "=1+1", "", "2"}, {"", "007", "", "0"}} {
		if err := b.AddRow(columns, row); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.AddRow(columns, []string{"", strings.Repeat("a", 1<<15)}); err == nil {
		t.Error("AddRow() accepts a cell that is too long for a spreadsheet")
	}
	b.rows = excelize.TotalRows
	if err := b.AddRow(columns, nil); err == nil || !strings.Contains(err.Error(), "use csv") {
		t.Errorf("AddRow() beyond the row limit = %v, want an error that suggests CSV", err)
	}
	var file bytes.Buffer
	if err := b.Write(&file); err != nil {
		t.Fatal(err)
	}
	read, err := excelize.OpenReader(&file)
	if err != nil {
		t.Fatal(err)
	}
	defer read.Close()
	for cell, text := range map[string]bool{"B2": true, "B3": true, "D1": true, "D2": false} {
		if got, err := read.GetCellType("Sheet1", cell); err != nil || (got == excelize.CellTypeInlineString) != text {
			t.Errorf("%s has the type %v, %v, want text: %v", cell, got, err, text)
		}
	}
}
