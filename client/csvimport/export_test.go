package csvimport_test

import (
	"io"
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/csvimport"
	"github.com/xpd-platform/xpd/experiment"
)

func (s service) export(t *testing.T, what string) string {
	t.Helper()
	resp, err := http.Get(s.url + "/v1/export/" + what)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("export %s: %v, %s", what, err, text)
	}
	return string(text)
}

func (s service) storedRows(t *testing.T) []string {
	t.Helper()
	rows, err := s.pool.Query(t.Context(), `
SELECT concat_ws(' ', unit_key, occurred_at, items_total, order_id, properties) FROM event
UNION ALL SELECT concat_ws(' ', unit_key, treatment) FROM assignment ORDER BY 1`)
	if err != nil {
		t.Fatal(err)
	}
	all, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// An export escapes spreadsheet formulas, and importing the export restores the original IDs.
func TestImport_ofAnExport(t *testing.T) {
	t.Parallel()
	from := serve(t)
	from.startExperiment(t, "button", nil, "blue", "green")
	ids := []string{"=1+1", "'=1+1", "a;=1+1;", "a;'=1+1;", `a;"@b`, "＝1+1", "-abc", "+4930123", "'plain", "007", "0.12345678901234567", "a_x0041_b", "<a&b>"}
	for _, id := range ids {
		total := int64(1999)
		got, err := from.Record(t.Context(), []client.Event{{
			ID: uuid.NewString(), Unit: client.Unit{Type: "user", ID: id}, Type: "purchase", OccurredAt: time.Now(),
			ItemsTotal: &total, Currency: "EUR", OrderID: id, Properties: map[string]experiment.Value{"note": experiment.StringValue(id)},
		}})
		if err != nil || got[0].Result != experiment.EventAccepted {
			t.Fatalf("%s: %v, %v", id, got, err)
		}
		batch := client.AssignmentImport{Experiment: "button", UnitType: "user", Rows: []client.ImportedAssignment{{Unit: id, Treatment: "green"}}}
		if _, err := from.ImportAssignments(t.Context(), batch); err != nil {
			t.Fatal(err)
		}
	}
	if found := regexp.MustCompile(`[,;]"*[=＝@].*`).FindString(from.export(t, "events?format=csv")); found != "" {
		t.Errorf("a spreadsheet would evaluate %s as a formula", found)
	}
	for _, format := range []string{"ndjson", "csv", "xlsx"} {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			to, all := serve(t), csvimport.Result{Lines: int64(len(ids)), Inserted: int64(len(ids))}
			to.startExperiment(t, "button", nil, "blue", "green")
			got, err := csvimport.ImportAssignments(t.Context(), to, writeInput(t, from.export(t, "assignments?format="+format)), csvimport.Assignments{
				Experiment: "button", UnitType: "user", UnitColumn: "unit", TreatmentColumn: "treatment",
			})
			wantResult(t, got, err, all)
			got, err = csvimport.ImportEvents(t.Context(), to, writeInput(t, from.export(t, "events?format="+format)), csvimport.Events{
				UnitType: "user", UnitColumn: "unit", IDColumn: "id", OccurredAtColumn: "occurred_at", TypeColumn: "type",
				ItemsTotalColumn: "items_total", CurrencyColumn: "currency", OrderColumn: "order_id",
			})
			wantResult(t, got, err, all)
			if diff := cmp.Diff(from.storedRows(t), to.storedRows(t)); diff != "" {
				t.Errorf("-exported +imported:\n%s", diff)
			}
		})
	}
}
