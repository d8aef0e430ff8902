package cells_test

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// findTotals returns the lines of a file that are rows of totals, and the remarks. The file must have the column name.
func findTotals(t *testing.T, file string) (lines []int64, remarks string) {
	t.Helper()
	table, err := tabular.Open(strings.NewReader(file), tabular.Options{Columns: []string{"name"}})
	if err != nil {
		t.Fatal(err)
	}
	defer table.Close()
	var totals cells.Totals
	for {
		row, err := table.Next()
		if errors.Is(err, io.EOF) {
			return lines, strings.Join(totals.Remarks(), "; ")
		} else if err != nil {
			t.Fatal(err)
		}
		if totals.Skip(row, func() (tabular.Row, error) { return table.Peek(0) }) {
			lines = append(lines, row.Line)
		}
	}
}

func TestTotals(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"name;n\nAral;1\nShell;4\nTotal;5\nExported today":             "[4] line 4 was skipped",
		"name;n\nAral;1\nShell;4\nTotal;2":                             "[] rows with a label such as Total were read as data (1), first on line 4",
		"name;n\nTotal;2\nAral;2\nTotal;4\nShell;1":                    "[] rows with a label such as Total were read as data (2), first on line 2",
		"name;n\na;1.234\nb;10,50 €\nSumme:;1.244,50 €":                "[4]",
		"name;n\na;$1,234\nb;(4.00)\nGrand Total;$1,230.00":            "[4]",
		"name;n\na;0.33\nb;0.33\nc;100.33\nTotal;101.00":               "[5]",
		"name;n\na;0.001\nb;0.004\nTotal;0.002":                        "[]",
		"name;n;mean\na;1;2\nb;4;3\nTotal;5;2.8":                       "[4]",
		"name;arm\na;old\nb;new\nTotal;2":                              "[4]",
		"name;at;n\na;x;1\nb;y;4\nTotal;;9":                            "[4]",
		"name;at;n\na;x;1\nTotal;;9\nb;y;4":                            "[]",
		"name;n\na;1\nb;4\nTotal;5\nname;n\nc;2\nd;6\nTotal;8":         "[4 8] rows of totals were skipped (2), first on line 4",
		"name;order;n\nSubtotal;7;20\nTax;7;2\nTotal;7;22\nTotal;8;30": "[]",
		"name;n\nElmex;3\nColgate Total;4":                             "[] ",
	} {
		lines, remarks := findTotals(t, file)
		if got := fmt.Sprint(lines, " ", remarks); !strings.HasPrefix(got, want) {
			t.Errorf("%q gives %s, want %s", file, got, want)
		}
	}
}

// In a report with two levels of subtotals, exactly the rows of totals are skipped, although a customer is named Total.
func TestTotals_generatedReports(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		mark := []string{".", ","}[r.IntN(2)]
		file, want := []string{"name;city;amount"}, []int64{}
		addLine := func(name, city string, cents int) int {
			if file = append(file, fmt.Sprintf("%s;%s;%d%s%02d", name, city, cents/100, mark, cents%100)); city == "" {
				want = append(want, int64(len(file)))
			}
			return cents
		}
		total := addLine("Aral", "Bonn", 1e6)
		addLine("Subtotal", "", total)
		for range 1 + r.IntN(4) {
			region := 0
			for range 1 + r.IntN(4) {
				group := 0
				for range 1 + r.IntN(5) {
					group += addLine([]string{"Total", "Shell", "Sum"}[r.IntN(3)], "Köln", 1+r.IntN(1e8))
				}
				region += addLine("Subtotal", "", group)
			}
			total += addLine("North Total", "", region)
		}
		addLine("Total", "", total)
		if got, _ := findTotals(t, strings.Join(append(file, "Printed today")[:len(file)+r.IntN(2)], "\n")); !slices.Equal(got, want) {
			t.Fatalf("seed %d: skipped %v, want %v:\n%s", seed, got, want, strings.Join(file, "\n"))
		}
	}
}
