package tabular_test

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/xuri/excelize/v2"
	"golang.org/x/text/encoding/unicode"

	"github.com/xpd-platform/xpd/tabular"
)

const clean = "id,Größe,assigned_at\n1,a,x\n2,ü,y\n"

// readColumns returns each row's line number and fields. The fields are in the order of o.Columns.
func readColumns(tb testing.TB, in io.Reader, o tabular.Options) (string, error) {
	tb.Helper()
	if o.Columns == nil {
		o.Columns = []string{"id", "größe", "assigned_at"}
	}
	table, err := tabular.Open(in, o)
	if err != nil {
		return "", err
	}
	defer table.Close()
	var places []int
	for _, c := range o.Columns {
		place, err := table.Column(c)
		if err != nil {
			return "", err
		}
		places = append(places, place)
	}
	var text strings.Builder
	for {
		r, err := table.Next()
		if errors.Is(err, io.EOF) {
			return text.String(), nil
		}
		if err != nil {
			return "", err
		}
		fmt.Fprint(&text, r.Line, r.Bad)
		if r.Bad == "" {
			for _, p := range places {
				fmt.Fprint(&text, " ", tabular.Trim(r.Fields[p]))
			}
		}
		text.WriteString("\n")
	}
}

func encodeUTF16(tb testing.TB, text string) string {
	tb.Helper()
	out, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	if err != nil {
		tb.Fatal(err)
	}
	return out
}

func buildZip(tb testing.TB, files ...string) string {
	tb.Helper()
	var out bytes.Buffer
	w := zip.NewWriter(&out)
	for i := 0; i < len(files); i += 2 {
		f, err := w.Create(files[i])
		if err != nil {
			tb.Fatal(err)
		}
		_, _ = io.WriteString(f, files[i+1])
	}
	if err := w.Close(); err != nil {
		tb.Fatal(err)
	}
	return out.String()
}

func buildTar(tb testing.TB, format tar.Format) string {
	tb.Helper()
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	errHeader := w.WriteHeader(&tar.Header{Name: "a.csv", Size: int64(len(clean)), Format: format})
	_, err := io.WriteString(w, clean)
	if err := errors.Join(errHeader, err, w.Close()); err != nil {
		tb.Fatal(err)
	}
	return out.String()
}

func compressGzip(text string) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return out.String()
}

func buildSampleWorkbook(tb testing.TB) string {
	tb.Helper()
	f := excelize.NewFile()
	defer f.Close()
	if _, err := f.NewSheet("Data"); err != nil {
		tb.Fatal(err)
	}
	for cell, value := range map[string]any{"B2": "id", "C2": "Größe", "D2": "assigned_at", "B3": 1, "C3": "a", "D3": "x", "B4": "2", "C4": "ü", "D4": "y", "F4": "note"} {
		if err := f.SetCellValue("Data", cell, value); err != nil {
			tb.Fatal(err)
		}
	}
	if err := f.SetCellValue("Sheet1", "A1", "About this file"); err != nil {
		tb.Fatal(err)
	}
	out, err := f.WriteToBuffer()
	if err != nil {
		tb.Fatal(err)
	}
	return out.String()
}

func TestOpen(t *testing.T) {
	t.Parallel()
	const want, later = "2 1 a x\n3 2 ü y\n", "3 1 a x\n4 2 ü y\n"
	tests := []struct{ name, text, want string }{
		{"plain", clean, want},
		{"UTF-16", encodeUTF16(t, clean), want},
		{"Windows-1252", "id,Gr\xf6\xdfe,assigned_at\n1,a,x\n2,\xfc,y\n", want},
		{"Windows-1252 late in the file", "id,b,c\n" + strings.Repeat("1,a,x\n", 10_000) + "2,\xfc,y\n", ""},
		{"semicolons", strings.ReplaceAll(clean, ",", ";"), want},
		{"tabs", strings.ReplaceAll(clean, ",", "\t"), want},
		{"a line that names the separator", "sep=;\r\n" + strings.ReplaceAll(clean, ",", ";"), later},
		{"CR alone", strings.ReplaceAll(clean, "\n", "\r"), want},
		{"a title", "All, of December;\n" + clean, later},
		{"empty rows", "id,Größe,assigned_at\n1,a,x\n,,\n  \n2,ü,y\n,,\n", "2 1 a x\n5 2 ü y\n"},
		{"other names", "ID, grösse ,Assigned at\n", "does not exist; the columns are"},
		{"different case and spaces", strings.Replace(clean, "id,Größe,assigned_at", "ID, GRÖßE ,Assigned at", 1), want},
		{"spaces before quotes", "id, \"Größe\", \"assigned_at\"\n1, \"a\", \"x\"\n2,ü,y\n", want},
		{"gzip", compressGzip(clean), want},
		{"zip", buildZip(t, "__MACOSX/._a.csv", "?", "a.csv", clean), want},
		{"zip in gzip", compressGzip(buildZip(t, "a.csv", clean)), want},
		{"two files in a zip", buildZip(t, "a.csv", clean, "b.csv", clean), "ZIP archive with 2 files"},
		{"a workbook", buildSampleWorkbook(t), "3 1 a x\n4 2 ü y\n"},
		{"JSON lines", `{"id":1,"größe":"a","assigned_at":"x"}` + "\n[]\n\n" + `{"größe":"ü","id":"2","assigned_at":"y","more":{"x":1}}`, "1 1 a x\n2is not a JSON object\n4 2 ü y\n"},
		{"a JSON array", `[{"id":1,"größe":"a","assigned_at":"x"},` + "\n" + `{"größe":"ü","id":"2","assigned_at":"y"}]`, "1 1 a x\n2 2 ü y\n"},
		{"a truncated JSON array", `[{"id":1,"größe":"a","assigned_at":"x"},`, "EOF"},
		{"an old workbook", "\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", "save it as .xlsx"},
		{"a binary workbook", buildZip(t, "[Content_Types].xml", "", "xl/workbook.bin", ""), "is a binary Excel workbook (.xlsb)"},
		{"tar", compressGzip(buildTar(t, tar.FormatUSTAR)), "is a tar archive"},
		{"GNU tar", buildTar(t, tar.FormatGNU), "is a tar archive"},
		{"concatenated files", "id,Größe,assigned_at\n1,a,x\n\ufeff\"id\",Größe,assigned_at\n2,ü,y\n", "2 1 a x\n4 2 ü y\n"},
		{"concatenated files in two orders", clean + "Größe,id,assigned_at\n", "line 4 repeats the header with the columns in another order"},
		{"a value that is a column name", "id,Größe,assigned_at\nid,id,x\n", "2 id id x\n"},
		{"Parquet", "PAR1\x15\x04", "truncated or corrupt"},
		{"HTML", "<html><table>", "is an HTML or XML document"},
		{"only whitespace", " \n", "is empty"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			o := tabular.Options{}
			if tt.want == "" { // For the large file, check only the last row.
				o.Columns = []string{"id", "b", "c"}
				tt.want = "10002 2 ü y\n"
			}
			got, err := readColumns(t, strings.NewReader(tt.text), o)
			if err != nil {
				got = err.Error()
			}
			if err == nil && len(got) < 100 && got != tt.want || !strings.Contains(got, tt.want) {
				t.Errorf("rows (-want +got):\n%s", cmp.Diff(tt.want, got))
			}
		})
	}
}

func TestOpen_explicitOptions(t *testing.T) {
	t.Parallel()
	o := tabular.Options{Columns: []string{"id", "größe"}, Separator: "tab", Encoding: "iso-8859-2"}
	got, err := readColumns(t, strings.NewReader("id\tgr\xf6\xdfe\n1,5\t\xb1\n"), o)
	if err != nil || got != "2 1,5 ą\n" {
		t.Errorf("rows = %q, %v", got, err)
	}
	for _, o := range []tabular.Options{{Separator: "dots"}, {Encoding: "klingon"}} {
		if _, err := readColumns(t, strings.NewReader(clean), o); err == nil {
			t.Errorf("%+v is not refused", o)
		}
	}
}

// A workbook stores booleans and dates as numbers. The reader must return them as text, as a CSV export would.
func TestOpen_booleansAndDatesOfWorkbooks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		value    any
		format   any // the ID of a built-in format, or a custom format code
		from1904 bool
		want     string
	}{
		{true, 0, false, "TRUE"},
		{false, 14, false, "FALSE"},
		{1, 0, false, "1"},
		{46053, 14, false, "2026-01-31"},
		{44591, 14, true, "2026-01-31"},
		{1, 14, false, "1900-01-01"},
		{59.5, 22, false, "1900-02-28 12:00:00"},
		{60, 14, false, "60"},
		{61, 14, false, "1900-03-01"},
		{60, 14, true, "1904-03-01"},
		{46053.333333333336, 22, false, "2026-01-31 08:00:00"},
		{46053.5 + 0.25/86400, `[$-407]DD\.MM\.YYYY`, false, "2026-01-31 12:00:00.25"},
		{0.75, 20, false, "18:00:00"},
		{1.5, "[h]:mm", false, "1.5"},
		{46053, `0 "days";[Red]-0\d`, false, "46053"},
		{0.125, 9, false, "0.125"},
		{"46053", 14, false, "46053"},
	} {
		f, style := excelize.NewFile(), excelize.Style{}
		if code, ok := c.format.(string); ok {
			style.CustomNumFmt = &code
		} else {
			style.NumFmt, _ = c.format.(int)
		}
		id, err := f.NewStyle(&style)
		if err := errors.Join(err, f.SetWorkbookProps(&excelize.WorkbookPropsOptions{Date1904: &c.from1904}),
			f.SetSheetRow("Sheet1", "A1", &[]any{"id", "is"}), f.SetSheetRow("Sheet1", "A3", &[]any{1, c.value}), f.SetCellStyle("Sheet1", "B3", "B3", id)); err != nil {
			t.Fatal(err)
		}
		file, err := f.WriteToBuffer()
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		if got, err := readColumns(t, file, tabular.Options{Columns: []string{"is"}}); got != "3 "+c.want+"\n" || err != nil {
			t.Errorf("%v as %v = %q, %v; want %s", c.value, c.format, got, err, c.want)
		}
	}
}
