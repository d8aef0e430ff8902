package tabular

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// currencyFormat matches the currency of a format code: [$CHF-807], a quoted code in capitals, or a symbol. [$-407] is only a
// locale, and _€ is only a space.
var currencyFormat = regexp.MustCompile(`\[\$([^]-]{1,8})[]-]|" ?([A-Z]{3}) ?"|(?:^|[^[_])(\p{Sc})`)

// findShownCurrency returns the currency that a number format displays, or "".
func findShownCurrency(code string) string {
	m := currencyFormat.FindStringSubmatch(code)
	if m == nil {
		return ""
	}
	shown := strings.ToUpper(m[1] + m[2] + m[3])
	return cmp.Or(map[string]string{"EUR": "€", "GBP": "£", "USD": "$"}[shown], shown)
}

// compareCurrency records the first cell whose format shows another currency than an earlier cell of its column.
func (s *sheetReader) compareCurrency(cell xml.StartElement, column int) {
	style, _ := strconv.Atoi(attributeOf(cell, "s"))
	shown, t := s.book.currencies[style], s.book.table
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
