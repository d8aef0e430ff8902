package tabular_test

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/xuri/excelize/v2"

	"github.com/xpd-platform/xpd/tabular"
)

// readRemarks reads a file to its end and returns the reader's warnings.
func readRemarks(t *testing.T, file string, o tabular.Options) string {
	t.Helper()
	table, err := tabular.Open(strings.NewReader(file), o)
	if err != nil {
		t.Fatal(err)
	}
	defer table.Close()
	for err == nil {
		_, err = table.Next()
	}
	if !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	return strings.Join(table.Remarks(), "; ")
}

func TestOpen_prefersVisibleSheets(t *testing.T) {
	t.Parallel()
	for _, veryHidden := range []bool{false, true} {
		f := excelize.NewFile()
		visible, err := f.NewSheet("Orders")
		f.SetActiveSheet(visible)
		err = errors.Join(err, f.SetSheetCol("Sheet1", "A1", &[]any{"id", "old"}), f.SetSheetCol("Sheet1", "B1", &[]any{"extra", "x"}),
			f.SetSheetCol("Orders", "A1", &[]any{"id", "new"}), f.SetSheetVisible("Sheet1", false, veryHidden))
		file, writeErr := f.WriteToBuffer()
		if err := errors.Join(err, writeErr, f.Close()); err != nil {
			t.Fatal(err)
		}
		for sheet, want := range map[string]string{"": "id\n2 new", "Sheet1": "id|extra\n2 old|x"} {
			if got := readAsText(file.Bytes(), tabular.Options{Columns: []string{"id"}, Sheet: sheet}); got != want {
				t.Errorf("sheet %q: got %q, want %q", sheet, got, want)
			}
		}
		if got := readRemarks(t, file.String(), tabular.Options{Columns: []string{"id", "extra"}}); !strings.Contains(got, `"Sheet1", which is hidden`) {
			t.Errorf("the remarks do not mention the hidden sheet: %s", got)
		}
	}
}

func TestOpen_formulasWithoutResults(t *testing.T) {
	t.Parallel()
	for cell, want := range map[string]string{
		`<c><f>2*3</f><v></v></c>`:        "#UNCALCULATED!",
		`<c><f t="shared" si="0"/></c>`:   "#UNCALCULATED!",
		`<c t="str"><f>A1</f></c>`:        "#UNCALCULATED!",
		`<c t="str"><f>""</f><v></v></c>`: "",
		`<c><f>2*3</f><v>6</v></c>`:       "6",
		`<c><v></v></c>`:                  "",
	} {
		file := buildWorkbook(t, `<row><c><v>1</v></c><c><v>2</v></c></row><row><c><v>7</v></c>`+cell+`</row>`, "")
		if got := readAsText(file, tabular.Options{}); got != "1|2\n2 7|"+want {
			t.Errorf("%s: got %q, want %q", cell, got, want)
		}
		if got := readRemarks(t, string(file), tabular.Options{}); strings.Contains(got, "no saved result") != strings.HasPrefix(want, "#") {
			t.Errorf("%s: the remarks are %q", cell, got)
		}
	}
}

func TestOpen_mergesSpellingsOfAColumn(t *testing.T) {
	t.Parallel()
	price := tabular.Options{Columns: []string{"unit_price"}}
	sample := strings.Repeat(`{"unit_price":1}`+"\n", 1000)
	for _, tt := range []struct {
		name, file, want string
		options          tabular.Options
	}{
		{"three spellings", `[{"unitPrice":5},{"unit_price":6},{"UnitPrice":7}]`, "unit_price\n1 5\n2 6\n3 7", price},
		{"no exact spelling", `[{"unitPrice":5},{"Unit Price":6}]`, "unitPrice\n1 5\n2 6", price},
		{"after the sample", sample + `{"unitPrice":5}`, "\n1001 5", price},
		{"both after the sample", sample + `{"unit_price":6,"unitPrice":5}`, "\n1001 6", price},
		{"both in one row", `[{"unitPrice":5,"unit_price":6},{"unitPrice":7}]`, "1 5|6\n2 7|", price},
		{"both requested", `[{"a":5},{"A":6}]`, "1 5|\n2 |6", tabular.Options{Columns: []string{"a", "A"}}},
		{"other symbols", `[{"price_$":5},{"price_€":6}]`, "1 5|\n2 |6", tabular.Options{Columns: []string{"price_$"}}},
		{"optional", `[{"a":{"bC":5}},{"a":{"b_c":6}}]`, "a.bC\n1 5\n2 6", tabular.Options{Later: []string{"a_b_c"}}},
		{"XML", `<r><o><Id>5</Id></o><o><ID>6</ID></o></r>`, "Id\n1 5\n2 6", tabular.Options{Rows: "o", Columns: []string{"id"}}},
		{"whole objects", `[{"myTags":{}},{"MyTags":[1]}]`, "my_tags\n1 {}\n2 [1]", tabular.Options{Objects: []string{"my_tags"}}},
		{
			"members of whole objects", `[{"p":{"a":5}},{"p":{"A":6}}]`, "1 5|{\"a\":5}|\n2 |{\"A\":6}|6",
			tabular.Options{Objects: []string{"p"}, Needed: func(string) bool { return true }},
		},
	} {
		if got := readAsText([]byte(tt.file), tt.options); !strings.HasSuffix(got, tt.want) {
			t.Errorf("%s: the rows end in %q, want %q", tt.name, got[max(0, len(got)-80):], tt.want)
		}
	}
}

func TestOpen_namesTheLimitOnNestedArchives(t *testing.T) {
	t.Parallel()
	file := compressGzip(compressGzip(compressGzip("id\n1\n")))
	if got := readAsText([]byte(file), tabular.Options{}); got != "id\n2 1" {
		t.Errorf("three archives: %s", got)
	}
	if got := readAsText([]byte(compressGzip(file)), tabular.Options{}); !strings.Contains(got, "exceeds the limit on nested archives (3 levels)") {
		t.Errorf("four archives: %s", got)
	}
}

func TestOpen_warnsOfRowsInsideQuotes(t *testing.T) {
	t.Parallel()
	const warning = "quoted fields contain lines that look like rows (%d), first in lines 2 to %d"
	for rows, want := range map[string]string{
		"1,5,\"24 inch\n2,5,x\n3,5,27\"\n4,5,x\n": fmt.Sprintf(warning, 2, 4),
		"1,\"24 inch,5\n2,27\",5\n":               fmt.Sprintf(warning, 1, 3),
		"1,5,\"Main St 1\nSpringfield, IL\"\n":    "",
		"1,\"Dear Ann\nyes, no, maybe\nBob\",5\n": "",
	} {
		got := readRemarks(t, "a,b,c\n"+rows, tabular.Options{})
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%q: the remarks are %q, want %q", rows, got, want)
		}
	}
}
