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
	ErrOtherPerson = newSentinel("the ID is already merged with another user", "not-joined",
		"the ID is already merged with another user, who signed in with it earlier", "from")
	// ErrTooManyIDs means that the merged identity would have more than MaxIDs IDs.
	ErrTooManyIDs = newSentinel(describeIDLimit(), "not-joined", describeIDLimit(), "from")
)

func describeIDLimit() string {
	return fmt.Sprintf("a merged identity can have at most %d IDs", MaxIDs)
}

// People holds merged identities, which are sets of IDs that belong to one user. It maps each ID to the canonical ID of
// its identity, and the canonical ID to itself. An ID that is not in the map is not merged.
type People map[UnitKey]UnitKey

// Of returns the canonical ID for id.
func (p People) Of(id UnitKey) UnitKey {
	if canonical, ok := p[id]; ok {
		return canonical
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
	fromCanonical, toCanonical := p.Of(from), p.Of(to)
	switch {
	case fromCanonical == toCanonical:
		return false, nil
	case fromCanonical != from:
		return false, ErrOtherPerson
	}
	if p.size(fromCanonical)+p.size(toCanonical) > MaxIDs {
		return false, ErrTooManyIDs
	}
	p[fromCanonical], p[toCanonical] = fromCanonical, toCanonical
	for id, canonical := range p {
		if canonical == fromCanonical {
			p[id] = toCanonical
		}
	}
	return true, nil
}

// size returns the number of IDs in the identity with the given canonical ID.
func (p People) size(canonical UnitKey) int {
	n := 0
	for _, mapped := range p {
		if mapped == canonical {
			n++
		}
	}
	return max(n, 1)
}

// KnownOf combines the stored data of all IDs of the merged identity with the given canonical unit. For each run, the earliest assignment wins.
func KnownOf(canonical Unit, ids []Known) Known {
	merged := Known{Person: &canonical}
	for _, k := range ids {
		merged.Assignments = append(merged.Assignments, k.Assignments...)
		merged.Forced = append(merged.Forced, k.Forced...)
		merged.Lists = append(merged.Lists, k.Lists...)
	}
	slices.SortFunc(merged.Assignments, func(a, b Assignment) int {
		return cmp.Or(cmp.Compare(a.RunID, b.RunID), CompareAge(a, b))
	})
	merged.Assignments = slices.CompactFunc(merged.Assignments, func(a, b Assignment) bool { return a.RunID == b.RunID })
	slices.SortFunc(merged.Forced, func(a, b Forced) int {
		return cmp.Or(cmp.Compare(a.Experiment, b.Experiment), cmp.Compare(a.Treatment, b.Treatment))
	})
	return merged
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
