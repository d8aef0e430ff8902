package sheet_test

import (
	"testing"

	"github.com/xpd-platform/xpd/internal/sheet"
)

func TestEscapeFormulas(t *testing.T) {
	t.Parallel()
	for cell, want := range map[string]string{
		"": "", "-1.5": "-1.5", "ann@shop.example": "ann@shop.example", "2026-05-04": "2026-05-04", "'tis": "'tis", `{"a":-1,"b":2}`: `{"a":-1,"b":2}`,
		"=1+1": "'=1+1", "＝1+1": "'＝1+1", " @a": " '@a", "'=1": "''=1",
		"a;=1;+b": "a;'=1;'+b", "a\t-b": "a\t'-b", "a\n=1": "a\n'=1", `a,"=1`: `a,"'=1`,
	} {
		if got := sheet.EscapeFormulas([]string{cell})[0]; got != want {
			t.Errorf("%q is %q, want %q", cell, got, want)
		}
	}
}

func TestUnescapeFormulas_undoesEveryShortCell(t *testing.T) {
	t.Parallel()
	var try func(cell string, more int)
	try = func(cell string, more int) {
		if got := sheet.UnescapeFormulas(sheet.EscapeFormulas([]string{cell}))[0]; got != cell {
			t.Fatalf("%q comes back as %q", cell, got)
		}
		for _, r := range `1-＝;'" ` {
			if more > 0 {
				try(cell+string(r), more-1)
			}
		}
	}
	try("", 5)
}
