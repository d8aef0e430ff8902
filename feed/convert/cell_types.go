package convert

import (
	"slices"

	"cel.dev/cel-go/common/types"

	"github.com/xpd-platform/xpd/tabular"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// typeAt returns the type with which the source stores cell i.
func (l Line) typeAt(i int) tabular.CellType {
	if i >= 0 && i < len(l.Numeric) && l.Numeric[i] {
		return tabular.TypeNumber
	}
	return l.Types.At(i)
}

// findOrigin follows formulas that only rename a value, and returns the slot that has the original value.
func (c *Converter) findOrigin(slot int) int {
	for c.slots[slot].formula != nil && c.slots[slot].formula.onlyRenames {
		slot = c.slots[slot].inputs[0]
	}
	return slot
}

// typeOfSlot returns the type of a slot's value for the line l: the type of its source cell, or of its formula's result.
func (c *cursor) typeOfSlot(l Line, slot int) tabular.CellType {
	if slot = c.findOrigin(slot); c.slots[slot].formula == nil {
		return l.typeAt(c.indexes[slot])
	}
	switch c.values[slot].(type) {
	case types.Double, types.Int, types.Uint:
		return tabular.TypeNumber
	case types.Bool:
		return tabular.TypeBoolean
	}
	return tabular.TypeText
}

// spellProperties rewrites the typed cells of l that only become event properties, so that they keep their values without their types.
// It writes the results to stored, a copy of the cells.
func (c *cursor) spellProperties(l Line, stored []string) {
	e := c.feed.To.Events
	if e == nil || l.Bad != "" {
		return
	}
	otherFields := listEventFields(e)
	var properties, others []int // indexes of cells
	for _, slot := range c.targetSlots {
		if index := c.indexes[c.findOrigin(slot)]; slices.Contains(otherFields, c.slots[slot].name) {
			others = append(others, index)
		} else if index >= 0 {
			properties = append(properties, index)
		}
	}
	for _, index := range properties {
		if !slices.Contains(others, index) {
			stored[index] = cells.SpellProperty(l.Cells[index], l.typeAt(index), c.cellParser.mark)
		}
	}
}
