package world

import (
	"slices"

	"github.com/xpd-platform/xpd/client"
)

// SlotCount is the number of traffic slots in a layer or a domain. A slot is an equal share of all units.
const SlotCount = 10_000

// Slots is a set of slots, as sorted ranges that neither overlap nor touch.
type Slots []client.Slots

// AllSlots returns all slots of a layer.
func AllSlots() Slots { return Slots{{From: 0, To: SlotCount}} }

// Size returns the number of slots in s.
func (s Slots) Size() int {
	n := 0
	for _, r := range s {
		n += r.To - r.From
	}
	return n
}

// And returns the intersection of s and o.
func (s Slots) And(o Slots) Slots {
	var out Slots
	for _, a := range s {
		for _, b := range o {
			if r := (client.Slots{From: max(a.From, b.From), To: min(a.To, b.To)}); r.From < r.To {
				out = append(out, r)
			}
		}
	}
	return out
}

// Without returns the slots of s that are not in o.
func (s Slots) Without(o Slots) Slots {
	var rest Slots
	next := 0
	for _, r := range o {
		if next < r.From {
			rest = append(rest, client.Slots{From: next, To: r.From})
		}
		next = r.To
	}
	if next < SlotCount {
		rest = append(rest, client.Slots{From: next, To: SlotCount})
	}
	return s.And(rest)
}

// Or returns the union of s and o.
func (s Slots) Or(o Slots) Slots {
	ranges := slices.Concat(s, o)
	slices.SortFunc(ranges, func(a, b client.Slots) int { return a.From - b.From })
	var out Slots
	for _, r := range ranges {
		if last := len(out) - 1; last >= 0 && r.From <= out[last].To {
			out[last].To = max(out[last].To, r.To)
		} else {
			out = append(out, r)
		}
	}
	return out
}

// First returns the first n slots.
func (s Slots) First(n int) Slots {
	var out Slots
	for _, r := range s {
		if n <= 0 {
			break
		}
		r.To = min(r.To, r.From+n)
		n -= r.To - r.From
		out = append(out, r)
	}
	return out
}
