package cells

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/internal/words"
)

// Currency returns the currency code for a cell, such as EUR for eur and €. It returns an unknown word in upper case.
func Currency(cell string) (string, error) {
	symbol := strings.ToUpper(strings.TrimSuffix(cell, "."))
	switch symbol {
	case "€", "EURO", "EUROS":
		return "EUR", nil
	case "£":
		return "GBP", nil
	case "US$", "U$S", "$US":
		return "USD", nil
	case "ZŁ":
		return "PLN", nil
	case "₹":
		return "INR", nil
	case "₩":
		return "KRW", nil
	case "₺":
		return "TRY", nil
	case "₪":
		return "ILS", nil
	case "₴":
		return "UAH", nil
	case "KČ":
		return "CZK", nil
	case "$", "¥", "KR", "FR":
		return "", &DoubtError{Text: cell, Readings: "the currency of several countries", Decide: "--currency, such as USD"}
	}
	return symbol, nil
}

// usesSymbol reports whether a currency can be written with one of the ambiguous symbols. The last letter of a code is usually the initial
// of the currency's name, such as D for a dollar.
func usesSymbol(currency, symbol string) bool {
	isOneOf := func(codes string) bool { return slices.Contains(strings.Fields(codes), currency) }
	switch strings.ToUpper(symbol) {
	case "$":
		return strings.HasSuffix(currency, "D") || isOneOf("ARS BRL CLP COP CUP CVE DOP MOP MXN NIO TOP UYU WST")
	case "¥":
		return isOneOf("CNH CNY JPY")
	case "KR":
		return isOneOf("DKK ISK NOK SEK")
	}
	return strings.HasSuffix(currency, "F")
}

// Amount is an amount of money as written in a cell.
type Amount struct {
	Decimal

	Currency string
}

// ParseAmount parses a number with an optional currency before or after it. mark is the decimal separator to assume for an
// ambiguous number. currency is the expected currency code. If it is empty, the result has the cell's currency, if any.
func ParseAmount(cell string, mark Mark, currency string) (Amount, error) {
	if err := checkSingleNumber(cell); err != nil {
		return Amount{}, err
	}
	number, symbol := cutSymbol(expandZeroDash(cell))
	if number == "" {
		return Amount{}, ErrNotNumber
	}
	if symbol != "" {
		named, err := Currency(symbol)
		switch {
		case err != nil && currency == "":
			return Amount{}, err
		case err != nil && !usesSymbol(currency, symbol):
			return Amount{}, fmt.Errorf("has the symbol %s, but the expected currency is %s", symbol, currency)
		case err != nil: // The given currency resolves an ambiguous symbol such as $.
		case len(named) != 3:
			return Amount{}, ErrNotNumber
		case currency != "" && named != currency:
			return Amount{}, fmt.Errorf("is in %s, but the expected currency is %s", named, currency)
		default:
			currency = named
		}
	}
	d, err := ParseDecimal(number, mark)
	if _, ambiguous := errors.AsType[*DoubtError](err); ambiguous && words.CurrencyDigits(currency) != 3 {
		// This currency does not have three decimal places, so the mark is a thousands separator.
		if mark = Comma; strings.Contains(number, ",") {
			mark = Point
		}
		d, err = ParseDecimal(number, mark)
		d.Mark = MarkUnknown
	}
	return Amount{Decimal: d, Currency: currency}, err
}

// cutSymbol separates the number from the currency symbol before or after it.
func cutSymbol(cell string) (number, symbol string) {
	first, last := strings.IndexFunc(cell, unicode.IsDigit), strings.LastIndexFunc(cell, unicode.IsDigit)
	if first < 0 {
		return "", ""
	}
	_, size := utf8.DecodeRuneInString(cell[last:])
	var n, s strings.Builder
	for i, r := range cell {
		switch {
		case i >= first && i < last+size, strings.ContainsRune("+-−()", r), r == '.' && i+1 == first && !unicode.IsLetter(runeBefore(cell, i)):
			n.WriteRune(r)
		case r == '.' || r == ',' || unicode.IsSpace(r):
		default:
			s.WriteRune(r)
		}
	}
	return n.String(), s.String()
}

func runeBefore(s string, i int) rune {
	r, _ := utf8.DecodeLastRuneInString(s[:i])
	return r
}

// Whole reports whether the amount was written without a fraction. The ".0" that data frames append to integers does
// not count as a fraction.
func (a Amount) Whole() bool {
	return a.Scale == 0 || a.Scale == 1 && strings.HasSuffix(a.Digits, "0")
}

// Minor returns the amount in minor units of currency, such as cents. A number without a fraction is taken to be in minor units
// already, unless major is true, which makes it a number of major units such as euros.
func (a Amount) Minor(currency string, major bool) (int64, error) {
	places := words.CurrencyDigits(currency)
	if a.Whole() && !major {
		places = 0
	}
	n, ok := a.scaleToInt(places)
	if !ok {
		return 0, fmt.Errorf("is too large or has too many decimal places for an amount in %s (at most %d decimal places)", currency, places)
	}
	return n, nil
}
