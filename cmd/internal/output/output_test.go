package output_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/cmd/internal/output"
)

func TestPrint(t *testing.T) {
	t.Parallel()
	value := map[string]string{"rule": "a < b && c"}
	table := output.NewTable("NAME", "RUN")
	table.AddRow("button", 2)
	for asJSON, want := range map[bool]string{
		true:  strings.Repeat("{\n  \"rule\": \"a < b && c\"\n}\n", 2),
		false: "NAME    RUN\nbutton  2\n1 row\n",
	} {
		var b strings.Builder
		if err := output.Print(&b, asJSON, value, table.Write); err != nil {
			t.Fatal(err)
		}
		if err := output.Printf(&b, asJSON, value, "%d row\n", 1); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, b.String()); diff != "" {
			t.Errorf("asJSON = %v (-want +got):\n%s", asJSON, diff)
		}
	}
}

func TestTable(t *testing.T) {
	t.Parallel()
	type rows = [][]string
	long := "first" + strings.Repeat("-", 90) + "last"
	for name, tt := range map[string]struct {
		table output.Table
		want  string
	}{
		"header only":      {output.Table{Header: []string{"A", "B"}}, "A  B\n"},
		"no rows":          {output.Table{Header: []string{"A"}, IfEmpty: "none", Notes: []string{"a note"}}, "none\na note\n"},
		"nothing to cut":   {output.Table{Shrink: []output.Shrink{output.CutEnd(1, 5)}}, ""},
		"uneven rows":      {output.Table{Rows: rows{{"größe", ""}, {"a", "b", "c"}, {"d"}}}, "größe\na      b  c\nd\n"},
		"wider gap":        {output.Table{Rows: rows{{"a", "b"}}, Gap: 3}, "a   b\n"},
		"aligned right":    {output.Table{Rows: rows{{"DAY", "N"}, {"1", "200"}}, AlignRight: true}, "  DAY    N\n    1  200\n"},
		"tabs and breaks":  {output.Table{Rows: rows{{"a\tb\r\nc", "x"}, {"d", "y"}}, Notes: []string{"e\nf"}}, "a b  c  x\nd       y\ne f\n"},
		"escape sequences": {output.Table{Rows: rows{{"\x1b[2J\u202e", "x"}, {"d", "y"}}}, `\u001b[2J\u202e  x` + "\nd                y\n"},
		"columns shrink in order": {
			output.Table{Rows: rows{{long, long}}, Shrink: []output.Shrink{output.CutMiddle(0, 10), output.CutEnd(1, 10)}},
			"fir…--last  first" + strings.Repeat("-", 62) + "…\n",
		},
	} {
		if diff := cmp.Diff(tt.want, tt.table.String()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
