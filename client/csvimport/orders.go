package csvimport

import (
	"fmt"
	"hash/maphash"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// maxRecentOrders bounds the memory of repeatedOrders. The rows of one order are usually close together.
const maxRecentOrders = 1 << 18

// repeatedOrders counts the purchases that repeat the unit and order ID of an earlier purchase in the same file. Such a purchase
// replaces the earlier one, so revenue is undercounted if the rows are an order's line items. Versions of an order repeat
// each other only if they have the same time of change.
type repeatedOrders struct {
	seed   maphash.Seed
	latest map[uint64]uint64 // the hash of the latest event ID, by the hash of unit and order
	rows   int64             // the number of purchases that replace an earlier purchase
	first  string            // the order ID of the first such purchase

	hasVersions bool
}

// addEvent counts e if it repeats an earlier order under another event ID. It ignores events that lack an order ID or a total,
// and negative totals.
func (r *repeatedOrders) addEvent(e client.ImportedEvent) {
	if order, _ := experiment.AdmitOrder(e.OrderID); order == "" || e.ItemsTotal == nil || *e.ItemsTotal < 0 {
		return
	}
	if r.latest == nil || len(r.latest) >= maxRecentOrders {
		r.seed, r.latest = maphash.MakeSeed(), map[uint64]uint64{}
	}
	order, id := maphash.Comparable(r.seed, [2]string{e.Unit, e.OrderID}), maphash.String(r.seed, e.ID)
	if !e.ChangedAt.IsZero() {
		order, r.hasVersions = maphash.String(r.seed, e.OrderID)^maphash.Comparable(r.seed, e.ChangedAt.UnixMicro()), true
	}
	if earlier, seen := r.latest[order]; seen && (earlier != id || r.hasVersions) {
		if r.rows++; r.rows == 1 {
			r.first = strings.Clone(e.OrderID)
		}
	}
	r.latest[order] = id
}

// listRemarks returns a warning for the user if any order was repeated. Keep the words "counts once": a feed that adds up line
// items (its option sum_lines) drops the warnings that contain them.
func (r *repeatedOrders) listRemarks() []string {
	if r.rows == 0 {
		return nil
	}
	repeated := "the order ID"
	if r.hasVersions {
		repeated += " and the time of change"
	}
	return []string{fmt.Sprintf("%s repeated %s of an earlier row, first for order %q: the amounts are not added up, "+
		"and each order counts once, with its latest total; if the rows are line items, use a feed with sum_lines, or load one row per order",
		pluralize(r.rows, "row"), repeated, r.first)}
}
