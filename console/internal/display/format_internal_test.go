package display

import (
	"strings"
	"testing"
)

func TestWords(t *testing.T) {
	t.Parallel()
	for got, want := range map[string]string{
		Significant(0.0123, 3):                             "0.0123",
		Significant(-12.345, 3):                            "−12.3",
		Significant(1234.5, 3):                             "1,235",
		Significant(0, 3):                                  "0",
		Percent(0.12345):                                   "12.3 %",
		FormatMoney(1e40, "EUR"):                           "1e+38 EUR",
		FormatMoney(123450, "EUR"):                         "1,234.50 EUR",
		FormatMoney(-5, "JPY"):                             "−5 JPY",
		Sentence("is wrong"):                               "Is wrong.",
		Sentence("big_gift has none"):                      "big_gift has none.",
		Sentence("is it?"):                                 "Is it?",
		WithNoBreakSpaces("blue won: 12.3 % against 10 %"): "blue won: 12.3 % against 10 %",
	} {
		if got = strings.ReplaceAll(got, NBSP, " "); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
