package csvimport_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client/csvimport"
)

func TestImportEvents_rejectsVersionsInTheRepeatedHour(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, zone, first, second string // A version is its total and its time of change.
		rejected                  int64
	}{
		{"both in the hour", "Europe/Berlin", "5.00,2025-10-26 02:50", "6.00,2025-10-26 02:10", 2},
		{"a date order from another row", "America/New_York", "5.00,11/02/2025 01:50", "6.00,11/02/2025 01:10", 2},
		{"a change after the placing", "Europe/Berlin", "5.00,", "6.00,2025-10-26 02:10", 2},
		{"half an hour", "Australia/Lord_Howe", "5.00,2025-04-06 01:50", "6.00,2025-04-06 01:35", 2},
		{"one in the hour", "Europe/Berlin", "5.00,2025-10-26 02:50", "6.00,2025-10-26 03:00", 0},
		{"one before the hour", "Europe/Berlin", "5.00,2025-10-26 01:59", "6.00,2025-10-26 02:00", 0},
		{"the same total", "Europe/Berlin", "5.00,2025-10-26 02:50", "5.00,2025-10-26 02:10", 0},
		{"offsets", "Europe/Berlin", "5.00,2025-10-26 02:50+02:00", "6.00,2025-10-26 02:10+01:00", 0},
		{"spring", "Europe/Berlin", "5.00,2025-03-30 03:50", "6.00,2025-03-30 03:10", 0},
		{"UTC", "UTC", "5.00,2025-10-26 02:50", "6.00,2025-10-26 02:10", 0},
	} {
		e := csvimport.Events{
			UnitType: "user", UnitColumn: "user", OrderColumn: "order", OccurredAtColumn: "at", ItemsTotalColumn: "total", ChangedAtColumn: "changed",
			Currency: "EUR", Reading: csvimport.Reading{TimeZone: c.zone},
		}
		placed := ",01/20/2025 10:00,"
		if strings.HasSuffix(c.first, ",") {
			placed = ",2025-10-26 02:50,"
		}
		o := writeInput(t, "user,order,at,total,changed\na,7"+placed+c.first+"\na,7"+placed+c.second+"\nb,8"+placed+c.first)
		result, err := csvimport.ImportEvents(t.Context(), newMemoryService(), o, e)
		if err != nil || result.Rejected != c.rejected {
			t.Errorf("%s: the import returned %+v, %v, want %d rejected rows", c.name, result, err, c.rejected)
		}
		if result.Rejected == 0 {
			continue
		}
		o.File, o.Rejects = o.Rejects, o.Rejects+".2"
		if got := previewImport(t, o, e); strings.Count(got, "occurs twice") != 2 {
			t.Errorf("%s: the unchanged rejects file gives\n%s", c.name, got)
		}
	}
}
