package cells_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/tabular/cells"
)

func TestClock(t *testing.T) {
	t.Parallel()
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Skip(err) // The host has no time zone database.
	}
	in := cells.Clock{Zone: berlin}
	const want = "2026-12-01T08:00:00Z"
	tests := []struct {
		clock cells.Clock
		cell  string
		want  string // the time, or a part of the error
	}{
		{cells.Clock{}, "2026-12-01T08:00:00Z", want},
		{cells.Clock{}, "2026-12-01 08:00:00+00", want},
		{cells.Clock{}, "2026-12-01 08:00:00 UTC", want},
		{cells.Clock{}, "2026-12-01 08:00:00.000000 UTC", want},
		{cells.Clock{}, "2026-12-01T03:00-0500", want},
		{cells.Clock{}, "2026-12-01 09:00:00 +0100", want},
		{cells.Clock{}, "2026/12/1 8:00:00 GMT", want},
		{cells.Clock{}, "Tue, 01 Dec 2026 08:00:00 GMT", want},
		{cells.Clock{}, "Dec 1, 2026 8:00:00 AM UTC", want},
		{cells.Clock{}, "1796112000", want},
		{cells.Clock{}, "1796112000.000", want},
		{cells.Clock{}, "1796112000000", want},
		{cells.Clock{}, "1.12.2026 08:00Z", want},
		{in, "2026-12-01 09:00:00", want},
		{in, "2026-12-01T09:00", want},
		{in, "20261201090000", want},
		{in, "1.12.2026 9:00", want},
		{in, "2026-12-01", "2026-11-30T23:00:00Z"},
		{in, "2026-07-01 10:00", "2026-07-01T08:00:00Z"},
		{cells.Clock{Zone: berlin, Order: cells.MonthFirst}, "12/1/2026 9:00 AM", want},
		{cells.Clock{Zone: berlin, Order: cells.MonthFirst}, "12/1/26, 9:00 a.m.", want},
		{cells.Clock{Zone: berlin, Order: cells.DayFirst}, "01/12/2026 09:00", want},
		{cells.Clock{Zone: time.UTC, Workbook: true}, "46357.333333333336", want},
		{cells.Clock{Zone: time.UTC, Workbook: true, Date1904: true}, "44895.333333333336", want},
		{cells.Clock{Zone: time.UTC}, "46357.333333", want},

		{cells.Clock{}, "2026-12-01 08:00:00", "in UTC or in another time zone: specify --time-zone"},
		{cells.Clock{}, "2026-12-01", "specify --time-zone"},
		{in, "2026120109", "may be 2026-12-01 09:00 or a Unix time in the year 2034: specify --date-order ymd"},
		{cells.Clock{Zone: berlin, Order: cells.YearFirst}, "2026120109", want},
		{cells.Clock{Unix: true}, "2026120109", "2034-03-16T11:08:29Z"},
		{in, "202612010900", want},
		{cells.Clock{Zone: time.UTC, Workbook: true}, "59", "1900-02-28T00:00:00Z"},
		{cells.Clock{}, "46357.333333", "may be 2026-12-01 08:00 in UTC"},
		{in, "03/04/2026", "03/04/2026 is ambiguous and may be 3 April or 4 March: specify --date-order"},
		{in, "03/04/26", "specify --date-order"},
		{in, "2026-12-01 08:00 CET", "write the offset"},
		{in, "31.2.2026", "is not a valid date"},
		{in, "2026-12-01 25:00", "must be a time"},
		{in, "yesterday", "must be a time"},
		{in, "17", "must be a time"},
		{in, "", "must be a time"},
	}
	for _, tt := range tests {
		got, err := tt.clock.Parse(tt.cell)
		text := got.UTC().Format(time.RFC3339Nano)
		if err != nil {
			text = err.Error()
		}
		if err == nil && text != tt.want || !strings.Contains(text, tt.want) {
			t.Errorf("Parse(%q) = %s, want %s", tt.cell, text, tt.want)
		}
	}
}

func TestParseAmount(t *testing.T) {
	t.Parallel()
	tests := []struct {
		cell, currency string
		mark           cells.Mark
		major          bool
		want           string
	}{
		{cell: "1999", currency: "EUR", want: "19.99 EUR"},
		{cell: "19.99", currency: "EUR", want: "19.99 EUR"},
		{cell: "1.234,50", currency: "EUR", want: "1,234.50 EUR"},
		{cell: "€1,234.50", want: "1,234.50 EUR"},
		{cell: "1 234,50 €", want: "1,234.50 EUR"},
		{cell: "1'234.50", currency: "CHF", want: "1,234.50 CHF"},
		{cell: "eur 5,5", want: "5.50 EUR"},
		{cell: "$12.30", currency: "CAD", want: "12.30 CAD"},
		{cell: "$12.30", currency: "MXN", want: "12.30 MXN"},
		{cell: "12.30 kr", currency: "SEK", want: "12.30 SEK"},
		{cell: "$20.00", currency: "EUR", want: "the expected currency is EUR"},
		{cell: "¥20", currency: "USD", want: "the expected currency is USD"},
		{cell: "-19.99", currency: "EUR", want: "-19.99 EUR"},
		{cell: "(19.99)", currency: "EUR", want: "-19.99 EUR"},
		{cell: "1000.0", currency: "EUR", want: "10.00 EUR"},
		{cell: "1,000", currency: "EUR", want: "10.00 EUR"},
		{cell: "49,-", currency: "EUR", want: "49.00 EUR"},
		{cell: "CHF 10.–", want: "10.00 CHF"},
		{cell: "-1.250,-- €", want: "-1,250.00 EUR"},
		{cell: "49,50-", currency: "EUR", want: "-49.50 EUR"},
		{cell: "1e3", currency: "EUR", want: "10.00 EUR"},
		{cell: "20", currency: "EUR", major: true, want: "20.00 EUR"},
		{cell: "90071992547409.93", currency: "EUR", want: "90,071,992,547,409.93 EUR"},
		{cell: "500", currency: "JPY", want: "500 JPY"},
		{cell: "1.234", currency: "KWD", mark: cells.Point, want: "1.234 KWD"},

		{cell: "1.234", currency: "KWD", want: "--decimal-mark"},
		{cell: "19.999", currency: "EUR", mark: cells.Point, want: "at most 2 decimal places"},
		{cell: "19.99", currency: "JPY", want: "at most 0 decimal places"},
		{cell: "$5", want: "--currency"},
		{cell: "£5", currency: "EUR", want: "is in GBP, but the expected currency is EUR"},
		{cell: "12,34,5", currency: "EUR", want: "is not a number"},
		{cell: "#REF!", currency: "EUR", want: "is not a number"},
		{cell: "about 5", currency: "EUR", want: "is not a number"},
		{cell: "99999999999999999999", currency: "EUR", want: "is too large or has too many decimal places"},
	}
	for _, tt := range tests {
		got := ""
		a, err := cells.ParseAmount(tt.cell, tt.mark, tt.currency)
		if err == nil {
			var n int64
			if n, err = a.Minor(a.Currency, tt.major); err == nil {
				got = words.Money(n, a.Currency)
			}
		}
		if err != nil {
			got = err.Error()
		}
		if err == nil && got != tt.want || !strings.Contains(got, tt.want) {
			t.Errorf("%q in %s = %s, want %s", tt.cell, tt.currency, got, tt.want)
		}
	}
}

func TestParseDecimal(t *testing.T) {
	t.Parallel()
	for cell, want := range map[string]string{
		"4,5": "4.5", "1,234.5": "1234.5", "1.234.567": "1234567", ".5": "0.5", "+4": "4", "−3": "-3", "１２": "12", "1.5E-3": "0.0015",
		"0.123": "0.123", "12.5-": "-12.5", "49,-": "49.00",
	} {
		d, err := cells.ParseDecimal(cell, cells.MarkUnknown)
		if err != nil || d.String() != want {
			t.Errorf("ParseDecimal(%q) = %s, %v, want %s", cell, d, err, want)
		}
	}
	if _, err := cells.ParseDecimal("1,234", cells.MarkUnknown); err == nil || !strings.Contains(err.Error(), "1,234 is ambiguous and may be 1.234 or 1234") {
		t.Errorf("1,234 = %v, want an error that names both interpretations", err)
	}
	for _, cell := range []string{"", "-", "1,23.4", "0x10", "5%", "NaN", "1e", "1e99999", "--5", "1.2.3"} {
		if d, err := cells.ParseDecimal(cell, cells.MarkUnknown); !errors.Is(err, cells.ErrNotNumber) {
			t.Errorf("ParseDecimal(%q) = %v, %v, want ErrNotNumber", cell, d, err)
		}
	}
}

func TestID(t *testing.T) {
	t.Parallel()
	for cell, want := range map[string]string{
		" 001 ": "001", "\u00a0a\u00a0b\u200b": "a\u00a0b", "12E4": "12E4", "1.0.0": "1.0.0", "17.25": "17.25", "a.0": "a.0", "null island": "null island",
		"1,001": "", "1.001": "", "12 345 678": "", "1\u202f001": "", "1'001": "", "192.168.100.200": "192.168.100.200", "0.125": "0.125", "1.001,002": "1.001,002",
		"1.23457E+11": "", "1,23457E+11": "", "1e+17": "", "17.0": "", "NULL": "", "#n/a": "",
	} {
		got, err := cells.ID(cell)
		if got != want || (err != nil) != (want == "") {
			t.Errorf("ID(%q) = %q, %v, want %q", cell, got, err, want)
		}
	}
}
