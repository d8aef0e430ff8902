package csvimport_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client/csvimport"
)

func TestImport_columnsThatFewRowsHave(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]csvimport.Result{
		`[{"id":4,"customer":null}]`: {Lines: 1, Rejected: 1},
		strings.Repeat(`{"id":4}`+"\n", 2000) + `{"id":5,"customer":{"id":7}}`: {Lines: 2001, Rejected: 2000},
	} {
		path := filepath.Join(t.TempDir(), "orders.json")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		o := csvimport.Options{File: path, Rejects: path + csvimport.RejectsSuffix, DryRun: true}
		got, err := csvimport.ImportEvents(t.Context(), nil, o, csvimport.Events{UnitType: "user", UnitColumn: "customer.id", Type: "ordered"})
		if err != nil || got != want {
			t.Errorf("%.30s: %+v, %v, want %+v", text, got, err, want)
		}
	}
}
