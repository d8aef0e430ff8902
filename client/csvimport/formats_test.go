package csvimport_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/csvimport"
	"github.com/xpd-platform/xpd/internal/tabletest"
)

// valueRecorder notes the unit, type and value of each event, and the size of the largest batch.
type valueRecorder struct {
	events  []string
	largest int
}

func (r *valueRecorder) ImportEvents(_ context.Context, batch client.EventImport) (client.ImportResult, error) {
	for _, e := range batch.Rows {
		r.events = append(r.events, fmt.Sprint(e.Unit, " ", e.Type, " ", *e.Value))
	}
	r.largest = max(r.largest, len(batch.Rows))
	return client.ImportResult{Inserted: len(batch.Rows)}, nil
}

func TestImportEvents_everyFormatGivesTheSameValues(t *testing.T) {
	t.Parallel()
	for seed, mark := range [][2]string{{"point", "."}, {"comma", ","}} {
		rows := tabletest.Generate(uint64(seed), 200)
		var want []string
		for _, r := range rows {
			if r.Grams != nil {
				want = append(want, fmt.Sprint(r.ID, " weighed ", float64(*r.Grams)/1000))
			}
			want = append(want, fmt.Sprint(r.ID, " priced ", float64(r.Mills)/1000))
		}
		events := csvimport.Events{
			UnitType: "user", UnitColumn: "id", Reading: csvimport.Reading{DecimalMark: mark[0]},
			Columns: []csvimport.EventColumn{{Type: "weighed", Column: "kg"}, {Type: "priced", Column: "price"}},
		}
		for _, f := range tabletest.WriteFiles(t, rows, mark[1]) {
			if f.Rows != "" {
				continue
			}
			var got valueRecorder
			o := csvimport.Options{File: "-", Stdin: bytes.NewReader(f.Data), Rejects: os.DevNull}
			if _, err := csvimport.ImportEvents(t.Context(), &got, o, events); err != nil {
				t.Errorf("%s with the %s: %v", f.Name, mark[0], err)
			} else if diff := cmp.Diff(want, got.events); diff != "" {
				t.Errorf("%s with the %s (-written +imported):\n%.500s", f.Name, mark[0], diff)
			}
		}
	}
}

func TestImportEvents_rejectedNumbersKeepTheirValue(t *testing.T) {
	t.Parallel()
	rejects := filepath.Join(t.TempDir(), "rejects.csv")
	events := csvimport.Events{UnitType: "user", UnitColumn: "id", Type: "weighed", ValueColumn: "kg", Reading: csvimport.Reading{DecimalMark: "comma"}}
	var got valueRecorder
	o := csvimport.Options{File: "-", Stdin: strings.NewReader(`[{"id":"NULL","kg":1.125}]`), Rejects: rejects}
	if _, err := csvimport.ImportEvents(t.Context(), &got, o, events); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(rejects)
	if err != nil {
		t.Fatal(err)
	}
	o.Stdin, o.Rejects = strings.NewReader(strings.ReplaceAll(string(text), "NULL", "ann")), os.DevNull
	if _, err := csvimport.ImportEvents(t.Context(), &got, o, events); err != nil || fmt.Sprint(got.events) != "[ann weighed 1.125]" {
		t.Errorf("the fixed rejects gave %v, %v", got.events, err)
	}
}

// As text, 1.125 EUR means 1125 EUR. The number 1.125 does not.
func TestImportEvents_numberIsNotReadAsThousands(t *testing.T) {
	t.Parallel()
	var lines []csvimport.Line
	o := csvimport.Options{
		File: "-", Stdin: strings.NewReader(`[{"id":"ann","total":1.125}]`), Rejects: os.DevNull,
		DryRun: true, Preview: func(l csvimport.Line) { lines = append(lines, l) },
	}
	events := csvimport.Events{UnitType: "user", UnitColumn: "id", ItemsTotalColumn: "total", Currency: "EUR"}
	if _, err := csvimport.ImportEvents(t.Context(), nil, o, events); err != nil || len(lines) != 1 || !strings.Contains(lines[0].Reason, "at most 2 decimal places") {
		t.Errorf("got %+v, %v", lines, err)
	}
}

func TestImportEvents_largeLinesEndABatchEarly(t *testing.T) {
	t.Parallel()
	var got valueRecorder
	file := "id,kg,note\n" + strings.Repeat("ann,2,"+strings.Repeat("x", 60_000)+"\n", 400)
	o := csvimport.Options{File: "-", Stdin: strings.NewReader(file), Rejects: os.DevNull}
	_, err := csvimport.ImportEvents(t.Context(), &got, o, csvimport.Events{UnitType: "user", UnitColumn: "id", Type: "weighed", ValueColumn: "kg"})
	if err != nil || len(got.events) != 400 || got.largest > 200 {
		t.Errorf("%d events in batches of up to %d, %v", len(got.events), got.largest, err)
	}
}
