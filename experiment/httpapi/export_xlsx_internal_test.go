package httpapi

import (
	"bytes"
	"strings"
	"testing"

	"github.com/xuri/excelize/v2"
)

func TestWorkbook(t *testing.T) {
	t.Parallel()
	b, err := newWorkbook()
	if err != nil {
		t.Fatal(err)
	}
	defer b.file.Close()
	if err := addPage(b, []exportedAssignment{{Unit: "=1+1", Run: 2}, {Unit: "007"}}); err != nil {
		t.Fatal(err)
	}
	if err := addPage(b, []exportedAssignment{{Unit: strings.Repeat("a", 1<<15)}}); err == nil {
		t.Error("a long cell is cut off")
	}
	b.rows = excelize.TotalRows
	if err := addPage(b, []exportedAssignment{{}}); err == nil || !strings.Contains(err.Error(), "use csv") {
		t.Errorf("a row too many: %v, want a way out", err)
	}
	var file bytes.Buffer
	if err := b.write(&file); err != nil {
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
