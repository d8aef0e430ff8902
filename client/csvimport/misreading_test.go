package csvimport_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/xuri/excelize/v2"

	"github.com/xpd-platform/xpd/client/csvimport"
)

func encodeParquetProperties[P any](t *testing.T, properties P) string {
	t.Helper()
	type row struct {
		User       string `parquet:"user"`
		Properties P      `parquet:"properties"`
	}
	var file bytes.Buffer
	if err := parquet.Write(&file, []row{{"a", properties}}); err != nil {
		t.Fatal(err)
	}
	return file.String()
}

func TestImportEvents_storesOrReportsEveryProperty(t *testing.T) {
	t.Parallel()
	const header = "user,properties,properties.x\n"
	sample := strings.Repeat(`{"user":"a"}`+"\n", 1000)
	for _, c := range []struct{ name, file, want, loss string }{
		{"beside the object", header + `a,"{""k"":1}",7`, "now, k 1, x 7;", ""},
		{"an empty object cell", header + `a,,7`, "now, x 7;", ""},
		{"a null member", header + `a,"{""x"":null}",7`, "now, x 7;", ""},
		{"the same value", header + `a,"{""x"":""1.50""}",1.50`, `now, x "1.50";`, ""},
		{"another value", header + `a,"{""x"":1}",7`, "now, x 1;", "properties.x has two different values"},
		{"flattened JSON", `{"user":"a","properties.x":7}`, "now, x 7;", ""},
		{"two spellings", `{"user":"a","properties":{"a_b":1}}` + "\n" + `{"user":"b","properties":{"aB":2}}`, "now, aB 2;", ""},
		{"a nested object", `{"user":"a","properties":{"x":{"y":1},"z":[1, 2],"n":1e3}}`, "now, n 1000", "dropped (2)"},
		{"a Parquet map", encodeParquetProperties(t, map[string]string{"x": "7"}), `now, x "7";`, ""},
		{"a Parquet structure", encodeParquetProperties(t, struct{ X float32 }{0.1}), "now, X 0.1;", ""},
		{"a late member", sample + `{"user":"b","properties":{"x":7},"propertyId":1}`, "now, x 7;", ""},
		{"a late column", sample + `{"user":"b","property_x":7,"properties.y":8}`, "b: view, now;", "ignored 2 values in columns that the first rows lack, first in property_x"},
	} {
		got := previewImport(t, writeInput(t, c.file), csvimport.Events{UnitType: "user", UnitColumn: "user", Type: "view"})
		reportsLoss := strings.Contains(got, "dropped") || strings.Contains(got, "ignored")
		if !strings.Contains(got, c.want) || !strings.Contains(got, c.loss) || reportsLoss != (c.loss != "") {
			t.Errorf("%s:\n%s\nwant %q and %q", c.name, got[max(0, len(got)-400):], c.want, c.loss)
		}
	}
}

// encodeStyledAmount returns a workbook with the total 20 in a number format.
func encodeStyledAmount(t *testing.T, style excelize.Style) string {
	t.Helper()
	f := excelize.NewFile()
	var file bytes.Buffer
	id, err := f.NewStyle(&style)
	if err := errors.Join(err, f.SetSheetRow("Sheet1", "A1", &[]any{"user", "total"}), f.SetSheetRow("Sheet1", "A2", &[]any{"a", 20}),
		f.SetCellStyle("Sheet1", "B2", "B2", id), f.Write(&file), f.Close()); err != nil {
		t.Fatal(err)
	}
	return file.String()
}

func TestImportEvents_asksForTheUnitOfWholeAmounts(t *testing.T) {
	t.Parallel()
	const asks, notes = "specify --whole-amounts minor or major", "the first purchase is 0.20 EUR, because whole amounts are minor units"
	euros := encodeStyledAmount(t, excelize.Style{CustomNumFmt: new(`0 "€"`)})
	for _, c := range []struct{ name, file, currency, unit, want string }{
		{"a plain number", "user,total\na,20", "EUR", "", notes},
		{"a symbol", "user,total\na,20 €", "EUR", "", asks},
		{"a code", "user,total\na,EUR 20", "", "", asks},
		{"no minor unit", "user,total\na,¥20", "JPY", "", "purchase of 20 JPY"},
		{"a later currency with a minor unit", "user,total,code\na,20,JPY\nb,20,EUR", "", "", "a later purchase is 0.20 EUR, because whole amounts"},
		{"a currency format", euros, "EUR", "", asks},
		{"a currency code as format", encodeStyledAmount(t, excelize.Style{CustomNumFmt: new(`[$CHF-807] 0`)}), "CHF", "", asks},
		{"decimal places", encodeStyledAmount(t, excelize.Style{NumFmt: 4}), "EUR", "", asks},
		{"an integer format", encodeStyledAmount(t, excelize.Style{CustomNumFmt: new(`[$-407]#,##0\ _€`)}), "EUR", "", notes},
		{"major", euros, "EUR", "major", "purchase of 20.00 EUR"},
		{"minor", euros, "EUR", "minor", "purchase of 0.20 EUR"},
	} {
		e := csvimport.Events{UnitType: "user", UnitColumn: "user", ItemsTotalColumn: "total", Currency: c.currency, Reading: csvimport.Reading{WholeAmounts: c.unit}}
		if strings.Contains(c.file, ",code\n") {
			e.CurrencyColumn = "code"
		}
		if got := previewImport(t, writeInput(t, c.file), e); !strings.Contains(got, c.want) {
			t.Errorf("%s:\n%s\nwant %s", c.name, got, c.want)
		}
	}
}

func TestImportEvents_notesZerosThatBecomeEvents(t *testing.T) {
	t.Parallel()
	for file, isNoted := range map[string]bool{"user,orders\na,0\nb,2": true, "user,orders\na,1\nb,2": false, "user,orders\na,0\nb,1": false} {
		e := csvimport.Events{UnitType: "user", UnitColumn: "user", Columns: []csvimport.EventColumn{{Type: "order", Column: "orders"}}}
		if got := previewImport(t, writeInput(t, file), e); strings.Contains(got, "0 yields an event too") != isNoted {
			t.Errorf("%q:\n%s", file, got)
		}
	}
}
