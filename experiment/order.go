package experiment

import (
	"cmp"
	"slices"
	"time"
)

// ClockSkew is the assumed maximum difference between the clocks of an application's servers. For order totals that are
// no further apart, the order of sending is more reliable than the timestamps.
const ClockSkew = maxClockAhead

// OrderTotal is the total of an order according to one purchase event that is not a refund.
type OrderTotal struct {
	ItemsTotal, Discounts  int64
	OccurredAt, ReceivedAt time.Time
	CreatedAt              time.Time // the event's creation stamp, or zero
	ValidFrom              time.Time // when the total took effect, if it is an OrderVersion; otherwise zero
	IsImported             bool      // the total is from a file or a table, and not from the events API
}

// sequenceTime returns the time that places t in the order of sending: its creation stamp, or else its arrival.
func (t OrderTotal) sequenceTime() time.Time {
	if t.CreatedAt.IsZero() {
		return t.ReceivedAt
	}
	return t.CreatedAt
}

func byOccurrence(a, b OrderTotal) int { return a.OccurredAt.Compare(b.OccurredAt) }

func bySending(a, b OrderTotal) int {
	return cmp.Or(a.sequenceTime().Compare(b.sequenceTime()), byOccurrence(a, b))
}

// dropSuperseded removes the totals that were sent before the last version, because a version describes the whole order. A total
// from the API without a creation stamp may have been delayed, so a version that took effect or was read after the total's timestamp supersedes it too.
// A total from the API that was sent up to ClockSkew after a change of the order's row only echoes that change.
func dropSuperseded(totals []OrderTotal) []OrderTotal {
	var lastVersion, lastChange, rowChange time.Time
	for _, t := range totals {
		if t.ValidFrom.After(lastChange) {
			lastChange = t.ValidFrom
		}
		if !t.ValidFrom.IsZero() && t.sequenceTime().After(lastVersion) {
			lastVersion = t.sequenceTime()
		}
		if at := cmp.Or(t.CreatedAt, t.ValidFrom); !t.ValidFrom.IsZero() && t.ItemsTotal > 0 && at.After(rowChange) {
			rowChange = at
		}
	}
	return slices.DeleteFunc(slices.Clone(totals), func(t OrderTotal) bool {
		isUnsequenced := t.CreatedAt.IsZero() && t.ValidFrom.IsZero() && !t.IsImported
		isOutdated := isUnsequenced && t.ItemsTotal > 0 && max(lastChange.Sub(t.OccurredAt), lastVersion.Sub(t.OccurredAt)) >= time.Second
		isEcho := !rowChange.IsZero() && t.ItemsTotal > 0 && t.ValidFrom.IsZero() && !t.IsImported && !t.sequenceTime().After(rowChange.Add(ClockSkew))
		return isOutdated || isEcho || t.sequenceTime().Before(lastVersion)
	})
}

// Standing returns the effective total of an order. totals must not be empty. A version supersedes all totals that were sent before it.
//
// A cancellation, which has an ItemsTotal of 0, wins if it is last by timestamp or was sent last. Otherwise the result is the
// last one sent among the totals within ClockSkew of the latest timestamp. Older totals were sent late, such as
// imported history.
func Standing(totals []OrderTotal) OrderTotal {
	totals = dropSuperseded(totals)
	latest, last := slices.MaxFunc(totals, byOccurrence).OccurredAt, slices.MaxFunc(totals, bySending).sequenceTime()
	var recent []OrderTotal
	for _, t := range totals {
		if t.ItemsTotal == 0 && (t.OccurredAt.Equal(latest) || t.sequenceTime().Equal(last)) {
			return t
		}
		if latest.Sub(t.OccurredAt) <= ClockSkew {
			recent = append(recent, t)
		}
	}
	return slices.MaxFunc(recent, bySending)
}

// Placed returns when the order with these totals was placed. That is the timestamp of the last version, or else of the first total
// sent. If the earliest timestamp is more than ClockSkew older, Placed returns the earliest timestamp instead. totals must not be empty.
func Placed(totals []OrderTotal) time.Time {
	totals = dropSuperseded(totals)
	earliest, first := slices.MinFunc(totals, byOccurrence).OccurredAt, slices.MinFunc(totals, bySending).OccurredAt
	if first.Sub(earliest) <= ClockSkew {
		return first
	}
	return earliest
}
