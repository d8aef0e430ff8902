package experiment_test

import (
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

func TestAdmitOrder_dropsPlaceholders(t *testing.T) {
	t.Parallel()
	for id, isDropped := range map[string]bool{
		"0": true, " ": true, "-1": true, "N/A": true, "<nil>": true, "[object Object]": true, "00000000-0000-0000-0000-000000000000": true,
		"10": false, "A0": false, "order-0": false, "nana": false, "注文": false,
	} {
		if order, dropped := experiment.AdmitOrder(id); (order == "") != isDropped || (dropped != nil) != isDropped {
			t.Errorf("AdmitOrder(%q) = %q, %v", id, order, dropped)
		}
	}
}
