package convert_test

import (
	"strings"
	"testing"
)

func TestTable_rejectsDamagedCells(t *testing.T) {
	t.Parallel()
	const definition = "read: {rows: o}\nto: {table: {name: t, key: [id], columns: {id: text, n: number, note: text}}}"
	for row, want := range map[string]string{
		"<id>a</id><n>1 234,56</n><note>x</note><note>y</note>": "a|1234.56|x\ny",
		"<id>a</id><n>20</n><n>150</n><note/>":                  `1: n: "20\n150" is not a number`,
		"<id>a</id><id>b</id><n>1</n><note/>":                   `1: id: "a\nb" has several lines`,
		"<id>#REF!</id><n>1</n><note/>":                         "1: id: #REF! is a spreadsheet error",
		"<id>a</id><n>1</n><note>#UNCALCULATED!</note>":         "1: note: is a formula with no saved result",
	} {
		if got := convertToText(t, definition, "<r><o>"+row+"</o></r>"); !strings.HasPrefix(got, want) {
			t.Errorf("%s gives %q, want %q", row, got, want)
		}
	}
}
