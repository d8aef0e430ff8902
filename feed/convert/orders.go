package convert

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/tabular"
)

// maxOrders limits the orders of one file, because all of them are held in memory.
const maxOrders = 1_000_000

// orderSums adds up the lines of each order, wherever they are in a file. A purchase event carries the total of its
// whole order. An order with a rejected line is therefore rejected entirely, because a retry of that line alone would
// replace the total of the other lines. The methods that Plan calls do nothing on a nil *orderSums.
type orderSums struct {
	target   *eventTarget
	indexes  map[orderKey]int   // each order's index in sums
	sums     []experiment.Event // in the order of their first lines
	shared   []sharedAmounts    // parallel to sums
	lines    map[string]int64   // number of accepted lines, by order ID
	rejected map[string]string  // reason for the rejection, by order ID
}

type orderKey struct {
	order, unit, currency string
	load                  int64 // when the file of a retried line began to load, which keeps retried lines of different files apart
}

func newOrderKey(l Line, e experiment.Event) orderKey {
	return orderKey{e.Order, e.Unit.ID, e.Currency, l.Shape.Met.UnixMicro()}
}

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

// keepIfEqual returns a if both amounts are equal, and nil otherwise.
func keepIfEqual(a, b *int64) *int64 {
	if a == nil || b == nil || *a != *b {
		return nil
	}
	return a
}

// buildPurchase returns the purchase event for o.sums[i], with its shared amounts counted once. The caller sets the event's ID.
func (o *orderSums) buildPurchase(i int) experiment.Event {
	e := o.sums[i]
	e.ItemsTotal, e.Discounts = cmp.Or(o.shared[i].total, e.ItemsTotal), cmp.Or(o.shared[i].discounts, e.Discounts)
	return e
}

// deriveID returns the event ID for o.sums[i]. The ID depends on the plain sums of the lines, even for shared
// amounts, so that an order keeps the ID under which an earlier release stored the order.
func (o *orderSums) deriveID(i int) experiment.EventID {
	e := &o.sums[i]
	id, _ := experiment.ParseEventID(o.target.mapping.ID(client.ImportedEvent{ // The ID is always a valid UUID.
		Unit: e.Unit.ID, Type: e.Type, OccurredAt: e.OccurredAt, ItemsTotal: e.ItemsTotal, Discounts: e.Discounts, Currency: e.Currency, OrderID: e.Order,
	}))
	return id
}

// VisitOrderLines calls visit with each valid line that has an order ID, and with the ID of the event
// that Parts returns for the line. With sum_lines, all lines of an order have the same event ID.
func (p *Plan) VisitOrderLines(ctx context.Context, visit func(Line, experiment.EventID)) error {
	_, err := p.forEachLine(ctx, func(l Line, reason error) error {
		var part Part
		valid := reason == nil && p.target.add(&part, l, p.cursor.fields, p.now) == nil
		if !valid || len(part.Events) == 0 || part.Events[0].Order == "" {
			return nil
		}
		e := part.Events[0]
		if o := p.orders; o != nil {
			if e.Order = o.target.order(p.cursor.fields); o.rejected[e.Order] != "" {
				return nil
			}
			e.ID = o.deriveID(o.indexes[newOrderKey(l, e)])
		}
		visit(l, e.ID)
		return nil
	})
	return err
}

// addLine adds the purchase of a line, events[0], to the sum of its order. If rejected is not nil, it is the reason why
// the line was rejected, and addLine rejects the line's whole order. It returns an error only if the file exceeds maxOrders.
func (o *orderSums) addLine(l Line, fields []string, events []experiment.Event, rejected error) error {
	if o == nil {
		return nil
	}
	order := strings.Clone(o.target.order(fields)) // Clone so that the line's memory can be freed.
	switch {
	case len(o.sums)+len(o.rejected) >= maxOrders:
		return fmt.Errorf("the file has more than %d orders, which is the limit for sum_lines: split the export into several files", maxOrders)
	case rejected != nil && order != "" && o.rejected[order] == "":
		o.rejected[order] = fmt.Sprintf("line %d of the same order was rejected", l.No)
	}
	if rejected != nil || events[0].Order == "" {
		return nil //nolint:nilerr // a rejected line does not fail the load
	}
	e := events[0]
	e.Order, e.Unit.ID = order, strings.Clone(e.Unit.ID)
	o.lines[order]++
	key, shared := newOrderKey(l, e), o.findSharedAmounts(l, e)
	i, known := o.indexes[key]
	if !known {
		o.indexes[key], o.sums, o.shared = len(o.sums), append(o.sums, e), append(o.shared, shared)
		return nil
	}
	o.shared[i] = sharedAmounts{keepIfEqual(o.shared[i].total, shared.total), keepIfEqual(o.shared[i].discounts, shared.discounts)}
	sum := &o.sums[i]
	sum.ItemsTotal, sum.Discounts = addAmounts(sum.ItemsTotal, e.ItemsTotal), addAmounts(sum.Discounts, e.Discounts)
	if e.OccurredAt.Before(sum.OccurredAt) {
		sum.OccurredAt = e.OccurredAt
	}
	return nil
}

// addAmounts adds two optional amounts. The sum saturates far above the limit for an event, so it cannot overflow.
func addAmounts(a, b *int64) *int64 {
	const limit = 1000 * experiment.MaxAmount
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	}
	return new(min(max(*a+*b, -limit), limit))
}

// finish rejects the orders whose sums are invalid at the time now. It returns the number of valid lines that are rejected together
// with their orders.
func (o *orderSums) finish(now time.Time) (rejected int64) {
	if o == nil {
		return 0
	}
	for i := range o.sums {
		e := o.buildPurchase(i)
		if err := e.Validate(now); err != nil && o.rejected[e.Order] == "" {
			o.rejected[e.Order] = "the sum of the order's lines is invalid: " + err.Error()
		}
	}
	for order := range o.rejected {
		rejected += o.lines[order]
	}
	return rejected
}

// purchases returns a purchase event for each order that was not rejected.
func (o *orderSums) purchases() []experiment.Event {
	if o == nil {
		return nil
	}
	purchases := make([]experiment.Event, 0, len(o.sums))
	for i := range o.sums {
		e := o.buildPurchase(i)
		if o.rejected[e.Order] != "" {
			continue
		}
		e.ID = o.deriveID(i)
		o.target.detachRefund(&e)
		purchases = append(purchases, e)
	}
	return purchases
}

// countRefunds returns the number of refunds that will refer to an order.
func (o *orderSums) countRefunds() (n int) {
	if o == nil || o.target.ownRefunds {
		return 0
	}
	for _, e := range o.sums {
		if *e.ItemsTotal < 0 {
			n++
		}
	}
	return n
}
