package csvimport

import (
	"cmp"
	"errors"
	"slices"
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
	for _, c := range p.listValueColumns() {
		indexes = append(indexes, c.index)
	}
	return indexes
}

// listValueColumns returns all columns that hold the values of events.
func (p *eventParser) listValueColumns() []*valueColumn {
	if p.log != nil && p.log.value != nil {
		return append(slices.Clip(p.values), p.log.value)
	}
	return p.values
}

// resolveValues ends the scan of the value columns, with the decimal marks that all columns of numbers have shown.
func (p *eventParser) resolveValues() error {
	file := markEvidence{points: p.money.points, commas: p.money.commas}
	for _, c := range p.listValueColumns() {
		file.points, file.commas = file.points || c.points, file.commas || c.commas
	}
	var errs []error
	for _, c := range p.listValueColumns() {
		errs = append(errs, c.resolveFormat(file, p.hasSemicolons))
	}
	return cmp.Or(errs...)
}

// markEvidence says whether a decimal point and a decimal comma were seen.
type markEvidence struct{ points, commas bool }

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

// markDoubt finds the amounts that may have three decimal places or a thousands separator. A file without other evidence of its decimal
// mark is ambiguous if it has a bare number such as 4.125, or if all of its amounts have the form 19,990, as a DECIMAL(10,3) column has.
type markDoubt struct {
	bare, uniform error // about the first amount of each case
	isMixed       bool  // an amount has another form
}

// inspect examines a nonzero amount, which was parsed from cell.
func (d *markDoubt) inspect(cell string, a cells.Amount) {
	last := strings.LastIndexAny(cell, ".,")
	if last < 0 || a.Scale > 0 {
		d.isMixed = true
		return
	}
	decimal, err := cells.ParseAmount(cell, cells.Mark(cell[last]), a.Currency)
	if err != nil || decimal.Scale == 0 {
		d.isMixed = true
		return
	}
	doubt := &cells.DoubtError{Text: cell, Readings: decimal.String() + " or " + a.String(), Decide: "--decimal-mark point or comma"}
	hasCents := words.CurrencyDigits(a.Currency) > 0 // Some shops store fractions of a cent, but none store fractions of a yen.
	if hasCents && strings.Trim(cell, "-.0123456789") == "" {
		d.bare = cmp.Or[error](d.bare, doubt)
	}
	if _, err := decimal.Minor(a.Currency, true); err == nil {
		d.uniform = cmp.Or[error](d.uniform, doubt)
	} else if !hasCents {
		d.isMixed = true
	}
}

// explain returns the ambiguity, or nil. areMinor is true if the user has declared whole amounts to be minor units.
func (d *markDoubt) explain(areMinor bool) error {
	if d.isMixed || areMinor {
		return d.bare
	}
	return cmp.Or(d.bare, d.uniform)
}
