package csvimport_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client/csvimport"
)

// TestImportEvents_log imports a typical application log, with one event per line and the event type in a column.
func TestImportEvents_log(t *testing.T) {
	t.Parallel()
	const log = `user,event,amount,seconds,Device Type
ann,Product Viewed,,3.5,mobile
ann,order_completed,19.99,,mobile
bob,,,,desktop
bob,order_completed,,,desktop
`
	got := previewImport(t, writeInput(t, log), csvimport.Events{
		UnitType: "user", UnitColumn: "user", TypeColumn: "event", PurchaseType: "Order_Completed", ValueColumn: "seconds",
		ItemsTotalColumn: "amount", Currency: "EUR", PropertyColumns: []string{"Device Type"},
	})
	for _, want := range []string{
		`ann: product_viewed 3.5, now, Device_Type "mobile"`, `ann: purchase of 19.99 EUR, now, Device_Type "mobile"`,
		"event is empty", "a purchase needs a total", `"Product Viewed" became product_viewed`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("preview:\n%s\nwant %s", got, want)
		}
	}
}
