package cells

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/internal/words"
)

// Currency returns the code that a cell stands for, such as EUR for eur and €. It
// leaves a word that it does not know as it is, in capitals.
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

// Amount is money as a cell has it.
type Amount struct {
	Decimal

	Currency string
}

// ParseAmount reads a number with or without a currency before or after it. The currency
// that is given may be empty; then the cell must name it.
func ParseAmount(cell string, mark Mark, currency string) (Amount, error) {
	number, symbol := cutSymbol(cell)
	if number == "" {
		return Amount{}, ErrNotNumber
	}
	if symbol != "" {
		named, err := Currency(symbol)
		switch {
		case err != nil && currency == "":
			return Amount{}, err
		case err != nil: // such as $, which the given one says more of
		case len(named) != 3:
			return Amount{}, ErrNotNumber
		case currency != "" && named != currency:
			return Amount{}, fmt.Errorf("is in %s, not in %s", named, currency)
		default:
			currency = named
		}
	}
	d, err := ParseDecimal(number, mark)
	if _, doubt := errors.AsType[*DoubtError](err); doubt && words.CurrencyDigits(currency) != 3 {
		// No money has three digits behind its mark, so it is between thousands.
		if mark = Comma; strings.Contains(number, ",") {
			mark = Point
		}
		d, err = ParseDecimal(number, mark)
		d.Mark = MarkUnknown
	}
	return Amount{Decimal: d, Currency: currency}, err
}

// cutSymbol splits the number from what stands before or after it.
func cutSymbol(cell string) (number, symbol string) {
	first, last := strings.IndexFunc(cell, unicode.IsDigit), strings.LastIndexFunc(cell, unicode.IsDigit)
	if first < 0 {
		return "", ""
	}
	_, size := utf8.DecodeRuneInString(cell[last:])
	var n, s strings.Builder
	for i, r := range cell {
		switch {
		case i >= first && i < last+size, strings.ContainsRune("+-−()", r), r == '.' && i+1 == first && !unicode.IsLetter(before(cell, i)):
			n.WriteRune(r)
		case r == '.' || r == ',' || unicode.IsSpace(r):
		default:
			s.WriteRune(r)
		}
	}
	return n.String(), s.String()
}

func before(s string, i int) rune {
	r, _ := utf8.DecodeLastRuneInString(s[:i])
	return r
}

// Whole reports whether the cell has no fraction, but for the single 0 that a data
// frame adds to whole numbers.
func (a Amount) Whole() bool {
	return a.Scale == 0 || a.Scale == 1 && strings.HasSuffix(a.Digits, "0")
}

// Minor returns the amount in minor units of currency. A number without a fraction has
// them already, unless major.
func (a Amount) Minor(currency string, major bool) (int64, error) {
	places := words.CurrencyDigits(currency)
	if a.Whole() && !major {
		places = 0
	}
	n, ok := a.times(places)
	if !ok {
		return 0, fmt.Errorf("is no amount of %s, which has %d digits after the point", currency, places)
	}
	return n, nil
}
