package clienttest

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// people are the ids that were joined, and who had which treatment first.
type people struct {
	of    experiment.People
	units map[experiment.UnitKey]client.Unit // all ids that are in of
	had   map[exposure]int                   // the smaller, the earlier
}

func newPeople() people {
	return people{of: experiment.People{}, units: map[experiment.UnitKey]client.Unit{}, had: map[exposure]int{}}
}

func keyOf(u client.Unit) experiment.UnitKey { return experiment.Unit{Type: u.Type, ID: u.ID}.Key() }

// ids returns all ids of the person with the id u: those that had a treatment of an experiment
// first, by when, and then the one that speaks for the person.
func (p people) ids(u client.Unit, experimentKey string) []client.Unit {
	canonical := p.of.Of(keyOf(u))
	ids := []client.Unit{u}
	for key, id := range p.units {
		if id != u && p.of.Of(key) == canonical {
			ids = append(ids, id)
		}
	}
	rank := func(id client.Unit) int {
		if at, ok := p.had[exposure{id, experimentKey}]; ok {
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

// told reports whether the person with the id in x has asked, and got a treatment.
func (p people) told(x exposure) bool {
	return slices.ContainsFunc(p.ids(x.unit, x.experiment), func(id client.Unit) bool { return p.had[exposure{id, x.experiment}] > 0 })
}

// exposedAt returns when the person with the id in x first saw a treatment, the zero time if never.
func (s *Service) exposedAt(x exposure) time.Time {
	var first time.Time
	for _, id := range s.people.ids(x.unit, x.experiment) {
		if at := s.exposed[exposure{id, x.experiment}]; !at.IsZero() && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}
