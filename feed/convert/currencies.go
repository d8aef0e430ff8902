package convert

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/tabular/cells"
)

// findForeignAmounts returns the slots of the amounts whose number format contradicts the feed's currency. A computed amount is
// exempt, because its formula may convert the currency.
func (c *cursor) findForeignAmounts(l Line) (slots []int) {
	e := c.feed.To.Events
	if len(l.currencies) == 0 || l.Bad != "" || e == nil || e.Currency == "" {
		return nil
	}
	expected, _ := cells.Currency(e.Currency) // feed.Parse has validated the currency.
	for _, slot := range c.targetSlots {
		shown := l.currencies[c.findCell(slot)]
		if shown == "" || l.Cells[c.findCell(slot)] == "" || !slices.Contains([]string{e.ItemsTotal, e.Discounts}, c.slots[slot].name) {
			continue
		}
		if _, err := cells.ParseAmount("1 "+shown, cells.Point, expected); err != nil {
			slots = append(slots, slot)
		}
	}
	return slots
}

// findCell returns the index of the cell whose value a slot has unchanged, or -1.
func (c *cursor) findCell(slot int) int { return c.indexes[c.findOrigin(slot)] }

// checkCurrencies returns the reason to reject a line whose workbook shows an amount in another currency than the feed's.
func (c *cursor) checkCurrencies(l Line) error {
	slots := c.findForeignAmounts(l)
	if len(slots) == 0 {
		return nil
	}
	return fmt.Errorf("%s has a number format with the currency %s, but the feed's currency is %s: correct the currency or the format, or set currency_column",
		c.slots[slots[0]].name, l.currencies[c.findCell(slots[0])], c.feed.To.Events.Currency)
}

// spellCurrencies appends the currency to the amounts that checkCurrencies rejects, because a retry has no number formats.
// It writes the results to stored, a copy of the cells.
func (c *cursor) spellCurrencies(l Line, stored []string) {
	for _, slot := range c.findForeignAmounts(l) {
		index := c.findCell(slot)
		stored[index] = cells.Disambiguate(l.Cells[index]) + " " + l.currencies[index]
	}
}
