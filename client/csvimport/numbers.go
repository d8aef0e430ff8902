package csvimport

import (
	"errors"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// numberParser is a parser that reads some columns as numbers.
type numberParser interface {
	// numericColumns returns the indexes of these columns. An index of -1 must be ignored.
	numericColumns() []int
	// inspectDisplay examines how a line displays its numbers, during the format detection.
	inspectDisplay(row tabular.Row)
}

func (p *eventParser) numericColumns() []int {
	indexes := []int{p.money.items, p.money.discounts}
	for _, c := range p.values {
		indexes = append(indexes, c.index)
	}
	if p.log != nil && p.log.value != nil {
		indexes = append(indexes, p.log.value.index)
	}
	return indexes
}

func (p *eventParser) inspectDisplay(row tabular.Row) { p.money.inspectDisplay(row) }

// protectNumbers rewrites the fields that the file stores as typed numbers, so that the decimal mark of text cells
// cannot change their value. The rejects file, which has no types, gets the same spelling.
func (im *importer[R]) protectNumbers(row tabular.Row) {
	for _, index := range im.numericColumns {
		if index >= 0 && row.IsNumeric(index) {
			row.Fields[index] = cells.Disambiguate(row.Fields[index])
		}
	}
}

// isPropertyColumn reports whether a column can hold properties because of its name.
func isPropertyColumn(name string) bool {
	name = strings.ToLower(tabular.Trim(name))
	return name == propertiesColumn || strings.HasPrefix(name, propertiesColumn+".") || strings.HasPrefix(name, "property_")
}

// isAmbiguous reports whether err is about a cell that has two readings.
func isAmbiguous(err error) bool {
	_, ok := errors.AsType[*cells.DoubtError](err)
	return ok
}

// markDoubt finds an amount column such as DECIMAL(10,3). Each amount of that column, such as 19.990, also reads as a whole number with a
// thousands separator.
type markDoubt struct {
	err         error // about the first amount that is valid in both readings
	isDisproved bool  // an amount has another form
}

// inspect examines a nonzero amount, which was parsed from cell.
func (d *markDoubt) inspect(cell string, a cells.Amount) {
	last := strings.LastIndexAny(cell, ".,")
	if d.isDisproved || last < 0 || a.Scale > 0 {
		d.isDisproved = true
		return
	}
	decimal, err := cells.ParseAmount(cell, cells.Mark(cell[last]), a.Currency)
	if err != nil || decimal.Scale == 0 {
		d.isDisproved = true
		return
	}
	if _, err := decimal.Minor(a.Currency, true); err != nil { // Some shops store fractions of a cent, but none store fractions of a yen.
		d.isDisproved = words.CurrencyDigits(a.Currency) == 0
	} else if d.err == nil {
		d.err = &cells.DoubtError{Text: cell, Readings: decimal.String() + " or " + a.String(), Decide: "--decimal-mark point or comma"}
	}
}
