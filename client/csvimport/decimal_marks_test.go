package csvimport_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client/csvimport"
)

func TestImportEvents_asksAboutAmountsWithThreeDigitsAfterTheMark(t *testing.T) {
	t.Parallel()
	const question = "--decimal-mark point or comma"
	for _, c := range []struct{ currency, totals, want string }{
		{"EUR", "19.990 25.500", question},
		{"EUR", "19,999 25,500 0", question},
		{"JPY", "980.000 500.000", question},
		{"EUR", "4.125 20", question},
		{"EUR", "4.125€ 20€", "4,125.00 EUR"},
		{"EUR", "4.125 19,90", "4,125.00 EUR"},
		{"JPY", "4.125 20", "4,125 JPY"},
		{"EUR", "19.990 1250.000", "19.99 EUR"},
		{"EUR", "1,000 950", "1,000.00 EUR"},
		{"EUR", "1,234", "1,234.00 EUR"},
		{"JPY", "3,000 1,200", "3,000 JPY"},
	} {
		e := csvimport.Events{UnitType: "user", UnitColumn: "user", ItemsTotalColumn: "total", Currency: c.currency, Reading: csvimport.Reading{WholeAmounts: "major"}}
		file := writeInput(t, "user;total\na;"+strings.ReplaceAll(c.totals, " ", "\nb;")+"\n")
		if got := previewImport(t, file, e); !strings.Contains(got, c.want) {
			t.Errorf("%s %s gives\n%s\nwant %s", c.totals, c.currency, got, c.want)
		}
	}
}

func TestImportEvents_readsAValueColumnWithOneDecimalMark(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"1,5 1.200":     "z: visit 1200,",
		"3 7 1,5 1.200": "z: visit 1200,",
		"3 2.5 1.200":   "z: visit 1.2,",
		"3 1.200":       "--decimal-mark point or comma",
		"1,5 2.5 1.200": "1.200 is ambiguous",
	} {
		cells := strings.Fields(values)
		last := len(cells) - 1
		file := writeInput(t, "user;visit\na;"+strings.Join(cells[:last], "\na;")+"\nz;"+cells[last]+"\n")
		if got := previewImport(t, file, visitEvents()); !strings.Contains(got, want) {
			t.Errorf("%s gives\n%s\nwant %s", values, got, want)
		}
	}
}

func TestImportEvents_keepsTheValueOfARejectedRow(t *testing.T) {
	t.Parallel()
	o, e := writeInput(t, "user;visit\na;1.234,5\n17.0;1.200\n"), visitEvents()
	result, err := csvimport.ImportEvents(t.Context(), newMemoryService(), o, e)
	if err != nil || result.Rejected != 1 {
		t.Fatalf("the import returned %+v, %v", result, err)
	}
	o.File, o.Rejects, e.ExactIDs = o.Rejects, o.Rejects+".2", true
	if got := previewImport(t, o, e); !strings.Contains(got, "visit 1200,") {
		t.Errorf("the rejected value 1200 gives\n%s", got)
	}
}

func TestImportEvents_takesTheDecimalMarkOfAValueFromTheFile(t *testing.T) {
	t.Parallel()
	e := visitEvents()
	e.ItemsTotalColumn, e.Currency, e.WholeAmounts = "total", "EUR", "major"
	for file, want := range map[string]string{
		"user;visit;total\na;1.200;":               "--decimal-mark point or comma",
		"user;visit;total\na;;1.200":               "--decimal-mark point or comma",
		"user;visit;total\na;1.200;19,90":          "visit 1200,",
		"user\tvisit\ttotal\na\t1.200\t19,90":      "visit 1200,",
		"user;visit;total\na;1.200;19.90":          "visit 1.2,",
		"user,visit,total\na,1.200,":               "visit 1.2,",
		"user;visit;total\na;0;19,90\nb;1.000;":    "a: visit 0,",
		"user;visit;total\na;1.200;\nb;1.234.567;": "visit 1200,",
	} {
		if got := previewImport(t, writeInput(t, file), e); !strings.Contains(got, want) {
			t.Errorf("%q gives\n%s\nwant %s", file, got, want)
		}
	}
	late := csvimport.Options{File: "-", Stdin: strings.NewReader("user;visit\n" + strings.Repeat("a;3\n", 2000) + "z;1.200\n"), Rejects: "unused"}
	if got := previewImport(t, late, visitEvents()); !strings.Contains(got, "1.200 is ambiguous") {
		t.Errorf("a late value on standard input gives\n%s", got[len(got)-300:])
	}
}
