package recommend

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// maxRepeats bounds what it adds to do a thing again, so that no bot makes an item its own.
const maxRepeats = 10

// Deed is all events of one person, one item and one type.
type Deed struct {
	Item     string
	Type     string
	Count    int
	Last     time.Time
	Unsigned bool // they came from a page that anybody can speak for
}

// interest is what a person's deeds say of one item.
type interest struct {
	item     string
	strength float64 // 0: none
	last     time.Time
	bought   time.Time // zero: never
	returned time.Time
}

// gaveBack reports whether the item was returned and not bought anew.
func (i interest) gaveBack() bool { return !i.returned.IsZero() && !i.returned.Before(i.bought) }

// interests sums deeds up by item, the latest first.
func interests(deeds []Deed, weights map[string]float64, skipUnsigned bool) []interest {
	all, places := make([]interest, 0, len(deeds)), make(map[string]int, len(deeds))
	for _, d := range deeds {
		if d.Unsigned && skipUnsigned {
			continue
		}
		place, known := places[d.Item]
		if !known {
			place, all = len(all), append(all, interest{item: d.Item})
			places[d.Item] = place
		}
		i := &all[place]
		switch d.Type {
		case client.EventBought:
			i.bought = later(i.bought, d.Last)
		case client.EventReturned:
			i.returned = later(i.returned, d.Last)
		}
		if weight := weights[d.Type]; weight > 0 {
			i.strength += weight * (1 + math.Log(float64(min(max(d.Count, 1), maxRepeats))))
			i.last = later(i.last, d.Last)
		}
	}
	for place, i := range all {
		if i.gaveBack() {
			all[place].strength = 0
		}
	}
	slices.SortFunc(all, func(a, b interest) int { return cmp.Or(b.last.Compare(a.last), cmp.Compare(a.item, b.item)) })
	return all
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// isItem refuses what programs send when they have no id, such as undefined: it would be the most popular of all.
func isItem(id string) bool {
	_, err := experiment.AdmitUnit(client.ItemProperty, id)
	return err == nil
}
