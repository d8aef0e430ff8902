package convert

import (
	"slices"
	"strings"

	"cel.dev/cel-go/common/types"

	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// Formulas see every cell as a string, even a cell that the file stores as a number. That matters only for numbers such
// as 1.125, which as text could mean 1125. The cursor, which evaluates one line at a time, therefore records those numbers,
// and the cellParser recognizes them wherever a formula passes them on. The target is the converter for the feed's
// destination, and its fields are the values that it reads from a line.

// isAmbiguousNumber reports whether cell i is stored as a number whose text has two interpretations.
func (l Line) isAmbiguousNumber(i int) bool {
	return l.typeAt(i) == tabular.TypeNumber && cells.Disambiguate(l.Cells[i]) != l.Cells[i]
}

// recordNumbers records a line's ambiguous numbers in the cellParser. It skips a number that also occurs as text in the
// line, and readCell gives that number an unambiguous spelling instead.
func (c *cursor) recordNumbers(l Line) {
	r := &c.cellParser
	clear(r.literals)
	r.numbers = r.numbers[:0]
	for _, index := range c.indexes {
		if l.isAmbiguousNumber(index) {
			r.numbers = append(r.numbers, l.Cells[index])
		}
	}
	for _, index := range c.indexes {
		if len(r.numbers) > 0 && index >= 0 && !l.isAmbiguousNumber(index) {
			r.numbers = slices.DeleteFunc(r.numbers, func(n string) bool { return n == tabular.Trim(l.Cells[index]) })
		}
	}
}

// readCell returns a cell as formulas see it.
func (c *cursor) readCell(l Line, index int) types.String {
	cell := l.Cells[index]
	if l.isAmbiguousNumber(index) && !slices.Contains(c.cellParser.numbers, cell) {
		cell = cells.Disambiguate(cell)
	}
	return types.String(cell)
}

// restoreNumber corrects c.fields[i] after formatCell has formatted it. There are three cases:
//   - A number from json() gets back the decimal places that numberText has dropped.
//   - A text field that is read directly from an ambiguous number, such as 1.125, gets the file's original spelling.
//   - A numeric field of an event that holds an ambiguous number gets a spelling that has only one interpretation.
func (c *cursor) restoreNumber(l Line, i int) {
	slot := c.targetSlots[i]
	if v, ok := c.values[slot].(types.Double); ok && c.cellParser.literals[float64(v)] != "" {
		c.fields[i] = c.cellParser.literals[float64(v)]
	} else if index := c.indexes[slot]; l.isAmbiguousNumber(index) && !c.isNumberField(i) {
		c.fields[i] = l.Cells[index]
	} else if c.feed.To.Events != nil && slices.Contains(c.cellParser.numbers, c.fields[i]) && c.isNumberField(i) {
		c.fields[i] = cells.Disambiguate(c.fields[i]) // The event parser does not use the cellParser.
	}
}

// isNumberField reports whether the target parses field i as a number.
func (c *Converter) isNumberField(i int) bool {
	var kind string
	switch to := c.feed.To; {
	case to.Events != nil:
		return slices.Contains([]string{to.Events.Value, to.Events.ItemsTotal, to.Events.Discounts}, c.slots[c.targetSlots[i]].name)
	case to.Table != nil:
		kind = to.Table.Columns[i].Value
	case to.Attributes != nil && i < len(to.Attributes.Values):
		kind = to.Attributes.Values[i].Value
	}
	return kind == "number" || kind == "integer"
}

// isTextColumn reports whether the target reads the file's column at index directly, and only as text.
func (c *cursor) isTextColumn(index int) (text bool) {
	for i, slot := range c.targetSlots {
		if c.indexes[slot] == index {
			if c.isNumberField(i) {
				return false
			}
			text = true
		}
	}
	return text
}

// maxRejectedRaw bounds the original text that is stored with a rejected line.
const maxRejectedRaw = 64 << 10

// prepareReject returns a rejected line in the form in which it is stored. Stored cells have no types, so ambiguous
// numbers and typed properties are rewritten in a way that a retry reads correctly.
func (c *cursor) prepareReject(l Line) Line {
	if len(l.Raw) > maxRejectedRaw {
		l.Raw = strings.Clone(l.Raw[:maxRejectedRaw])
	}
	stored := l
	stored.Cells, stored.Types, stored.Numeric = slices.Clone(l.Cells), nil, nil
	for index, cell := range l.Cells {
		if l.isAmbiguousNumber(index) && !c.isTextColumn(index) {
			stored.Cells[index] = cells.Disambiguate(cell)
		}
	}
	c.spellProperties(l, stored.Cells)
	c.spellCurrencies(l, stored.Cells)
	return stored
}
