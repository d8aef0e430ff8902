package experiment

import (
	"encoding/binary"
	"slices"
)

// Print stands for a unit in a Filter: the first four bytes of its key, big-endian.
type Print uint32

// PrintBytes is how many bytes a Print has.
const PrintBytes = 4

// Print returns that of the unit with the key.
func (k UnitKey) Print() Print { return Print(binary.BigEndian.Uint32(k[:])) }

// ParsePrints reads prints that stand one behind the other.
func ParsePrints(b []byte) []Print {
	out := make([]Print, len(b)/PrintBytes)
	for i := range out {
		out[i] = Print(binary.BigEndian.Uint32(b[i*PrintBytes:]))
	}
	return out
}

// Filter is a set of units that never misses one, and takes another for one of them with a chance
// of their number in 2³². Unlike a Bloom filter it grows without being made anew, and what is new
// in it can be sent by itself. It is immutable, and its zero value is empty.
type Filter struct{ old, young []Print } // each sorted; young is small, so that to add a few copies few

// Has reports whether the unit with the print may be in f.
func (f Filter) Has(p Print) bool {
	if _, found := slices.BinarySearch(f.young, p); found {
		return true
	}
	_, found := slices.BinarySearch(f.old, p)
	return found
}

// With returns f with more prints, which it may reorder.
func (f Filter) With(more []Print) Filter {
	const few = 4096
	if len(more) == 0 {
		return f
	}
	slices.Sort(more)
	if f.young = union(f.young, more); len(f.young) > few+len(f.old)/64 {
		return Filter{old: union(f.old, f.young)}
	}
	return f
}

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

// LayerFilter names the units of a layer that may have another answer than a new unit would get.
type LayerFilter struct {
	// Strays have an assignment that today's slots and weights would not give them.
	Strays Filter
	// Members have one in an experiment that turns away some whom it once enrolled: by a rule, a
	// requirement, a pause or its end.
	Members Filter
}
