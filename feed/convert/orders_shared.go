package convert

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/tabular"
)

// sharedAmounts are the amounts of money that every line repeats from its order, and that are therefore added only once. This
// happens in nested data, where each line inherits the fields of its order. An amount is nil if each line has its own.
type sharedAmounts struct{ total, discounts *int64 }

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
	if isShared(discountsParent) || isBesideOrderID(mapping.DiscountsColumn, mapping.OrderColumn) && !isBesideOrderID(mapping.ItemsTotalColumn, mapping.OrderColumn) {
		shared.discounts = e.Discounts
	}
	return shared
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
	return i > 0 && j > 0 && strings.EqualFold(column[:i], orderColumn[:j]) &&
		slices.Contains([]string{"id", "no", "number"}, strings.ToLower(orderColumn[j+1:]))
}
