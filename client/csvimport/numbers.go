package csvimport

import (
	"strings"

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
