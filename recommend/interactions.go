package recommend

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/recommend/wire"
)

// maxRepeats caps the effect of repeated events, so that a bot cannot dominate an item.
const maxRepeats = 10

// Deed is an interaction: the aggregate of all events of one type for one user and one item.
type Deed struct {
	Item     string
	Type     string
	Count    int       // the number of events
	Last     time.Time // the time of the latest event
	Unsigned bool      // the events came from a browser client without a signed user token, so they could be forged
}

// interest summarizes a user's interactions with one item.
type interest struct {
	item     string
	strength float64   // 0 means no interest
	last     time.Time // the latest event of a type that has a weight
	bought   time.Time // the latest purchase; zero if never bought
	returned time.Time // the latest return; zero if never returned
}

// wasReturned reports whether the item was returned and not bought again.
func (i interest) wasReturned() bool { return !i.returned.IsZero() && !i.returned.Before(i.bought) }

// summarizeInterests aggregates interactions by item, most recent first.
// weights has the weight of each event type. If skipUnsigned is true, interactions with Unsigned set are ignored.
func summarizeInterests(interactions []Deed, weights map[string]float64, skipUnsigned bool) []interest {
	interests, indexByItem := make([]interest, 0, len(interactions)), make(map[string]int, len(interactions))
	for _, d := range interactions {
		if d.Unsigned && skipUnsigned {
			continue
		}
		index, known := indexByItem[d.Item]
		if !known {
			index, interests = len(interests), append(interests, interest{item: d.Item})
			indexByItem[d.Item] = index
		}
		i := &interests[index]
		switch d.Type {
		case wire.EventBought:
			i.bought = laterTime(i.bought, d.Last)
		case wire.EventReturned:
			i.returned = laterTime(i.returned, d.Last)
		}
		if weight := weights[d.Type]; weight > 0 {
			i.strength += weight * (1 + math.Log(float64(min(max(d.Count, 1), maxRepeats))))
			i.last = laterTime(i.last, d.Last)
		}
	}
	for index, i := range interests {
		if i.wasReturned() {
			interests[index].strength = 0
		}
	}
	slices.SortFunc(interests, func(a, b interest) int { return cmp.Or(b.last.Compare(a.last), cmp.Compare(a.item, b.item)) })
	return interests
}

func laterTime(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// isValidItem rejects placeholder IDs such as "undefined", which clients send by mistake. Such an ID would otherwise
// become the most popular item.
func isValidItem(id string) bool {
	_, err := experiment.AdmitUnit(wire.ItemProperty, id)
	return err == nil
}
