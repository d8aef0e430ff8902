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

func typedEvents() csvimport.Events {
	return csvimport.Events{UnitType: "user", UnitColumn: "user", Type: "visit", PropertyColumns: []string{"version", "zip", "word", "gift", "price"}}
}

// writeTypedFiles returns one row in each format that has types.
func writeTypedFiles(t *testing.T, user string) map[string]string {
	t.Helper()
	type row struct {
		User    string `parquet:"user"`
		Version string `parquet:"version"`
		Zip     string `parquet:"zip"`
		Word    string `parquet:"word"`
		Gift    bool   `parquet:"gift"`
		Price   int64  `parquet:"price,decimal(2:10)"`
	}
	var columns, workbook bytes.Buffer
	book := excelize.NewFile()
	err := errors.Join(
		parquet.Write(&columns, []row{{user, "2.10", "10115", "true", true, 150}}),
		book.SetSheetRow("Sheet1", "A1", &[]any{"user", "version", "zip", "word", "gift", "price"}),
		book.SetSheetRow("Sheet1", "A2", &[]any{user, "2.10", "10115", "true", true, 1.5}),
		book.Write(&workbook))
	if err != nil {
		t.Fatal(err)
	}
	members := `"version":"2.10","zip":"10115","word":"true","gift":true,"price":1.50`
	object := `{"user":"` + user + `",` + members + `}`
	return map[string]string{"Parquet": columns.String(), "workbook": workbook.String(), "JSON lines": object, "JSON": "[\n" + object + "]"}
}

func TestImportEvents_typedPropertiesKeepTheirTypes(t *testing.T) {
	t.Parallel()
	const want = `a: visit, now, gift true, price 1.5, version "2.10", word "true", zip "10115"; `
	for format, text := range writeTypedFiles(t, "a") {
		if got := previewImport(t, writeInput(t, text), typedEvents()); !strings.HasPrefix(got, want) || strings.Contains(got, "stay text") {
			t.Errorf("%s gives\n%s\nwant %s", format, got, want)
		}
	}
	const numbers = `{"user":"a","version":1e-7,"zip":12345678901234567890,"word":[1],"gift":null,"price":2.0}`
	if got, want := previewImport(t, writeInput(t, numbers), typedEvents()), `price 2.0, version 1e-7, word "[1]", zip "12345678901234567890"; `; !strings.Contains(got, want) {
		t.Errorf("numbers give\n%s\nwant %s", got, want)
	}
}

// A rejects file has no types, so it spells typed values in such a way that importing the file gives equal values.
func TestImportEvents_rejectedPropertiesKeepTheirValue(t *testing.T) {
	t.Parallel()
	const want = `gift true, price 1.5, version "2.10", word true, zip 10115; `
	for format, text := range writeTypedFiles(t, "17.0") {
		o := writeInput(t, text)
		result, err := csvimport.ImportEvents(t.Context(), newMemoryService(), o, typedEvents())
		wantResult(t, result, err, csvimport.Result{Lines: 1, Rejected: 1})
		e := typedEvents()
		o.File, o.Rejects, e.ExactIDs = o.Rejects, o.Rejects+".2", true
		if got := previewImport(t, o, e); !strings.Contains(got, want) {
			t.Errorf("the rejects of %s give\n%s\nwant %s", format, got, want)
		}
	}
}

func TestImportEvents_untypedPropertiesPrintAsInTheFile(t *testing.T) {
	t.Parallel()
	e := csvimport.Events{UnitType: "user", UnitColumn: "user", Type: "visit", PropertyColumns: []string{"p"}}
	for cell, want := range map[string]string{
		"10115": `10115`, "-3.5": `-3.5`, "0": `0`, "true": `true`, "false": `false`, "9007199254740993": `9007199254740993`,
		"2.10": `"2.10"`, "1.0": `"1.0"`, "01067": `"01067"`, "-0": `"-0"`, "+49": `"+49"`, ".5": `".5"`, "1e3": `"1e3"`, "TRUE": `true`,
		"0.12345678901234567891": `"0.12345678901234567891"`, "100000000000000000000": `"100000000000000000000"`, "NaN": `"NaN"`,
	} {
		if got := previewImport(t, writeInput(t, "user,p\na,"+cell+"\n"), e); !strings.HasPrefix(got, "a: visit, now, p "+want+"; ") {
			t.Errorf("the cell %s gives\n%s\nwant %s", cell, got, want)
		}
	}
	const note = `values of the property p such as "2.10" stay text, so a filter for 2.1 does not match them`
	if got := previewImport(t, writeInput(t, "user,p\na,007\nb,2.1\nc,2.10\n"), e); !strings.Contains(got, note) {
		t.Errorf("preview:\n%s\nwant the note: %s", got, note)
	}
}

func TestImportEvents_propertiesFollowTheDecimalMark(t *testing.T) {
	t.Parallel()
	e := csvimport.Events{UnitType: "user", UnitColumn: "user", Type: "visit", PropertyColumns: []string{"p"}}
	const note = `values of the property p such as "2,5" stay text: to read that value as 2.5, pass --decimal-mark comma`
	if got := previewImport(t, writeInput(t, "user;p\na;2,5\n"), e); !strings.Contains(got, note) {
		t.Errorf("preview:\n%s\nwant the note: %s", got, note)
	}
	e.DecimalMark = "comma"
	for cell, want := range map[string]string{
		"2,5": `2.5`, "-0,25": `-0.25`, "1.200": `1200`, "1.200.000,5": `1200000.5`, "800": `800`, "19,90": `"19.90"`,
		"2.10": `"2.10"`, "01,5": `"01,5"`, "1,2,3": `"1,2,3"`, "192.168.100.200": `"192.168.100.200"`,
	} {
		if got := previewImport(t, writeInput(t, "user;p\na;"+cell+"\n"), e); !strings.HasPrefix(got, "a: visit, now, p "+want+"; ") {
			t.Errorf("the cell %s gives\n%s\nwant %s", cell, got, want)
		}
	}

	o := writeInput(t, `{"user":"17.0","p":1.125}`)
	result, err := csvimport.ImportEvents(t.Context(), newMemoryService(), o, e)
	wantResult(t, result, err, csvimport.Result{Lines: 1, Rejected: 1})
	o.File, o.Rejects, e.ExactIDs = o.Rejects, o.Rejects+".2", true
	if got := previewImport(t, o, e); !strings.Contains(got, "p 1.125; ") {
		t.Errorf("the rejected number 1.125 gives\n%s", got)
	}
}
