package convert

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/tabular"
)

// sharedAmounts are the amounts of money that every line repeats from its order, and that are therefore added only once. This
// happens in nested data, where each line inherits the fields of its order. An amount is nil if each line has its own.
type sharedAmounts struct{ total, discounts *int64 }

// addSharedAmounts updates the shared amounts of a sum for its next line. Each refund is a parent with its own amounts. Any other
// parents repeat the amounts of one order, and must agree. Without known parents, amounts that differ belong to the lines.
func (l *orderLine) addSharedAmounts(previous, next *orderLine) {
	isNewParent := next.parent != previous.parent
	kept := sharedAmounts{keepIfEqual(previous.shared.total, next.shared.total), keepIfEqual(previous.shared.discounts, next.shared.discounts)}
	isChanged := (kept.total == nil) != (cmp.Or(previous.shared.total, next.shared.total) == nil) ||
		(kept.discounts == nil) != (cmp.Or(previous.shared.discounts, next.shared.discounts) == nil)
	switch {
	case isNewParent && l.valid && *previous.total < 0 && *next.total < 0:
		l.shared = sharedAmounts{addAmounts(l.shared.total, next.shared.total), addAmounts(l.shared.discounts, next.shared.discounts)}
	case isChanged && next.parent != 0:
		l.hasMixedAmounts = true
	case isChanged:
		l.shared = sharedAmounts{keepIfEqual(l.shared.total, next.shared.total), keepIfEqual(l.shared.discounts, next.shared.discounts)}
	}
	l.parent, l.hasSeveralParents = next.parent, l.hasSeveralParents || isNewParent
}

// isParentTheOrder reports whether the order column is the ID of a line's parent, such as _parent.id. Two such parents with one ID are
// versions of the order. Other parents, such as shipments, have a part of the order's lines.
func (o *orderSums) isParentTheOrder(l Line) bool {
	column := o.target.mapping.OrderColumn
	return l.parent != 0 && strings.Count(column, ".") == 1 && isIDColumn(column) && findParents(l, column)[0] != ""
}

// isIDColumn reports whether the last part of a column's name is a usual name for an object's own ID.
func isIDColumn(column string) bool {
	return slices.Contains([]string{"id", "no", "number"}, strings.ToLower(column[strings.LastIndexByte(column, '.')+1:]))
}

// findSharedAmounts returns the amounts of a line that come from the columns of its order.
func (o *orderSums) findSharedAmounts(l Line, e experiment.Event) (shared sharedAmounts) {
	mapping := &o.target.mapping
	if !strings.Contains(mapping.ItemsTotalColumn, ".") && !strings.Contains(mapping.DiscountsColumn, ".") {
		return shared
	}
	parents := findParents(l, mapping.OrderColumn, mapping.ItemsTotalColumn, mapping.DiscountsColumn)
	orderParent, totalParent, discountsParent := parents[0], parents[1], parents[2]
	isShared := func(parent string) bool { return parent != "" && (orderParent == "" || parent == orderParent) }
	if isShared(totalParent) {
		shared.total = e.ItemsTotal
	}
	if isShared(discountsParent) {
		shared.discounts = e.Discounts
	}
	if o.target.hasOrderDiscounts() && e.Discounts != nil {
		shared.discounts = new(max(*e.Discounts, -*e.Discounts))
	}
	return shared
}

// hasOrderDiscounts reports whether the lines have their own totals, but repeat the discount of their order.
func (e *eventTarget) hasOrderDiscounts() bool {
	m := &e.mapping
	return e.sumLines && isBesideOrderID(m.DiscountsColumn, m.OrderColumn) && !isBesideOrderID(m.ItemsTotalColumn, m.OrderColumn)
}

// findDiscounts returns the discounts of a sum. An order's discount belongs to the purchase, so a refund must not reverse that discount.
// A refund with its own number has its own discount.
func (o *orderSums) findDiscounts(sum orderLine) *int64 {
	switch {
	case sum.shared.discounts == nil || *sum.total >= 0 || !o.target.hasOrderDiscounts():
		return cmp.Or(sum.shared.discounts, sum.discounts)
	case o.target.ownRefunds:
		return new(-*sum.shared.discounts)
	}
	return nil
}

// findParents returns, for each column, the name of the parent that the column comes from, or "". A parent is a JSON or Parquet
// object that encloses the list of lines, and its name is the prefix of its columns, as in order.total. The text of a JSON line has
// only the line's own members, so a prefix that the text lacks names a parent.
func findParents(l Line, columns ...string) []string {
	parents := make([]string, len(columns))
	var members map[string]json.RawMessage
	for i, column := range columns {
		if !strings.Contains(column, ".") {
			continue
		}
		index := slices.Index(l.Shape.Names, column)
		if index < 0 {
			var err error
			if index, err = (&tabular.Table{Header: l.Shape.Names}).Column(column); err != nil {
				continue
			}
		}
		name, _, _ := strings.Cut(l.Shape.Names[index], ".")
		if name == "_parent" || (members != nil || json.Unmarshal([]byte(l.Raw), &members) == nil) && lacksMember(members, name) {
			parents[i] = name
		}
	}
	return parents
}

// lacksMember reports whether a JSON object exists, and has no member from which columns with this prefix come.
func lacksMember(members map[string]json.RawMessage, prefix string) bool {
	for member := range members {
		if name, _, _ := strings.Cut(member, "."); strings.EqualFold(name, prefix) {
			return false
		}
	}
	return members != nil
}

// isBesideOrderID reports whether a column, such as order.discount, belongs to the object that the order
// column identifies, such as order.id. In XML, this is the only sign that a column comes from a parent.
func isBesideOrderID(column, orderColumn string) bool {
	i, j := strings.LastIndexByte(column, '.'), strings.LastIndexByte(orderColumn, '.')
	return i > 0 && j > 0 && strings.EqualFold(column[:i], orderColumn[:j]) && isIDColumn(orderColumn)
}
