package pgstore

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// arrivals keeps the order in which the totals of one order came in a batch, which has one time for
// all: each is received a microsecond after the one before. experiment.Standing asks for it.
type arrivals map[orderKey]time.Duration

type orderKey struct {
	unit  experiment.Unit
	order string
}

func isOrderTotal(e *experiment.Event) bool {
	return e.Order != "" && e.ItemsTotal != nil && *e.ItemsTotal >= 0
}

// delay returns how much later than its batch the next event of it is received.
func (a arrivals) delay(e *experiment.Event) time.Duration {
	if !isOrderTotal(e) {
		return 0
	}
	key := orderKey{e.Unit, e.Order}
	delay := a[key]
	a[key] += time.Microsecond
	return delay
}

// delayImported sets the delay of rows, which are in the order of their file. That may have the
// newest first, so that it only decides between totals of the same time.
func delayImported(rows []eventRow) {
	var totals []*eventRow
	for i := range rows {
		if isOrderTotal(rows[i].event) {
			totals = append(totals, &rows[i])
		}
	}
	slices.SortStableFunc(totals, func(a, b *eventRow) int { return a.event.OccurredAt.Compare(b.event.OccurredAt) })
	came := arrivals{}
	for _, r := range totals {
		r.delay = came.delay(r.event)
	}
}
