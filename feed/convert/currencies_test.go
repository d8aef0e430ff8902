package convert_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/xuri/excelize/v2"

	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestEvents_compareTheCurrencyOfANumberFormat(t *testing.T) {
	t.Parallel()
	f := excelize.NewFile()
	var file bytes.Buffer
	dollars, err := f.NewStyle(&excelize.Style{CustomNumFmt: new(`"$"0.00`)})
	testkit.NoError(t, errors.Join(err, f.SetSheetRow("Sheet1", "A1", &[]any{"u", "at", "sum", "code"}),
		f.SetSheetRow("Sheet1", "A2", &[]any{"ann", "2026-01-01T10:00:00Z", 20, "EUR"}), f.SetCellStyle("Sheet1", "C2", "C2", dollars), f.Write(&file), f.Close()))
	const to = "columns: {renamed: sum, converted: number(sum) * 0.5}\nto: {events: {unit: u, occurred_at: at, amounts: major, "
	for fields, want := range map[string]string{
		"items_total: sum, currency: EUR":         "2: sum has a number format",
		"items_total: renamed, currency: EUR":     "2: renamed has a number format",
		"items_total: sum, currency: USD":         "ann 2000",
		"items_total: sum, currency_column: code": "ann 2000",
		"items_total: converted, currency: EUR":   "ann 1000",
	} {
		if got := convertToText(t, to+fields+"}}", file.String()); !strings.Contains(got, want) {
			t.Errorf("%s gives %q, want %q", fields, got, want)
		}
	}
	plan, err := surveyFile(t, to+"items_total: sum, currency: EUR}}", "a.xlsx", file.String())
	if err != nil || len(plan.Sample) != 1 || plan.Sample[0].Cells[2] != "20 $" {
		t.Errorf("a retry would not know the currency of the rejected rows %+v: %v", plan.Sample, err)
	}
}
