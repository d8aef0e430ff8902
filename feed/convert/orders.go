package convert

import (
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// maxOrders bounds those of one file, which are in memory together.
const maxOrders = 1_000_000

// orders adds up the lines of each order, wherever they stand in a file. A purchase says what its
// whole order comes to, so an order with a rejected line is rejected as a whole: or that line, given
// back, would take the place of the others. A nil *orders does nothing.
type orders struct {
	of     *events
	places map[orderKey]int
	sums   []experiment.Event // in the order of their first lines
	lines  map[string]int64   // that were taken, by order
	spoilt map[string]string  // why, by order
}

type orderKey struct{ order, unit, currency string }

func (o *orders) take(l Line, fields []string, events []experiment.Event, rejected error) error {
	if o == nil {
		return nil
	}
	order := strings.Clone(o.of.order(fields)) // so that the line can go
	switch {
	case len(o.sums)+len(o.spoilt) >= maxOrders:
		return fmt.Errorf("has more than %d orders, whose lines cannot be added up at once: have it written in several files", maxOrders)
	case rejected != nil && order != "" && o.spoilt[order] == "":
		o.spoilt[order] = fmt.Sprintf("line %d of the same order is rejected", l.No)
	}
	if rejected != nil || events[0].Order == "" {
		return nil //nolint:nilerr // it is the line's reason, and no failure
	}
	e := events[0]
	e.Order, e.Unit.ID = order, strings.Clone(e.Unit.ID)
	o.lines[order]++
	key := orderKey{order, e.Unit.ID, e.Currency}
	i, known := o.places[key]
	if !known {
		o.places[key], o.sums = len(o.sums), append(o.sums, e)
		return nil
	}
	sum := &o.sums[i]
	sum.ItemsTotal, sum.Discounts = plus(sum.ItemsTotal, e.ItemsTotal), plus(sum.Discounts, e.Discounts)
	if e.OccurredAt.Before(sum.OccurredAt) {
		sum.OccurredAt = e.OccurredAt
	}
	return nil
}

// plus stops growing far beyond what an event may have, before it could wrap.
func plus(a, b *int64) *int64 {
	const far = 1000 * experiment.MaxAmount
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	}
	return new(min(max(*a+*b, -far), far))
}

// close returns how many lines are rejected for the sake of their orders.
func (o *orders) close(now time.Time) (rejected int64) {
	if o == nil {
		return 0
	}
	for _, e := range o.sums {
		if err := e.Validate(now); err != nil && o.spoilt[e.Order] == "" {
			o.spoilt[e.Order] = "the sum of its order: " + err.Error()
		}
	}
	for order := range o.spoilt {
		rejected += o.lines[order]
	}
	return rejected
}

// whole returns a purchase for each order that is not spoilt.
func (o *orders) whole() []experiment.Event {
	if o == nil {
		return nil
	}
	all := make([]experiment.Event, 0, len(o.sums))
	for _, e := range o.sums {
		if o.spoilt[e.Order] != "" {
			continue
		}
		e.ID, _ = experiment.ParseEventID(o.of.how.ID(client.ImportedEvent{ // which is a UUID
			Unit: e.Unit.ID, Type: e.Type, OccurredAt: e.OccurredAt, ItemsTotal: e.ItemsTotal, Discounts: e.Discounts, Currency: e.Currency, OrderID: e.Order,
		}))
		o.of.detach(&e)
		all = append(all, e)
	}
	return all
}

// refunds returns how many will name an order.
func (o *orders) refunds() (n int) {
	if o == nil || o.of.ownRefunds {
		return 0
	}
	for _, e := range o.sums {
		if *e.ItemsTotal < 0 {
			n++
		}
	}
	return n
}
