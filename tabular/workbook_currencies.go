package tabular

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"strconv"

	"github.com/xpd-platform/xpd/tabular/internal/numfmt"
)

// shownCurrency is the currency that a number format displays. The zero value means none.
type shownCurrency struct {
	symbol string // for notes
	code   string // for Row.Currencies
}

func findShownCurrency(format string) shownCurrency {
	symbol := numfmt.FindSymbol(format)
	return shownCurrency{cmp.Or(map[string]string{"EUR": "€", "GBP": "£", "USD": "$"}[symbol], symbol), numfmt.Identify(symbol)}
}

// setCurrency adds an entry to r.Currencies, unless code is empty.
func setCurrency(r *Row, column int, code string) {
	if code == "" {
		return
	}
	if r.Currencies == nil {
		r.Currencies = map[int]string{}
	}
	r.Currencies[column] = code
}

// noteCurrency adds the currency of a cell's format to the row. It also records the first cell whose format shows another currency
// than an earlier cell of its column.
func (s *sheetReader) noteCurrency(cell xml.StartElement, row *Row, column int) {
	style, _ := strconv.Atoi(attributeOf(cell, "s"))
	setCurrency(row, column, s.book.currencies[style].code)
	shown, t := s.book.currencies[style].symbol, s.book.table
	if shown == "" || t.otherCurrency != "" {
		return
	}
	if s.currencies == nil {
		s.currencies = map[int]string{}
	}
	if s.currencies[column] = cmp.Or(s.currencies[column], shown); s.currencies[column] != shown {
		t.otherCurrency = fmt.Sprintf("%.12s shows %s, and an earlier cell shows %s", cmp.Or(attributeOf(cell, "r"), "one cell"), shown, s.currencies[column])
	}
}
