package csvimport_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client/csvimport"
)

func orderEvents() csvimport.Events {
	return csvimport.Events{
		UnitType: "user", UnitColumn: "customer", OccurredAtColumn: "at",
		ItemsTotalColumn: "total", DiscountsColumn: "off", CurrencyColumn: "cur",
	}
}

// previewImport runs a dry run and returns its preview and warnings, or its error message.
func previewImport(t *testing.T, o csvimport.Options, e csvimport.Events) string {
	t.Helper()
	var lines []string
	o.DryRun = true
	o.Preview = func(l csvimport.Line) { lines = append(lines, strings.Join(append(l.Rows, l.Reason), "; ")) }
	o.Remark = func(text string) { lines = append(lines, text) }
	m := newMemoryService()
	_, err := csvimport.ImportEvents(t.Context(), m, o, e)
	if m.calls > 0 {
		t.Error("the dry run sent rows to the service")
	}
	if err != nil {
		return err.Error()
	}
	return strings.Join(lines, "\n")
}

// Files in common spreadsheet formats give the same events as a clean file. If a value is ambiguous, the error names
// the value.
func TestImportEvents_forms(t *testing.T) {
	t.Parallel()
	const header, want = "customer,at,total,off,cur\n", "a: purchase of 10.00 EUR at 2026-12-01T08:00:00Z; \nb: purchase of 1,234.50 EUR less 0.50 EUR at 2026-12-02T08:00:00Z; "
	tests := []struct {
		name, text string
		reading    csvimport.Reading
		want       string
	}{
		{name: "clean", text: "a,2026-12-01T08:00:00Z,1000,0,EUR\nb,2026-12-02T08:00:00Z,123450,50,EUR\n", want: want},
		{
			name: "as Excel writes it", want: want, reading: csvimport.Reading{TimeZone: "+01:00"},
			text: "\xa0a ,1.12.2026 09:00,\"10,00 \x80\",-,eur\n b,2.12.2026 09:00,\"1.234,50 \x80\",\"0,50 \x80\",eur\n,,,,\nTotal,,\"1.244,50 \x80\",,\n",
		},
		{
			name: "trailing zeros omitted", want: want,
			text: "a,2026-12-01 08:00:00 UTC,10,0,€\nb,2026-12-02 08:00:00+00,1234.5,0.5,€\n",
		},
		{
			name: "whole numbers beside fractions", want: "total: 20 is ambiguous and may be in minor units, such as cents, or in major units like 19.99 in the same file: specify --whole-amounts",
			text: "a,2026-12-01T08:00:00Z,20,,EUR\nb,2026-12-02T08:00:00Z,19.99,,EUR\n",
		},
		{
			name: "whole amounts in major units", want: "a: purchase of 20.00 EUR", reading: csvimport.Reading{WholeAmounts: "major"},
			text: "a,2026-12-01T08:00:00Z,20,,EUR\nb,2026-12-02T08:00:00Z,19.99,,EUR\n",
		},
		{name: "discounts that can only be cents", want: "less 1.00 EUR", text: "a,1796112000,12.74,100,EUR\n"},
		{name: "ambiguous date order", want: "at: 03/04/2026 is ambiguous and may be 3 April or 4 March: specify --date-order", text: "a,03/04/2026,1000,,EUR\n"},
		{
			name: "date order inferred from another line", want: "2026-04-03T00:00:00Z", reading: csvimport.Reading{TimeZone: "UTC"},
			text: "a,03/04/2026,1000,,EUR\na,13/04/2026,1000,,EUR\n",
		},
		{
			name: "one ambiguous time", want: "2026-12-01T08:00:00Z; \nat: 2026-12-01 08:00 is ambiguous and may be", text: "a,2026-12-01T08:00:00Z,1000,,EUR\na,2026-12-01 08:00,1000,,EUR\n",
		},
		{name: "an ID in scientific notation", want: "export the file again", text: "1.23457E+11,2026-12-01T08:00:00Z,1000,,EUR\n"},
		{name: "a currency of several countries", want: "specify --currency", text: "a,2026-12-01T08:00:00Z,1000,,$\n"},
		{name: "equal lines", want: "1 event duplicated an earlier event", text: strings.Repeat("a,2026-12-01T08:00:00Z,1000,,EUR\n", 2)},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			e := orderEvents()
			e.Reading = tt.reading
			if got := previewImport(t, writeInput(t, header+tt.text), e); !strings.Contains(got, tt.want) {
				t.Errorf("preview:\n%s\nwant:\n%s", got, tt.want)
			}
		})
	}
}

// Placeholder IDs are rejected or cause a warning, so that visitors without an ID do not silently become one unit.
func TestImportEvents_withoutIDs(t *testing.T) {
	t.Parallel()
	const rest = ",2026-12-01T08:00:00Z,1000,0,EUR\n"
	o := writeInput(t, "customer,at,total,off,cur\nundefined"+rest+"[object Object]"+rest+"anonymous"+rest)
	var remarks string
	o.Remark = func(text string) { remarks += text }
	got, err := csvimport.ImportEvents(t.Context(), newMemoryService(), o, orderEvents())
	wantResult(t, got, err, csvimport.Result{Lines: 3, Rejected: 2, Inserted: 1})
	if !strings.Contains(remarks, `"anonymous" is a placeholder for a missing ID`) {
		t.Errorf("warnings = %q, want one about the ID", remarks)
	}
}

// A column that contains only 1 and 0 is boolean, as databases export it, so 0 creates no event.
func TestImportEvents_flags(t *testing.T) {
	t.Parallel()
	column := csvimport.EventColumn{Type: "bought", Column: "bought"}
	number := column
	number.Number = true
	for _, tt := range []struct {
		column csvimport.EventColumn
		cells  string
		want   int
	}{
		{column, "1 0 0", 1}, {column, "t f N/A", 1}, {column, "yes no NULL", 1}, {column, "1 0 5", 3}, {number, "1 0 0", 3},
	} {
		text := "id,bought\n"
		for i, cell := range strings.Fields(tt.cells) {
			text += string(rune('a'+i)) + "," + cell + "\n"
		}
		m := newMemoryService()
		_, err := csvimport.ImportEvents(t.Context(), m, writeInput(t, text), csvimport.Events{UnitType: "user", UnitColumn: "id", Columns: []csvimport.EventColumn{tt.column}})
		if err != nil || len(m.events) != tt.want {
			t.Errorf("%s: %d events, %v, want %d", tt.cells, len(m.events), err, tt.want)
		}
	}
}

// A corrected rejects file can be imported like the original input. Its amounts keep their meaning, although the lines
// that revealed the amount format are missing. A second import preserves the rejects file of the first.
func TestImport_reimportsRejectsFile(t *testing.T) {
	t.Parallel()
	o := writeInput(t, "customer;at;total;off;cur\na;2026-12-01T08:00:00Z;1234,5;;EUR\n;2026-12-02T08:00:00Z;20;;EUR\n")
	m := newMemoryService()
	got, err := csvimport.ImportEvents(t.Context(), m, o, orderEvents())
	wantResult(t, got, err, csvimport.Result{Lines: 2, Rejected: 1, Inserted: 1})
	rejects := readFile(t, o.Rejects)
	if _, err := csvimport.ImportEvents(t.Context(), m, o, orderEvents()); err != nil {
		t.Fatal(err)
	}
	if older := readFile(t, strings.TrimSuffix(o.Rejects, ".csv")+".1.csv"); older != rejects {
		t.Errorf("the rejects file of the first import changed to %q", older)
	}
	fixed := writeInput(t, strings.Replace(rejects, "EUR,,2026", "EUR,b,2026", 1))
	got, err = csvimport.ImportEvents(t.Context(), m, fixed, orderEvents())
	wantResult(t, got, err, csvimport.Result{Lines: 1, Inserted: 1})
	var totals []int64
	for _, e := range m.events {
		totals = append(totals, *e.ItemsTotal)
	}
	slices.Sort(totals)
	if diff := cmp.Diff([]int64{2000, 123_450}, totals); diff != "" {
		t.Errorf("totals (-want +got):\n%s", diff)
	}
	if _, err := os.Stat(fixed.Rejects); err == nil {
		t.Error("the corrected file has rejects")
	}
}
