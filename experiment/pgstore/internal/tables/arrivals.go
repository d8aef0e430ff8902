package tables

import (
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Arrivals holds, for each purchase order, the delay to add to the arrival time of the order's next total. Without creation stamps,
// the arrival time decides which total reports use, but a batch has only one such time. Each further total therefore arrives one microsecond later.
type Arrivals map[OrderKey]time.Duration

// OrderKey identifies an order. Order IDs are scoped by unit.
type OrderKey struct {
	Unit  experiment.Unit
	Order string
}

// IsOrderTotal reports whether e states the total of an order. A refund does not.
func IsOrderTotal(e *experiment.Event) bool {
	return e.Order != "" && e.ItemsTotal != nil && *e.ItemsTotal >= 0
}

// NextDelay returns the offset of e from the receipt time of its batch. Call it once for each event, in
// sequence.
func (a Arrivals) NextDelay(e *experiment.Event) time.Duration {
	if !IsOrderTotal(e) {
		return 0
	}
	key := OrderKey{e.Unit, e.Order}
	delay := a[key]
	a[key] += time.Microsecond
	return delay
}
