package console_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// A customer's orders come to what they do in reports.
func TestCustomer_pageCannotCancel(t *testing.T) {
	t.Parallel()
	api := newService(t)
	_, err := api.store.Record(t.Context(), []experiment.Event{{
		ID: experiment.EventID{9}, Unit: experiment.Unit{Type: "user", ID: "ann"}, OccurredAt: began.Add(4 * time.Hour),
		Type: "purchase", ItemsTotal: new(int64(0)), Currency: "EUR", Order: "A1", Sender: experiment.SenderUnsignedPage,
	}})
	check(t, err)
	shows(t, newBrowser(t, api).get("/console/customers?type=user&id=ann").Body.String(), "12.99 EUR", "partly paid back", "does not count")
}
