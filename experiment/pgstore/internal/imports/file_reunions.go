package imports

import (
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// A file without times of change can give an order to other buyers while the order's earlier rows are archived. After a restore, the code in
// this file repeats what correctOrders would have done. The archive's files can return in any sequence, so a restored row can belong
// between two buyers that are already linked.

const (
	// unitCopiesSQL selects the copies that the unit $2 has kept of the order $1.
	unitCopiesSQL = `id = ANY (ARRAY(SELECT e.id FROM event e WHERE e.order_id = $1 AND ` + fromFileSQL + ` AND e.unit_key = $2 AND e.valid_until IS NOT NULL))`

	// startCopiesSQL is dateMovedTotalsSQL for a buyer who has lost the order since.
	startCopiesSQL = `UPDATE event SET valid_from = $3 WHERE ` + unitCopiesSQL + ` AND valid_from IS NULL AND received_at <= $3::timestamptz + interval '1 millisecond'`
	endCopiesSQL   = `UPDATE event SET valid_until = $3 WHERE ` + unitCopiesSQL + ` AND valid_until > $3::timestamptz + interval '1 millisecond'`
)

// fileBuyer is a unit with its totals and copies of one order ID, in the order of their arrival.
type fileBuyer []claim

func (f fileBuyer) unit() experiment.UnitKey { return f[0].unit }

// follows reports whether a later load has repeated a total of the earlier buyer with this buyer.
func (f fileBuyer) follows(earlier fileBuyer) bool {
	isSameOrder := slices.ContainsFunc(earlier, func(c claim) bool { return c.OccurredAt.Equal(f[0].OccurredAt) && c.hasSameAmount(f[0].orderTotal) })
	return isSameOrder && f[0].ReceivedAt.Sub(earlier[len(earlier)-1].ReceivedAt) > sameBatchWithin
}

// listFileBuyers returns the successive buyers of the order. The result is nil unless all totals are plain rows of files, and each buyer
// follows the one before, because the order IDs of such files need not be unique.
func (o *storedOrder) listFileBuyers() (buyers []fileBuyer) {
	for _, c := range o.claims {
		isDatedByLoad := c.ValidFrom.Sub(c.ReceivedAt).Abs() <= sameBatchWithin
		if c.isAnonymous || !c.ValidFrom.IsZero() && !isDatedByLoad {
			return nil
		}
		if i := slices.IndexFunc(buyers, func(f fileBuyer) bool { return f.unit() == c.unit }); i >= 0 {
			buyers[i] = append(buyers[i], c)
		} else {
			buyers = append(buyers, fileBuyer{c})
		}
	}
	for i := 1; i < len(buyers); i++ {
		if !buyers[i].follows(buyers[i-1]) {
			return nil
		}
	}
	return buyers
}

// queueFileMoves queues the statements that leave the order with its last buyer, and with each earlier buyer for that buyer's time.
func (o *storedOrder) queueFileMoves(b *pgx.Batch, l orderLookup) {
	if len(o.holders) < 2 {
		return
	}
	orders := []string{l.order}
	takeFrom := func(unit experiment.UnitKey, at time.Time) {
		b.Queue(copyFileTotalsSQL, orders, [][16]byte{unit}, at)
		b.Queue(retypeTotalsSQL, orders, [][16]byte{unit}, experiment.EventPurchase, movedType)
	}
	first := o.holders[0]
	if leftAt := o.leftAt[first.unit]; leftAt.After(first.findLastSent().ReceivedAt) && !first.hasVersions(l.unitType) {
		takeFrom(first.unit, leftAt) // The order has moved without its archived totals.
		return
	}
	buyers := o.listFileBuyers()
	for i := 1; i < len(buyers); i++ {
		earlier, next, at := buyers[i-1].unit(), buyers[i].unit(), buyers[i][0].ReceivedAt
		if o.find(earlier) != nil {
			takeFrom(earlier, at)
		}
		b.Queue(endCopiesSQL, l.order, [16]byte(earlier), at)
		b.Queue(dateMovedTotalsSQL, orders, [][16]byte{next}, at)
		b.Queue(startCopiesSQL, l.order, [16]byte(next), at)
	}
}
