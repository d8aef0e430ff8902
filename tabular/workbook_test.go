package tabular_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/tabular"
)

// buildWorkbook returns a workbook with one sheet, from the XML of its rows and of its shared strings.
func buildWorkbook(tb testing.TB, rows, shared string, parts ...string) []byte {
	tb.Helper()
	const relations = "http://schemas.openxmlformats.org/officeDocument/2006/relationships"
	const main = `xmlns="http://schemas.openxmlformats.org/spreadsheetml/2006/main"`
	return []byte(buildZip(tb, append(parts,
		"xl/workbook.xml", `<workbook `+main+` xmlns:r="`+relations+`"><sheets><sheet name="S" sheetId="1" r:id="a"/></sheets></workbook>`,
		"_rels/.rels", `<Relationships><Relationship Id="a" Type="`+relations+`/officeDocument" Target="xl/workbook.xml"/></Relationships>`,
		"xl/_rels/workbook.xml.rels", `<Relationships><Relationship Id="a" Type="`+relations+`/worksheet" Target="/xl/worksheets/sheet1.xml"/></Relationships>`,
		"xl/sharedStrings.xml", `<sst `+main+`>`+shared+`</sst>`,
		"xl/worksheets/sheet1.xml", `<worksheet `+main+`><sheetData>`+rows+`</sheetData></worksheet>`)...))
}

func TestOpen_workbookCells(t *testing.T) {
	t.Parallel()
	const header = `<row r="2"><c r="A2" t="s"><v>0</v></c><c t="inlineStr"><is><t>b</t></is></c></row>`
	const shared = `<si><t>a</t></si><si><r><rPr><b/></rPr><t>rich </t></r><r><t>text</t></r><rPh><t>hint</t></rPh></si><si><t>x_x000A_y_x005F_x0041_</t></si>`
	for rows, want := range map[string]string{
		`<row><c t="s"><v>1</v></c><c t="s"><v>2</v></c></row>`:                                      "3 rich text|x\ny_x0041_",
		`<row r="9"><c r="B9"><f>1+1</f><v>19.989999999999998</v></c><c r="XFD9"><v>1</v></c></row>`: "9 |19.99",
		`<row><c t="e"><v>#N/A</v></c><c t="d"><v>2026-01-31T08:00:00Z</v></c></row>`:                "3 #N/A|2026-01-31T08:00:00Z",
		`<row><c><v>8.6655031176643904E+17</v></c><c t="b"><v>0</v></c></row>`:                       "3 8.6655031176643904E+17|FALSE",
		`<row><c t="s"><v>3</v></c></row>`:                                                           `read row 3 of the workbook: a cell refers to the missing shared string "3": save the workbook again`,
	} {
		if got := readAsText(buildWorkbook(t, header+rows, shared), tabular.Options{}); got != "a|b\n"+want {
			t.Errorf("%s:\n%s\nwant\n%s", rows, got, want)
		}
	}
}

func TestOpen_notesLeadingZerosOfANumberFormat(t *testing.T) {
	t.Parallel()
	const rows = `<row><c t="inlineStr"><is><t>zip</t></is></c></row><row><c r="A2" s="1"><v>10115</v></c></row><row><c r="A3" s="1"><v>1067</v></c></row>`
	for code, isPadded := range map[string]bool{
		"00000": true, `000\-00;@`: true, "0000": false, "#,##0": false, "0.0000": false, "0000E+00": false, "0 &quot;0000&quot;": false,
	} {
		styles := `<styleSheet><numFmts><numFmt numFmtId="164" formatCode="` + code + `"/></numFmts><cellXfs><xf/><xf numFmtId="164"/></cellXfs></styleSheet>`
		table, err := tabular.Open(bytes.NewReader(buildWorkbook(t, rows, "", "xl/styles.xml", styles)), tabular.Options{})
		if err != nil {
			t.Fatal(err)
		}
		for err == nil {
			_, err = table.Next()
		}
		got := strings.Join(table.Remarks(), "\n")
		if table.Close(); strings.Contains(got, "does not store (1), so A3 is read as 1067") != isPadded {
			t.Errorf("the format %s gives the notes %q", code, got)
		}
	}
}

func TestOpen_sharedStringsBeyondMemory(t *testing.T) {
	t.Parallel()
	var rows, shared, want strings.Builder
	text := func(i int) string { return fmt.Sprint(i, strings.Repeat("x", 30_000)) }
	for i := range 200 {
		fmt.Fprintf(&shared, "<si><t>%s</t></si>", text(i))
		fmt.Fprintf(&rows, `<row><c t="s"><v>%d</v></c></row>`, i*7%200)
		fmt.Fprintf(&want, "\n%d %s", i+1, text(i*7%200))
	}
	if got := readAsText(buildWorkbook(t, rows.String(), shared.String()), tabular.Options{}); got != strings.TrimPrefix(want.String(), "\n1 ") {
		t.Errorf("the rows differ: %.100s", got)
	}
}
