package console_test

import (
	"net/url"
	"strings"
	"testing"
)

const uploadPath = "/console/upload"

func TestUpload_subtractsDiscountsOnce(t *testing.T) {
	t.Parallel()
	const isNet, mayBeNet = "already has the discounts subtracted", "may already have the discounts subtracted"
	s := newShop(t)
	ordersFile := func(columns, rows string) string {
		return "user,currency," + columns + "\nann,EUR," + strings.ReplaceAll(rows, " ", "\nann,EUR,") + "\n"
	}
	for _, c := range []struct{ columns, rows, total, discounts, warning string }{
		{"subtotal,discount,total", "100.00,10.00,90.00", "subtotal", "discount", ""},
		{"Sub Total,discount,total", "100.00,,104.90", "Sub Total", "discount", ""},
		{"subtotal,discount,grand_total", "100.00,10.00,90.00", "subtotal", "discount", ""},
		{"goods,discount,shipping,tax,total", "100.00,10.00,4.90,14.37,94.90", "goods", "discount", ""},
		{"goods,discount,total", strings.Repeat("50.00,0,50.00 ", 30) + "100.00,10.00,90.00", "goods", "discount", ""},
		{"subtotal,discount,shipping,total", "90.00,10.00,4.90,94.90", "subtotal", "", ""},
		{"total,discount,paid", "100.00,10.00,90.00", "total", "discount", ""},
		{"items_total,discount", "100.00,10.00", "items_total", "discount", ""},
		{"subtotal,total", "100.00,90.00", "total", "", ""},
		{"total,discount", "90.00,10.00", "total", "discount", mayBeNet},
		{"price,discount,total", "100.00,10.00,90.00 100.00,0,200.00", "total", "discount", mayBeNet},
	} {
		body := s.sendFile(uploadPath, "orders.csv", ordersFile(c.columns, c.rows), nil).Body.String()
		form := readFormValues(t, body)
		if total, discounts := form.Get("items-total-column"), form.Get("discounts-column"); total != c.total || discounts != c.discounts {
			t.Errorf("%s: the total is %q and the discounts are %q, want %q and %q", c.columns, total, discounts, c.total, c.discounts)
		}
		if strings.Contains(body, isNet) || strings.Contains(body, mayBeNet) != (c.warning != "") {
			t.Errorf("%s: the preview does not have exactly the warning %q", c.columns, c.warning)
		}
	}

	page := s.sendFile(uploadPath, "orders.csv", ordersFile("subtotal,discount,total", "100.00,10.00,90.00"), nil)
	checkPageShows(t, s.resubmitForm(uploadPath, page, url.Values{"items-total-column": {"total"}}).Body.String(), isNet, "Select “subtotal”")
	page = s.sendFile(uploadPath, "orders.csv", ordersFile("subtotal,discount,total", "90.00,10.00,90.00"), nil)
	checkPageShows(t, s.resubmitForm(uploadPath, page, url.Values{"discounts-column": {"discount"}}).Body.String(), isNet)
}

func TestUpload_findsTimeAndCurrency(t *testing.T) {
	t.Parallel()
	const at = "2024-04-03 10:00:00"
	s := newShop(t)
	for _, c := range []struct{ columns, row, time, currency string }{
		{"placed_at,currency_code", at + ",SEK", "placed_at", "currency_code"},
		{"purchased_at,Order Currency", "1712138400,eur", "purchased_at", "Order Currency"},
		{"Paid at,Währung", "03/04/2024,SEK", "Paid at", "Währung"},
		{"date_modified,date_paid,date_created,currency_rate", at + "," + at + "," + at + ",1.5", "date_created", ""},
		{"Created (UTC),land", at + ",DEU", "Created (UTC)", ""},
		{"orderPlacedAt,currencyCode", at + ",USD", "orderPlacedAt", "currencyCode"},
		{"customer_created_at,paid,shop_currency,buyer_currency", at + ",1712138400,EUR,SEK", "", ""},
	} {
		form := readFormValues(t, s.sendFile(uploadPath, "orders.csv", "user,total,"+c.columns+"\nann,9.50,"+c.row+"\n", nil).Body.String())
		if time, currency := form.Get("occurred-at-column"), form.Get("currency-column"); time != c.time || currency != c.currency {
			t.Errorf("%s: the time is %q and the currency is %q, want %q and %q", c.columns, time, currency, c.time, c.currency)
		}
	}

	page := s.sendFile(uploadPath, "orders.csv", "user,total,Bestelldatum,shop_currency,buyer_currency\nann,9.50,"+at+",EUR,SEK\n", nil)
	body := s.resubmitForm(uploadPath, page, url.Values{"currency": {"EUR"}}).Body.String()
	checkPageShows(t, body, "The column “Bestelldatum” has times", "The column “buyer_currency” has other currencies than EUR")
	checkOmits(t, body, "“shop_currency” has")

	page = s.sendFile(uploadPath, "users.csv", "user,variant,enrolled_on\nann,a,2024-04-03\n", map[string]string{"kind": "assignments"})
	if got := readFormValues(t, page.Body.String()).Get("assigned-at-column"); got != "enrolled_on" {
		t.Errorf("the time of the assignments is %q, want enrolled_on", got)
	}
}
