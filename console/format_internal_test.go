package console

import (
	"strings"
	"testing"
)

func TestWords(t *testing.T) {
	t.Parallel()
	for got, want := range map[string]string{
		significant(0.0123, 3):                             "0.0123",
		significant(-12.345, 3):                            "−12.3",
		significant(1234.5, 3):                             "1,235",
		significant(0, 3):                                  "0",
		percent(0.12345):                                   "12.3 %",
		formatMoney(1e40, "EUR"):                           "1e+38 EUR",
		formatMoney(123450, "EUR"):                         "1,234.50 EUR",
		formatMoney(-5, "JPY"):                             "−5 JPY",
		sentence("is wrong"):                               "Is wrong.",
		sentence("big_gift has none"):                      "big_gift has none.",
		sentence("is it?"):                                 "Is it?",
		withNoBreakSpaces("blue won: 12.3 % against 10 %"): "blue won: 12.3 % against 10 %",
	} {
		if got = strings.ReplaceAll(got, nbsp, " "); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
