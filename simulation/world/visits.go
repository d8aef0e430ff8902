package world

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// Visit is what a person does in the shop at one time.
type Visit struct {
	At     time.Duration // since the start of the world
	Person Person
	No     int // of the person's visits, from 0

	Asks   []Ask
	Seen   uint64    // a bit for each treatment: whether the person comes to see it
	Events [][]Event // as they are sent, request by request
}

// Ask is a question for treatments.
type Ask struct {
	Attributes Attributes
	Device     bool   // the same question names the device
	Twice      bool   // it is under way at two nodes at once
	Some       uint64 // 0: all experiments; otherwise a bit for each
}

// Event is something that a person did. Its unit is the user.
type Event struct {
	ID         string
	Type       string
	After      time.Duration // since the treatments were seen; events from before are reported late
	Value      *float64
	ItemsTotal *int64
	Discounts  *int64
	Currency   string
	Order      string
}

// Types of events.
const (
	Cart     = "add_to_cart"
	Rating   = "rating"
	Purchase = "purchase"
)

// Visits returns how many there are: everybody comes once, and half of the visits are of people
// who were there before.
func (w World) Visits() int { return 2 * w.People }

// Calendar hands out the visits in their order.
type Calendar struct {
	w     World
	no    int
	times map[int]int // a person has come
}

// Calendar returns one that begins with the first visit.
func (w World) Calendar() *Calendar { return &Calendar{w: w, times: map[int]int{}} }

// Next returns the next visit, and false after the last.
func (c *Calendar) Next() (Visit, bool) {
	if c.no >= c.w.Visits() {
		return Visit{}, false
	}
	rng := c.w.rng(ofVisit, uint64(c.no)) //nolint:gosec // not negative
	who := c.no / 2
	if c.no%2 == 1 {
		who = rng.IntN(who + 1)
	}
	v := Visit{Person: c.w.Person(who), No: c.times[who], Seen: rng.Uint64() | rng.Uint64()}
	v.At = time.Duration((float64(c.no) + rng.Float64()) / float64(c.w.Visits()) * float64(c.w.Duration))
	c.no++
	c.times[who]++
	v.ask(rng)
	if v.Person.Kind != Bot {
		v.act(rng)
	}
	return v, true
}

func (v *Visit) ask(rng *rand.Rand) {
	n := 1 + rng.IntN(2)
	if v.Person.Kind == Bot {
		n = 5
	}
	for i := range n {
		a := Ask{Device: rng.IntN(2) == 0, Twice: rng.IntN(8) == 0}
		if i == 0 || rng.IntN(4) > 0 {
			a.Attributes = v.Person.Attributes(v.No)
		}
		if i > 0 && rng.IntN(3) == 0 {
			a.Some = rng.Uint64() | 1
		}
		v.Asks = append(v.Asks, a)
	}
}

// act has the person browse and perhaps buy. Orders are corrected, cancelled and refunded, and
// the events arrive in any order, some late and some twice. Only a correction comes after what it
// corrects: at nearly the same time, nothing else tells the two apart.
func (v *Visit) act(rng *rand.Rand) {
	var all []Event
	add := func(e Event) {
		e.ID = uuid(rng)
		e.After += time.Duration(len(all)+1) * time.Millisecond // no two at the same time
		all = append(all, e)
	}
	for range rng.IntN(3) {
		add(Event{Type: Cart})
	}
	if rng.IntN(3) == 0 {
		stars := float64(rng.IntN(11)) / 2
		add(Event{Type: Rating, Value: &stars})
	}
	for order := range rng.IntN(3) {
		v.buy(rng, fmt.Sprintf("%d-%d-%d", v.Person.No, v.No, order), add)
	}
	if rng.IntN(10) == 0 {
		late := time.Duration(rng.IntN(180)) * time.Second
		for i := range all {
			all[i].After -= late
		}
	}
	rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	sendTotalsInTurn(all)
	for i := range all {
		for j := range i {
			if a, b := all[j], all[i]; a.Order != "" && a.Order == b.Order && min(*a.ItemsTotal, *b.ItemsTotal) > 0 && a.After > b.After {
				all[i], all[j] = a, b
			}
		}
	}
	for batch := range slices.Chunk(all, 3) {
		v.Events = append(v.Events, batch)
		if rng.IntN(5) == 0 {
			v.Events = append(v.Events, batch)
		}
	}
}

// sendTotalsInTurn has no correction overtake its order: nobody could tell that from a clock that is behind.
func sendTotalsInTurn(all []Event) {
	total := func(e Event) bool { return e.Order != "" && *e.ItemsTotal > 0 }
	for i := range all {
		for j := i + 1; j < len(all); j++ {
			if total(all[i]) && total(all[j]) && all[i].Order == all[j].Order && all[j].After < all[i].After {
				all[i], all[j] = all[j], all[i]
			}
		}
	}
}

// buy adds an order and what becomes of it.
func (v *Visit) buy(rng *rand.Rand, order string, add func(Event)) {
	currency := "EUR"
	if v.Person.attributes.Country == "US" {
		currency = "USD"
	}
	if rng.IntN(4) == 0 {
		order = "" // each purchase is one of its own
	}
	pay := func(total, discounts int64) {
		add(Event{Type: Purchase, ItemsTotal: &total, Discounts: &discounts, Currency: currency, Order: order})
	}
	total := 100 + rng.Int64N(20_000)
	off := total / 10 * rng.Int64N(2)
	pay(total, off)
	switch rng.IntN(8) {
	case 0: // corrected
		pay(total/2, 0)
	case 1: // cancelled
		pay(0, 0)
	case 2: // something went back
		pay(-total/4, -off/4)
	case 3: // in two parcels
		pay(-total/2, -off/2)
		pay(-(total - total/2), -(off - off/2))
	}
}
