package uploads

import (
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/tabular/cells"
)

// xpd subtracts the discounts from the purchase total, so the total must be gross: before discounts. Most exports also have, or only
// have, a net total. The functions in this file distinguish the two.

const (
	chargeWords = "shipping delivery tax taxes vat fee fees tip" // amounts that an order's final total can include
	maxCharges  = 6
)

// hasGrossName reports whether the name of c usually means the amount before discounts.
func (c sampledColumn) hasGrossName() bool {
	name := strings.Join(c.words, "")
	isGross := func(part string) bool { return strings.Contains(name, part) }
	return slices.ContainsFunc([]string{"subtotal", "itemstotal", "grosssales", "beforediscount"}, isGross) && !c.hasWord(chargeWords+" net after")
}

// parseAmount returns the amount in a cell, if the cell has an unambiguous amount.
func parseAmount(cell string) (amount float64, ok bool) {
	number := strings.TrimFunc(cell, func(r rune) bool { return !strings.ContainsRune("0123456789-.,", r) }) // without the currency
	d, err := cells.ParseDecimal(number, cells.MarkUnknown)
	if err == nil {
		amount, err = d.Float()
	}
	return amount, err == nil
}

// discountCheck compares the amounts of a file's columns.
type discountCheck struct {
	discounts sampledColumn
	charges   sampledColumns
	amounts   sampledColumns // the other columns with amounts
}

// newDiscountCheck returns false if q maps no discounts.
func (columns sampledColumns) newDiscountCheck(q url.Values) (check discountCheck, ok bool) {
	if check.discounts, ok = columns.findByName(q.Get("discounts-column")); !ok {
		return check, false
	}
	for _, c := range columns {
		switch {
		case c.name == check.discounts.name || !c.hasMostly(func(cell string) bool { _, ok := parseAmount(cell); return ok }):
		case !c.hasWord(chargeWords) || c.hasWord("incl including excl excluding with without"):
			check.amounts = append(check.amounts, c)
		case len(check.charges) < maxCharges:
			check.charges = append(check.charges, c)
		}
	}
	return check, true
}

// addsUp reports whether start and some of the charges add up to end in every row, after subtracting the discounts if subtracts is true.
// At least one of the rows must have a discount.
func (k discountCheck) addsUp(start, end sampledColumn, subtracts bool) (hasDiscount bool) {
	if start.name == end.name {
		return false
	}
	for row := range start.cells {
		sum, hasStart := parseAmount(start.cells[row])
		want, hasEnd := parseAmount(end.cells[row])
		if !hasStart || !hasEnd {
			continue
		}
		discount, _ := parseAmount(k.discounts.cells[row])
		if hasDiscount = hasDiscount || discount != 0; subtracts {
			sum -= math.Copysign(discount, sum)
		}
		sums := []float64{sum}
		for _, c := range k.charges {
			charge, _ := parseAmount(c.cells[row])
			for _, without := range sums {
				sums = append(sums, without+charge)
			}
		}
		if !slices.ContainsFunc(sums, func(sum float64) bool { return math.Abs(sum-want) < 0.015 }) { // allows a rounding error of one cent
			return false
		}
	}
	return hasDiscount
}

// findGross returns the column from which the discounts lead to total. It prefers a column that is named like a gross total.
func (k discountCheck) findGross(total sampledColumn) (sampledColumn, bool) {
	matching := k.amounts.filter(func(c sampledColumn) bool { return k.addsUp(c, total, true) })
	return slices.Concat(matching.filter(sampledColumn.hasGrossName), matching).find(func(sampledColumn) bool { return true })
}

// isGross reports whether the discounts lead from c to another column.
func (k discountCheck) isGross(c sampledColumn) bool {
	return slices.ContainsFunc(k.amounts, func(total sampledColumn) bool { return k.addsUp(c, total, true) })
}

// isNetSubtotal reports whether c is named like a gross total, but leads to the final total without the discounts, as in Shopify's exports.
func (k discountCheck) isNetSubtotal(c sampledColumn) bool {
	return c.hasGrossName() && !k.isGross(c) && slices.ContainsFunc(k.amounts, func(total sampledColumn) bool {
		return total.hasWord("total") && !total.hasGrossName() && k.addsUp(c, total, false)
	})
}

// guessGrossTotal changes the guessed mapping so that the discounts are subtracted only once.
func (columns sampledColumns) guessGrossTotal(q url.Values) {
	check, ok := columns.newDiscountCheck(q)
	total, _ := columns.findByName(q.Get("items-total-column"))
	if !ok || total.hasGrossName() {
		return
	}
	if total.name != "" {
		if gross, ok := check.findGross(total); ok {
			q.Set("items-total-column", gross.name)
			return
		} else if check.isGross(total) {
			return
		}
	}
	if subtotal, ok := check.amounts.find(sampledColumn.hasGrossName); ok {
		if q.Set("items-total-column", subtotal.name); check.isNetSubtotal(subtotal) {
			q.Set("discounts-column", "")
		}
	}
}

// warnOfNetTotal returns a warning if the mapping q subtracts the discounts twice, or may do so.
func (columns sampledColumns) warnOfNetTotal(q url.Values) []string {
	check, hasDiscounts := columns.newDiscountCheck(q)
	total, hasTotal := columns.findByName(q.Get("items-total-column"))
	if !hasDiscounts || !hasTotal {
		return nil
	}
	isNet := fmt.Sprintf("The column “%s” already has the discounts subtracted, and xpd would subtract the discounts again. ", total.name)
	if gross, ok := check.findGross(total); ok {
		return []string{fmt.Sprintf("%sSelect “%s” as “Purchase total”.", isNet, gross.name)}
	}
	switch {
	case check.isNetSubtotal(total):
		return []string{isNet + "Select no column for “Discounts”."}
	case total.hasGrossName() || check.isGross(total):
		return nil
	}
	return []string{fmt.Sprintf("The column “%s” may already have the discounts subtracted, and xpd would then subtract the discounts twice. "+
		"“Purchase total” is the amount before discounts. If the column has the amount after discounts, select no column for “Discounts”.", total.name)}
}
