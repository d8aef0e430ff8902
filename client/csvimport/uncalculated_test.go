package csvimport_test

import (
	"strings"
	"testing"

	"github.com/xuri/excelize/v2"

	"github.com/xpd-platform/xpd/client/csvimport"
)

func TestImportEvents_formulaWithoutResult(t *testing.T) {
	t.Parallel()
	const cause = "is a formula with no saved result"
	for cell, want := range map[string]string{
		"A2": "user: " + cause, "B2": "event " + cause, "C2": "total " + cause,
		"D2": "ann: purchase of 19.99 EUR, now; ", "E2": `ann: purchase of 19.99 EUR, now, color "red"; `,
	} {
		f := excelize.NewFile()
		for start, row := range map[string][]any{"A1": {"user", "event", "total", "color", "unused"}, "A2": {"ann", "purchase", 19.99, "red", 1}} {
			if err := f.SetSheetRow("Sheet1", start, &row); err != nil {
				t.Fatal(err)
			}
		}
		if err := f.SetCellDefault("Sheet1", cell, ""); err != nil {
			t.Fatal(err)
		}
		if err := f.SetCellFormula("Sheet1", cell, "1+1"); err != nil {
			t.Fatal(err)
		}
		book, err := f.WriteToBuffer()
		if err != nil {
			t.Fatal(err)
		}
		got := previewImport(t, writeInput(t, book.String()), csvimport.Events{
			UnitType: "user", UnitColumn: "user", TypeColumn: "event", ItemsTotalColumn: "total", Currency: "EUR", PropertyColumns: []string{"color"},
		})
		if !strings.HasPrefix(got, want) {
			t.Errorf("a formula in %s gives\n%s\nwant %s", cell, got, want)
		}
	}
}
