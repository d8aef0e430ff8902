package experiment

import (
	"cmp"
	"fmt"
	"slices"
)

// MaxIDs limits the IDs of a merged identity, because every request reads the assignments of all its IDs.
const MaxIDs = 500

// Errors of People.Join, which callers may match with errors.Is.
var (
	// ErrOtherPerson means that the ID is already merged into another identity.
	ErrOtherPerson = newSentinel("belongs to another person", "not-joined", "it belongs to another person, who signed in with it before", "from")
	// ErrTooManyIDs means that the merged identity would have more than MaxIDs IDs.
	ErrTooManyIDs = newSentinel(describeIDLimit(), "not-joined", describeIDLimit(), "from")
)

func describeIDLimit() string { return fmt.Sprintf("one person has at most %d ids", MaxIDs) }

// People maps each ID of a merged identity to the canonical ID, which maps to itself. An ID that is not in the map is
// not merged.
type People map[UnitKey]UnitKey

// Of returns the canonical ID for id.
func (p People) Of(id UnitKey) UnitKey {
	if person, ok := p[id]; ok {
		return person
	}
	return id
}

// Join merges the identity of from into the identity of to, whose canonical ID stays. It returns false if both IDs
// already belong to the same identity.
//
// An ID stays with the first identity into which it was merged. On a shared device, the same anonymous ID is sent for
// every user who signs in. Merging those users would turn two customers into one. Moving the ID between them would take
// away treatments that they have seen, and move their events between reports.
func (p People) Join(from, to UnitKey) (joined bool, err error) {
	old, person := p.Of(from), p.Of(to)
	switch {
	case old == person:
		return false, nil
	case old != from:
		return false, ErrOtherPerson
	}
	if p.size(old)+p.size(person) > MaxIDs {
		return false, ErrTooManyIDs
	}
	p[old], p[person] = old, person
	for id, of := range p {
		if of == old {
			p[id] = person
		}
	}
	return true, nil
}

// size returns the number of IDs in the identity with the given canonical ID.
func (p People) size(canonical UnitKey) int {
	n := 0
	for _, of := range p {
		if of == canonical {
			n++
		}
	}
	return max(n, 1)
}

// KnownOf combines the stored data of all IDs of a merged identity. For each run, the earliest assignment wins.
func KnownOf(person Unit, ids []Known) Known {
	all := Known{Person: &person}
	for _, k := range ids {
		all.Assignments = append(all.Assignments, k.Assignments...)
		all.Forced = append(all.Forced, k.Forced...)
		all.Lists = append(all.Lists, k.Lists...)
	}
	slices.SortFunc(all.Assignments, func(a, b Assignment) int {
		return cmp.Or(cmp.Compare(a.RunID, b.RunID), CompareAge(a, b))
	})
	all.Assignments = slices.CompactFunc(all.Assignments, func(a, b Assignment) bool { return a.RunID == b.RunID })
	slices.SortFunc(all.Forced, func(a, b Forced) int {
		return cmp.Or(cmp.Compare(a.Experiment, b.Experiment), cmp.Compare(a.Treatment, b.Treatment))
	})
	return all
}

// CompareAge orders assignments from oldest to newest, so the winning assignment of a merged identity comes first. Ties
// are broken deterministically, because all nodes must choose the same assignment.
func CompareAge(a, b Assignment) int {
	return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.RunID, b.RunID), cmp.Compare(a.Treatment, b.Treatment), cmp.Compare(a.Version, b.Version))
}

// Speaker returns the unit that is hashed for a request about u: the canonical unit of a merged identity, or else u.
func (k Known) Speaker(u Unit) Unit {
	if k.Person != nil {
		return *k.Person
	}
	return u
}
