package words

import (
	"math"
	"strconv"
	"strings"
)

// CurrencyDigits returns the number of decimal places of a currency, according to ISO 4217.
func CurrencyDigits(currency string) int {
	switch currency {
	case "BIF", "CLP", "DJF", "GNF", "ISK", "JPY", "KMF", "KRW", "PYG", "RWF", "UGX", "VND", "VUV", "XAF", "XOF", "XPF":
		return 0
	case "BHD", "IQD", "JOD", "KWD", "LYD", "OMR", "TND":
		return 3
	}
	return 2
}

// PlainAmount formats an amount in minor units, such as cents, as a machine-readable decimal: 1234.50.
func PlainAmount(minor int64, currency string) string {
	places := CurrencyDigits(currency)
	digits, negative := strings.CutPrefix(strconv.FormatInt(minor, 10), "-")
	if len(digits) <= places {
		digits = strings.Repeat("0", places+1-len(digits)) + digits
	}
	if places > 0 {
		digits = digits[:len(digits)-places] + "." + digits[len(digits)-places:]
	}
	if negative {
		return "-" + digits
	}
	return digits
}

// Amount is like PlainAmount, but adds thousands separators: 1,234.50.
func Amount(minor int64, currency string) string { return groupDigits(PlainAmount(minor, currency)) }

// Money is like Amount, but appends the currency: 1,234.50 EUR.
func Money(minor int64, currency string) string { return Amount(minor, currency) + " " + currency }

// RoundedMoney is like Money, but accepts an amount that is fractional or outside the range of int64.
func RoundedMoney(minor float64, currency string) string {
	if !(math.Abs(minor) <= 9e18) {
		return Compact(minor/math.Pow10(CurrencyDigits(currency)), 3) + " " + currency
	}
	return Money(int64(math.Round(minor)), currency)
}
