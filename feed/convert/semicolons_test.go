package convert_test

import (
	"strings"
	"testing"
)

func TestEvents_askForTheDecimalMarkOfAFileWithSemicolons(t *testing.T) {
	t.Parallel()
	for _, fields := range []string{"type: visit, value: n", "items_total: n, amounts: major, currency: EUR"} {
		_, err := surveyFile(t, "to: {events: {unit: u, occurred_at: at, "+fields+"}}", "a.csv", "u;at;n\nann;2026-01-01T10:00:00Z;1.200\n")
		if err == nil || !strings.Contains(err.Error(), "read.decimal_mark") {
			t.Errorf("%s gives the error %v", fields, err)
		}
	}
}
