package clienttest

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// identities tracks merged IDs and the order in which units were assigned.
type identities struct {
	merged   experiment.People                  // maps each merged ID to the canonical ID of its merged identity
	units    map[experiment.UnitKey]client.Unit // every ID that occurs in merged
	assigned map[exposure]int                   // the sequence number of each assignment, from 1; the key is a unit and an experiment
}

func newIdentities() identities {
	return identities{merged: experiment.People{}, units: map[experiment.UnitKey]client.Unit{}, assigned: map[exposure]int{}}
}

func keyOf(u client.Unit) experiment.UnitKey { return experiment.Unit{Type: u.Type, ID: u.ID}.Key() }

// aliasesOf returns all IDs that are merged with u, including u. IDs that were assigned in the experiment come first,
// in order of assignment. The canonical ID follows, and then the rest.
func (p identities) aliasesOf(u client.Unit, experimentKey string) []client.Unit {
	canonical := p.merged.Of(keyOf(u))
	ids := []client.Unit{u}
	for key, id := range p.units {
		if id != u && p.merged.Of(key) == canonical {
			ids = append(ids, id)
		}
	}
	rank := func(id client.Unit) int {
		if at, ok := p.assigned[exposure{id, experimentKey}]; ok {
			return at
		}
		if keyOf(id) == canonical {
			return math.MaxInt - 1
		}
		return math.MaxInt
	}
	slices.SortFunc(ids, func(a, b client.Unit) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.ID, b.ID)) })
	return ids
}

// isAssigned reports whether x's unit, or an ID merged with it, has requested and received a treatment.
func (p identities) isAssigned(x exposure) bool {
	return slices.ContainsFunc(p.aliasesOf(x.unit, x.experiment), func(id client.Unit) bool { return p.assigned[exposure{id, x.experiment}] > 0 })
}

// exposedAt returns the first exposure of x's unit or of an ID merged with it, or the zero time if there is none.
func (s *Service) exposedAt(x exposure) time.Time {
	var first time.Time
	for _, id := range s.identities.aliasesOf(x.unit, x.experiment) {
		if at := s.exposed[exposure{id, x.experiment}]; !at.IsZero() && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}
