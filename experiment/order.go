package experiment

import (
	"cmp"
	"slices"
	"time"
)

// ClockSkew is how far the clocks of a shop's servers may be apart. Of totals of an order that
// are no further apart, the times say less than the order in which they arrived.
const ClockSkew = maxAhead

// OrderTotal is what one purchase, which is no refund, says that its order comes to.
type OrderTotal struct {
	ItemsTotal, Discounts  int64
	OccurredAt, ReceivedAt time.Time
}

func byOccurrence(a, b OrderTotal) int { return a.OccurredAt.Compare(b.OccurredAt) }

func byArrival(a, b OrderTotal) int {
	return cmp.Or(a.ReceivedAt.Compare(b.ReceivedAt), byOccurrence(a, b))
}

// Standing returns the one that counts of the totals of an order, of which there is at least one:
// a cancellation that is the last by its clock or by its arrival, or else the last to arrive of
// those within ClockSkew of the latest. What is older by more came late, as the past does in an import.
func Standing(totals []OrderTotal) OrderTotal {
	latest, last := slices.MaxFunc(totals, byOccurrence).OccurredAt, slices.MaxFunc(totals, byArrival).ReceivedAt
	var recent []OrderTotal
	for _, t := range totals {
		if t.ItemsTotal == 0 && (t.OccurredAt.Equal(latest) || t.ReceivedAt.Equal(last)) {
			return t
		}
		if latest.Sub(t.OccurredAt) <= ClockSkew {
			recent = append(recent, t)
		}
	}
	return slices.MaxFunc(recent, byArrival)
}

// Placed returns when the order with these totals was placed.
func Placed(totals []OrderTotal) time.Time {
	earliest, first := slices.MinFunc(totals, byOccurrence).OccurredAt, slices.MinFunc(totals, byArrival).OccurredAt
	if first.Sub(earliest) <= ClockSkew {
		return first
	}
	return earliest
}
