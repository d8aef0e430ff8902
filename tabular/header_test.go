package tabular_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/xuri/excelize/v2"
	"golang.org/x/text/encoding/charmap"

	"github.com/xpd-platform/xpd/tabular"
)

// buildSheets returns a workbook from pairs of a sheet's name and its rows as CSV. The sheet Hidden is hidden.
func buildSheets(t *testing.T, sheets ...string) []byte {
	t.Helper()
	f := excelize.NewFile()
	errs := []error{f.SetSheetName("Sheet1", sheets[0])}
	for i := 0; i < len(sheets); i += 2 {
		_, err := f.NewSheet(sheets[i])
		errs = append(errs, err, f.SetSheetVisible(sheets[i], sheets[i] != "Hidden"))
		for n, line := range strings.Split(sheets[i+1], "\n") {
			errs = append(errs, f.SetSheetRow(sheets[i], fmt.Sprint("A", n+1), new(strings.Split(line, ","))))
		}
	}
	file, err := f.WriteToBuffer()
	if err := errors.Join(append(errs, err, f.Close())...); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func TestOpen_severalSheets(t *testing.T) {
	t.Parallel()
	file := buildSheets(t, "About", "Sales", "Jan", "id,n\na,1\nid,n\nb,2", "Hidden", "id,n\nx,9", "Feb", "February\nN,note,ID\n3,late,c", "Mar", "id,n\nd,4")
	for _, tt := range []struct{ sheet, rows, remarks string }{
		{"", "id|n\n2 a|1\n4 b|2", `the rows are read from the sheet "Jan"; other sheets have the columns too, but were not read ("Feb", "Mar")`},
		{"mar", "id|n\n2 d|4", `the rows are read from the sheet "Mar"`},
		{
			tabular.AllSheets, "id|n|note\n2 a|1|\n4 b|2|\n7 c|3|late\n9 d|4|",
			`the rows are read from the sheets "Jan", "Feb", "Mar"; sheets that lack the columns were not read: "About"; ` +
				`hidden sheets have the columns, but were not read: "Hidden"; ` +
				`line numbers continue across the sheets: row 1 of "Feb" is line 5, row 1 of "Mar" is line 8; rows that repeat the header were skipped (1)`,
		},
	} {
		o := tabular.Options{Columns: []string{"id", "n"}, Sheet: tt.sheet}
		if got := readAsText(file, o); got != tt.rows {
			t.Errorf("sheet %q:\n%s\nwant\n%s", tt.sheet, got, tt.rows)
		}
		if got := readRemarks(t, string(file), o); !strings.HasPrefix(got, tt.remarks) {
			t.Errorf("sheet %q:\n%s\nwant\n%s", tt.sheet, got, tt.remarks)
		}
	}
}

func TestOpen_reportsCellsOutsideTheTable(t *testing.T) {
	t.Parallel()
	for want, file := range map[string]string{
		"rows above the header were skipped (2)":          "a,1\n\nb,2\nid,n\nz,3\n",
		`rows above the header were skipped (1 in "Feb")`: string(buildSheets(t, "Jan", "id,n\na,1", "Feb", "b,2\nid,n\nz,3")),
		"last named column were ignored (1)":              string(buildSheets(t, "Jan", "id,n\na,1,note")),
	} {
		if got := readRemarks(t, file, tabular.Options{Columns: []string{"id", "n"}, Sheet: tabular.AllSheets}); !strings.Contains(got, want) {
			t.Errorf("the remarks are %q, want %q", got, want)
		}
	}
}

func TestOpen_withoutHeader(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, file, want string }{
		{"commas", "a,1\nb,2\n", "id|n\n1 a|1\n2 b|2"},
		{"decimal commas", "a;1,5\nb;2,5\n", "id|n\n1 a|1,5\n2 b|2,5"},
		{"a semicolon in one value", "a;x,1\nb,2\n", "id|n\n1 a;x|1\n2 b|2"},
		{"a trailing separator", "a,1,\nb,2,\n", "id|n|\n1 a|1|\n2 b|2|"},
		{"a header after all", "line,N,id\n7,1,a\n", "line|N|id\n2 7|1|a"},
		{"too few names", "a,1,x\n", "has no row with 2 fields at its start: give one name for each column in --column-names, or set --separator"},
		{"a workbook", string(buildSheets(t, "About", "Sales", "Jan", "a,1\nb", "Feb", "c,3,note")), "id|n\n1 a|1\n2 b|\n3 c|3"},
		{"JSON", `{"id":"a"}`, "id\n1 a"},
	} {
		o := tabular.Options{Columns: []string{"id"}, ColumnNames: []string{"id", "n"}, Sheet: tabular.AllSheets}
		if got := readAsText([]byte(tt.file), o); got != tt.want {
			t.Errorf("%s:\n%s\nwant\n%s", tt.name, got, tt.want)
		}
	}
}

func TestOpen_detectsCodePages(t *testing.T) {
	t.Parallel()
	for page, texts := range map[*charmap.Charmap][]string{
		charmap.Windows1250: {"Łódź", "Kraków Wrocław Gdańsk", "Příliš žluťoučký kůň", "Bucureşti Constanţa"},
		charmap.Windows1251: {"Москва", "Київ и Минск", "Чехол iPhone 5 шт"},
		charmap.Windows1252: {
			"Größe", "Crème brûlée à l’été", "¿qué año? ¡Sí!", "São João, 1º", "Ærø Åre", "Þórður", "£5 £m 20 € 3 m³ 4cm³ ½", "Müller´s Café™", "ÉTÉ L×B",
		},
	} {
		for _, text := range texts {
			file, err := page.NewEncoder().String("name\n" + text + "\n")
			if err != nil {
				t.Fatal(err)
			}
			o := tabular.Options{Separator: "tab"}
			if got := readAsText([]byte(file), o); got != "name\n2 "+text {
				t.Errorf("%s in %s is read as %q", text, page, got)
			}
			if got := readRemarks(t, file, o); !strings.Contains(got, strings.ReplaceAll(page.String(), " ", "-")+" was assumed") {
				t.Errorf("%s in %s has the remarks %q", text, page, got)
			}
		}
	}
}
