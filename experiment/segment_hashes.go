package experiment

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"sort"
)

// Limits of the ID lists that local evaluation gets. Every change of the definitions sends all of these lists again.
const (
	maxPortableList  = 10_000 // IDs in one list
	maxPortableLists = 50_000 // IDs in all lists
)

// listHashBytes is the size of a hash in ListHashes. Unlike a Print, a hash is long enough to rule out false positives in practice.
const listHashBytes = 8

// ListHashes holds ID lists by the keys of their segments. A list has the first 8 bytes of the UnitKey of each listed ID, and of each
// ID that is merged with a listed ID. The hashes are sorted and concatenated. A segment without an entry has an unknown list.
type ListHashes map[string][]byte

// contains reports whether u is on the list of a segment, and whether h has that list.
func (h ListHashes) contains(segment string, u Unit) (listed, known bool) {
	list, known := h[segment]
	if len(list) == 0 {
		return false, known
	}
	key := u.Key()
	_, listed = sort.Find(len(list)/listHashBytes, func(i int) int {
		return bytes.Compare(key[:listHashBytes], list[i*listHashBytes:][:listHashBytes])
	})
	return listed, true
}

// With returns the lists of h with the hashes in added. It omits a list unless both arguments have it, because the list would be
// incomplete. With does not modify h.
func (h ListHashes) With(added ListHashes) ListHashes {
	out := make(ListHashes, len(added))
	for segment, more := range added {
		list, ok := h[segment]
		if !ok {
			continue
		}
		if len(more) > 0 {
			hashes := slices.SortedFunc(slices.Chunk(slices.Concat(list, more), listHashBytes), bytes.Compare)
			list = slices.Concat(slices.CompactFunc(hashes, bytes.Equal)...)
		}
		out[segment] = list
	}
	return out
}

// Equal reports whether h and other have the same lists.
func (h ListHashes) Equal(other ListHashes) bool { return maps.EqualFunc(h, other, bytes.Equal) }

// ListsFor returns the IDs of the lists that a client with the given protocol version gets for local evaluation. The result must
// not be modified.
func (s *Snapshot) ListsFor(protocolVersion int) []int32 {
	if protocolVersion < listsForm {
		return nil
	}
	return s.portableLists
}

// indexPortableLists selects the lists that a rule uses, from the smallest list up to the limits. Other lists stay in the database,
// because even hashed IDs are personal data.
func (s *Snapshot) indexPortableLists() {
	if len(s.lists) == 0 {
		return
	}
	used := map[string]*compiledSegment{}
	for _, e := range s.entries {
		s.collectSegments(e.rule, used)
	}
	for _, f := range s.sortedFlags {
		for i := range f.rules {
			s.collectSegments(f.rules[i].when, used)
		}
	}
	bySize := func(a, b *compiledSegment) int {
		return cmp.Or(cmp.Compare(a.Listed, b.Listed), cmp.Compare(a.Key, b.Key))
	}
	total := int64(0)
	for _, g := range slices.SortedFunc(maps.Values(used), bySize) {
		if total += g.Listed; g.hasSmallList() && total <= maxPortableLists {
			s.portableLists = append(s.portableLists, g.List)
		}
	}
}

// collectSegments adds the segments that rule uses, directly or indirectly, to found.
func (s *Snapshot) collectSegments(rule Rule, found map[string]*compiledSegment) {
	r, ok := rule.(interface{ Segments() []string })
	if !ok {
		return
	}
	for _, key := range r.Segments() {
		if g := s.segments[key]; g != nil && found[key] == nil {
			found[key] = g
			s.collectSegments(g.rule, found)
		}
	}
}

// hasSmallList reports whether local evaluation may get the segment's list.
func (s Segment) hasSmallList() bool { return s.List != 0 && s.Listed <= maxPortableList }
