package csvimport

import (
	"fmt"

	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// isForeign reports whether the number format of a cell contradicts the currency of all lines. A currency column takes precedence
// over the format, because a sheet often has one format for a whole column.
func (m *moneyColumns) isForeign(row tabular.Row, index int) bool {
	if row.Currencies[index] == "" || m.currency >= 0 || m.defaultCurrency == "" || row.Fields[index] == "" {
		return false
	}
	_, err := cells.ParseAmount("1 "+row.Currencies[index], cells.Point, m.defaultCurrency)
	return err != nil
}

// checkCurrencies returns the reason to reject a purchase whose workbook shows an amount in another currency.
func (m *moneyColumns) checkCurrencies(row tabular.Row) error {
	for i, index := range []int{m.items, m.discounts} {
		if m.isForeign(row, index) {
			return fmt.Errorf("%s has a number format with the currency %s, but --currency is %s: correct --currency or the format, or use --currency-column",
				m.names[i], row.Currencies[index], m.defaultCurrency)
		}
	}
	return nil
}

// spellCurrencies appends the currency to the amounts that checkCurrencies rejects, because the rejects file has no number formats.
func (m *moneyColumns) spellCurrencies(row tabular.Row) {
	for _, index := range []int{m.items, m.discounts} {
		if m.isForeign(row, index) {
			row.Fields[index] += " " + row.Currencies[index]
		}
	}
}
