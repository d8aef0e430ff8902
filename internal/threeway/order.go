package threeway

import (
	"cmp"
	"slices"
)

// order has the index of each key in one list.
type order map[string]int

func newOrder(l List) order {
	o := order{}
	for i, item := range l {
		o[item.Key] = i
	}
	return o
}

// compare returns -1 if a precedes b, 1 if b precedes a, and 0 if the list lacks one of the items.
func (o order) compare(a, b string) int {
	i, hasA := o[a]
	j, hasB := o[b]
	if !hasA || !hasB {
		return 0
	}
	return cmp.Compare(i, j)
}

// orders merges the orders of the three lists, one pair of items at a time.
type orders struct {
	base, ours, theirs order
	preferTheirs       bool
}

// requiresBefore reports whether a must precede b. If the copies disagree about a pair that the base lacks, both directions are required.
func (o orders) requiresBefore(a, b string) bool {
	base, ours, theirs := o.base.compare(a, b), o.ours.compare(a, b), o.theirs.compare(a, b)
	if base != 0 && ours != 0 && theirs != 0 && ours != theirs {
		return base > 0 // One copy has swapped the pair.
	}
	return ours < 0 || theirs < 0
}

// sort orders the items, and keeps their given order where the order is free. If the
// requirements form a cycle, sort reports a conflict and follows the preferred copy.
func (o orders) sort(items List) (sorted List, hasConflict bool) {
	if sorted, ok := sortTopologically(items, o.requiresBefore); ok {
		return sorted, false
	}
	preferred, other := o.ours, o.theirs
	if o.preferTheirs {
		preferred, other = other, preferred
	}
	// Each item that only the other copy has goes below all items that precede it there.
	slices.SortStableFunc(items, func(a, b Item) int { return cmp.Compare(other[a.Key], other[b.Key]) })
	var rest List
	for _, item := range items {
		if _, isPreferred := preferred[item.Key]; isPreferred {
			sorted = append(sorted, item)
		} else {
			rest = append(rest, item)
		}
	}
	slices.SortFunc(sorted, func(a, b Item) int { return preferred.compare(a.Key, b.Key) })
	for _, item := range rest {
		at := len(sorted)
		for at > 0 && other.compare(sorted[at-1].Key, item.Key) >= 0 {
			at--
		}
		sorted = slices.Insert(sorted, at, item)
	}
	return sorted, true
}

// sortTopologically repeatedly takes the first item that no remaining item must precede. It returns false for a cycle.
func sortTopologically(items List, requiresBefore func(a, b string) bool) (sorted List, ok bool) {
	rest := slices.Clone(items)
	for len(rest) > 0 {
		i := slices.IndexFunc(rest, func(item Item) bool {
			return !slices.ContainsFunc(rest, func(other Item) bool { return requiresBefore(other.Key, item.Key) })
		})
		if i < 0 {
			return nil, false
		}
		sorted, rest = append(sorted, rest[i]), slices.Delete(rest, i, i+1)
	}
	return sorted, true
}
