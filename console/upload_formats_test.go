package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func TestUpload_keepsNumbersAndEnforcesLimits(t *testing.T) {
	t.Parallel()
	const path = "/console/upload"
	s := newShop(t)
	page := s.sendFile(path, "weights.json", `[{"user":"ann","event":"weighed","value":1.125},{"user":"ben","event":"weighed","value":"1.250"}]`, nil)
	checkPageShows(t, s.resubmitForm(path, page, url.Values{"decimal-mark": {"comma"}}).Body.String(), "ann: weighed 1.125,", "ben: weighed 1250,")

	deep := `[{"user":"ann","w":` + strings.Repeat(`{"a":`, 200) + "1" + strings.Repeat("}", 201) + "]"
	checkPageShows(t, s.sendFile(path, "deep.json", deep, nil).Body.String(), "exceeds the limit on nesting depth (100 levels)")
}

func TestUpload_guidesColumnMapping(t *testing.T) {
	t.Parallel()
	const path = "/console/upload"
	s := newShop(t)
	file := "Spring orders\nCustomerID,,InvoiceDate,Total,Note\nc1,unnamed,2024-04-03,19.99,<i>" + strings.Repeat("x", 100) + "\nc2,,2024-04-04,5.00,\nc3,,2024-04-05,6.00,\nc4,,2024-04-06,7.77,\n"
	page := s.sendFile(path, "orders.csv", file, nil)
	body := page.Body.String()
	if got := readFormValues(t, body); page.Code != http.StatusOK || got.Get("unit-column") != "CustomerID" || got.Get("occurred-at-column") != "InvoiceDate" {
		t.Errorf("status %d with the mapping %v", page.Code, got)
	}
	checkPageShows(t, body, "Currency of all amounts: Enter a currency")
	checkContains(t, body, "<td>c1</td><td>2024-04-03</td><td>19.99</td><td>&lt;i&gt;"+strings.Repeat("x", 37)+"…</td>")
	checkOmits(t, body, `role="alert"`, "aria-invalid", "unnamed", "7.77")

	// The missing setting becomes an error only after the user has submitted the form without it.
	checkContains(t, s.resubmitForm(path, page, nil).Body.String(), `id="currency-problem"`)
	checkPageShows(t, s.resubmitForm(path, page, url.Values{"currency": {"EUR"}}).Body.String(), "4 lines, of which 0 would be rejected")
}

func TestUpload_refundsWithoutAHeader(t *testing.T) {
	t.Parallel()
	const path = "/console/upload"
	s := newShop(t)
	page := s.sendFile(path, "log.csv", "ann,paid,19.99\nann,refunded,5.25\nben,fee,1.75\n", nil)
	page = s.resubmitForm(path, page, url.Values{"column-names": {"user,event,amount"}})
	page = s.resubmitForm(path, page, url.Values{
		"unit-column": {"user"}, "type-column": {"event"}, "items-total-column": {"amount"}, "currency": {"EUR"},
		"purchase-type": {"purchase, paid"}, "refund-type": {"refunded"},
	})
	checkPageShows(t, page.Body.String(), "ann: purchase of 19.99 EUR", "ann: purchase of -5.25 EUR", "ignored 1 value in column amount", "“Refund event name”")
}
