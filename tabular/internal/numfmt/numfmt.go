// Package numfmt finds the currency in the number format of a workbook's cell.
package numfmt

import (
	"regexp"
	"strings"

	"golang.org/x/text/currency"
)

// symbolPattern matches the currency of a format code: [$CHF-807], a quoted code in capitals, a quoted local abbreviation, or a
// symbol. [$-407] is only a locale, and _€ is only a space.
var symbolPattern = regexp.MustCompile(`\[\$([^]-]{1,8})[]-]|" ?([A-Z]{3}|[A-Z]{1,2}\$|(?i:zł|kč|kr|fr|ft|lei|лв|руб|грн))\.? ?"|(?:^|[^_])(\p{Sc})`)

// FindSymbol returns the currency symbol or code that a number format displays, in upper case, or "".
func FindSymbol(code string) string {
	m := symbolPattern.FindStringSubmatch(strings.ReplaceAll(code, "[$-", "[-"))
	if m == nil {
		return ""
	}
	return strings.ToUpper(strings.TrimSuffix(m[1]+m[2]+m[3], "."))
}

// Identify returns the currency code for a result of FindSymbol, or one of the symbols $, ¥, KR and FR, which several currencies
// share. It returns "" for an unknown symbol, which may be a unit such as PCS.
func Identify(symbol string) string {
	known := map[string]string{
		"€": "EUR", "£": "GBP", "US$": "USD", "R$": "BRL", "A$": "AUD", "AU$": "AUD", "CA$": "CAD", "NZ$": "NZD", "HK$": "HKD", "MX$": "MXN", "NT$": "TWD",
		"ZŁ": "PLN", "KČ": "CZK", "FT": "HUF", "LEI": "RON", "ЛВ": "BGN", "₽": "RUB", "РУБ": "RUB", "₴": "UAH", "ГРН": "UAH", "₺": "TRY", "₪": "ILS",
		"₹": "INR", "₩": "KRW", "฿": "THB", "₫": "VND", "₱": "PHP", "₦": "NGN", "₸": "KZT", "R": "ZAR", "RP": "IDR", "RM": "MYR",
		"¥": "¥", "￥": "¥", "KR": "KR", "FR": "FR", "SFR": "CHF",
	}
	if code, ok := known[symbol]; ok {
		return code
	}
	if strings.Contains(symbol, "$") {
		return "$"
	}
	if _, err := currency.ParseISO(symbol); err == nil {
		return symbol
	}
	return ""
}
