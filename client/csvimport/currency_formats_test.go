package csvimport_test

import (
	"strings"
	"testing"

	"github.com/xuri/excelize/v2"

	"github.com/xpd-platform/xpd/client/csvimport"
)

func workbookEvents(currency string) csvimport.Events {
	return csvimport.Events{
		UnitType: "user", UnitColumn: "user", ItemsTotalColumn: "total", Currency: currency, Reading: csvimport.Reading{WholeAmounts: "major"},
	}
}

func TestImportEvents_comparesTheCurrencyOfANumberFormat(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ format, accepted, rejected string }{
		{`0.00 €`, "EUR", "USD"},
		{`"$"#,##0.00`, "CAD", "EUR"},
		{`[$$-409]0.00`, "USD", "GBP"},
		{`[$USD] 0.00`, "USD", "CAD"},
		{`[$£-809]0`, "GBP", "EUR"},
		{`0.00 "SEK"`, "SEK", "NOK"},
		{`0.00\ [$kr.-406]`, "DKK", "EUR"},
		{`#,##0\ "zł"`, "PLN", "EUR"},
		{`#,##0\ "Ft"`, "HUF", "EUR"},
		{`"R$"\ 0.00`, "BRL", "USD"},
		{`0.00\ "₽"`, "RUB", "EUR"},
		{`[$￥-411]0`, "JPY", "EUR"},
		{`0.00 "NET"`, "EUR", ""},
		{`[$-407]0.00\ _€`, "USD", ""},
	} {
		file := writeInput(t, encodeStyledAmount(t, excelize.Style{CustomNumFmt: &c.format}))
		if got := previewImport(t, file, workbookEvents(c.accepted)); !strings.HasPrefix(got, "a: purchase of 20") {
			t.Errorf("%s in %s gives %s", c.format, c.accepted, got)
		}
		if c.rejected == "" {
			continue
		}
		if got := previewImport(t, file, workbookEvents(c.rejected)); !strings.HasPrefix(got, "total has a number format") {
			t.Errorf("%s in %s gives %s", c.format, c.rejected, got)
		}
	}
}

func TestImportEvents_rejectsFileKeepsTheCurrencyOfANumberFormat(t *testing.T) {
	t.Parallel()
	o := writeInput(t, encodeStyledAmount(t, excelize.Style{CustomNumFmt: new(`"$"0.00`)}))
	result, err := csvimport.ImportEvents(t.Context(), newMemoryService(), o, workbookEvents("EUR"))
	if err != nil || result.Rejected != 1 {
		t.Fatalf("the import returned %+v, %v", result, err)
	}
	o.File, o.Rejects = o.Rejects, o.Rejects+".2"
	for currency, want := range map[string]string{"EUR": "has the symbol $", "USD": "purchase of 20.00 USD"} {
		if got := previewImport(t, o, workbookEvents(currency)); !strings.Contains(got, want) {
			t.Errorf("the rejects file in %s gives %s", currency, got)
		}
	}
}
