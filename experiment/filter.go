package experiment

import (
	"encoding/binary"
	"slices"
)

// Print is the fingerprint of a unit in a Filter: the first four bytes of its UnitKey, big-endian.
type Print uint32

// PrintBytes is the size of a Print in bytes.
const PrintBytes = 4

// Print returns the fingerprint of the key.
func (k UnitKey) Print() Print { return Print(binary.BigEndian.Uint32(k[:])) }

// ParsePrints decodes concatenated fingerprints.
func ParsePrints(b []byte) []Print {
	out := make([]Print, len(b)/PrintBytes)
	for i := range out {
		out[i] = Print(binary.BigEndian.Uint32(b[i*PrintBytes:]))
	}
	return out
}

// Filter is an approximate set of units. It has no false negatives, and its false positive rate is its size divided by
// 2³². Unlike a Bloom filter, it grows without being rebuilt, and additions can be sent incrementally. A Filter is
// immutable, and its zero value is empty.
type Filter struct{ base, recent []Print } // both sorted; recent stays small, so that small additions copy little

// Has reports whether the unit with the fingerprint p may be in f.
func (f Filter) Has(p Print) bool {
	if _, found := slices.BinarySearch(f.recent, p); found {
		return true
	}
	_, found := slices.BinarySearch(f.base, p)
	return found
}

// With returns f with the fingerprints in more added. It may reorder more.
func (f Filter) With(more []Print) Filter {
	// Merging copies all of base, so it waits until recent exceeds this size plus 1/64 of base.
	const minMergeSize = 4096
	if len(more) == 0 {
		return f
	}
	slices.Sort(more)
	if f.recent = union(f.recent, more); len(f.recent) > minMergeSize+len(f.base)/64 {
		return Filter{base: union(f.base, f.recent)}
	}
	return f
}

// union merges two sorted slices into a new sorted slice without duplicates.
func union(a, b []Print) []Print {
	out := make([]Print, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		if b[0] < a[0] {
			a, b = b, a
		}
		out, a = append(out, a[0]), a[1:]
	}
	return slices.Compact(append(append(out, a...), b...))
}

// LayerFilter identifies the units of a layer whose decision may differ from the decision for a new unit. Local
// evaluation in an SDK leaves the decisions about these units to a node.
type LayerFilter struct {
	// Strays contains the units whose assignment differs from what the current slots and weights would give them.
	Strays Filter
	// Members contains the units of experiments that may now refuse a unit that they once enrolled, because of a
	// targeting rule, a prerequisite, a pause or an end time.
	Members Filter
}
