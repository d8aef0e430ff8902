package convert_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/xuri/excelize/v2"

	"github.com/xpd-platform/xpd/feed"
)

const salesTable = "to: {table: {name: t, columns: {shop: text, item: text, n: integer}}}"

func TestConvert_mergedCells(t *testing.T) {
	t.Parallel()
	f := excelize.NewFile()
	var errs []error
	for i, line := range strings.Fields("shop,item,n ,, north,a,1 ,b,2 ,Subtotal,3 ,c,4 south,d,5 ,, ,e,") {
		errs = append(errs, f.SetSheetRow("Sheet1", fmt.Sprint("A", i+1), new(strings.Split(line, ","))))
	}
	for _, merged := range [][2]string{{"A7", "A9"}, {"A3", "A5"}, {"B1", "B2"}, {"C7", "C9"}} {
		errs = append(errs, f.MergeCell("Sheet1", merged[0], merged[1]))
	}
	file, err := f.WriteToBuffer()
	if err := errors.Join(append(errs, err, f.Close())...); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ fill, rows, unfilled string }{
		{"", "north|a|1\nNULL|b|2\nNULL|c|4\nsouth|d|5\nNULL|e|NULL", `("shop", "n")`},
		{"Shop", "north|a|1\nnorth|b|2\nNULL|c|4\nsouth|d|5\nsouth|e|NULL", `("n")`},
	} {
		text := "read: {fill_merged: [" + c.fill + "]}\n" + salesTable
		if got := convertToText(t, text, file.String()); got != c.rows {
			t.Fatalf("filling [%s] gives\n%s\nwant\n%s", c.fill, got, c.rows)
		}
		plan, _ := surveyFile(t, text, "a.xlsx", file.String())
		if got := strings.Join(plan.Remarks, "\n"); !strings.Contains(got, c.unfilled) || !strings.Contains(got, "read.fill_merged") {
			t.Errorf("filling [%s] gives the remarks\n%s\nwant the columns %s", c.fill, got, c.unfilled)
		}
	}
	if got := convertToText(t, "read: {fill_merged: [shops]}\n"+salesTable, file.String()); !strings.Contains(got, `read.fill_merged: the column "shops" does not exist`) {
		t.Errorf("a misspelled column gives %s", got)
	}
}

func TestConvert_nullValues(t *testing.T) {
	t.Parallel()
	const file = "shop,item,n\n\\N,NULL,1\nNA,null, -999\n"
	for values, want := range map[string]string{
		``:                   "\\N|NULL|1\nNA|null|-999",
		`'\N', 'NULL', -999`: "NULL|NULL|1\nNA|null|NULL",
	} {
		if got := convertToText(t, "read: {null_values: ["+values+"]}\n"+salesTable, file); got != want {
			t.Errorf("[%s] gives\n%s\nwant\n%s", values, got, want)
		}
	}
	if _, err := feed.Parse("read: {null_values: [NULL]}"); err == nil || !strings.Contains(err.Error(), "write 'NULL' in quotes") {
		t.Errorf("NULL without quotes gives %v", err)
	}
}

func TestConvert_skipsARepeatedHeaderInAnotherCase(t *testing.T) {
	t.Parallel()
	if got := convertToText(t, salesTable, "shop,item,n\na,b,1\nShop,ITEM,n\nc,d,2\n"); got != "a|b|1\nc|d|2" {
		t.Errorf("the rows are\n%s", got)
	}
}
