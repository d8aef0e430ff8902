package inventory

import (
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// FreeSlots returns the slots of a layer that are not owned by any experiment other than key.
func FreeSlots(layer, key string, experiments []client.Experiment) []experiment.SlotRange {
	var taken []experiment.SlotRange
	for _, e := range experiments {
		if e.Layer == layer && e.Key != key && e.State.OwnsSlots() {
			taken = append(taken, e.Slots...)
		}
	}
	return SubtractSlots([]experiment.SlotRange{{From: 0, To: experiment.SlotCount}}, taken)
}

// SubtractSlots returns the slots of a that are not in b, in their original order.
func SubtractSlots(a, b []experiment.SlotRange) []experiment.SlotRange {
	for _, removed := range b {
		var left []experiment.SlotRange
		for _, r := range a {
			for _, part := range []experiment.SlotRange{{From: r.From, To: min(r.To, removed.From)}, {From: max(r.From, removed.To), To: r.To}} {
				if part.From < part.To {
					left = append(left, part)
				}
			}
		}
		a = left
	}
	return a
}

// AllocateSlots returns count slots. It uses the owned slots first, so that as few units as possible join or leave, and
// then free slots. It returns fewer slots if there are not enough.
func AllocateSlots(owned, free []experiment.SlotRange, count int) []experiment.SlotRange {
	out := []experiment.SlotRange{} // the API distinguishes an empty list from null
	for _, r := range slices.Concat(owned, SubtractSlots(free, owned)) {
		r.To = min(r.To, r.From+count)
		count -= r.To - r.From
		if r.From < r.To {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b experiment.SlotRange) int { return a.From - b.From })
	joined := out[:0]
	for _, r := range out {
		if n := len(joined); n > 0 && joined[n-1].To == r.From {
			joined[n-1].To = r.To
			continue
		}
		joined = append(joined, r)
	}
	return joined
}
