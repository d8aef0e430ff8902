package world

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// Visit holds the requests and events of one visit by a person.
type Visit struct {
	At     time.Duration // since the start of the world
	Person Person
	No     int // the index among this person's visits, from 0

	Asks   []Ask     // the treatment requests
	Seen   uint64    // a bit mask that selects the treatments to which the person is exposed
	Events [][]Event // the events, in the batches in which they are sent; a batch may be repeated
}

// Ask describes one treatment request.
type Ask struct {
	Attributes Attributes
	Device     bool   // the request also includes the device unit
	Twice      bool   // the request is sent to two nodes concurrently
	Some       uint64 // a bit mask that selects experiments; 0 selects all
}

// Event is an action of a person. Its unit is always the user.
type Event struct {
	ID         string
	Type       string
	After      time.Duration // time since the exposure; negative for an earlier event that is reported late
	Value      *float64
	ItemsTotal *int64
	Discounts  *int64
	Currency   string
	Order      string // the order ID of a purchase; may be empty
}

// Types of events.
const (
	Cart     = "add_to_cart"
	Rating   = "rating"
	Purchase = "purchase"
)

// Visits returns the total number of visits. Every person visits at least once, and half of all visits are return
// visits.
func (w World) Visits() int { return 2 * w.People }

// Calendar generates the visits in chronological order.
type Calendar struct {
	w           World
	no          int         // the number of visits so far
	visitCounts map[int]int // visits so far, by person number
}

// Calendar returns a Calendar that starts at the first visit.
func (w World) Calendar() *Calendar { return &Calendar{w: w, visitCounts: map[int]int{}} }

// Next returns the next visit, and false after the last.
func (c *Calendar) Next() (Visit, bool) {
	if c.no >= c.w.Visits() {
		return Visit{}, false
	}
	rng := c.w.rng(streamVisit, uint64(c.no)) //nolint:gosec // not negative
	person := c.no / 2
	if c.no%2 == 1 {
		person = rng.IntN(person + 1)
	}
	v := Visit{Person: c.w.Person(person), No: c.visitCounts[person], Seen: rng.Uint64() | rng.Uint64()}
	v.At = time.Duration((float64(c.no) + rng.Float64()) / float64(c.w.Visits()) * float64(c.w.Duration))
	c.no++
	c.visitCounts[person]++
	v.generateRequests(rng)
	if v.Person.Kind != Bot {
		v.generateEvents(rng)
	}
	return v, true
}

func (v *Visit) generateRequests(rng *rand.Rand) {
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

// generateEvents generates the visit's cart, rating and purchase events. Orders can be corrected, cancelled and
// refunded. The events arrive in random order, some late and some twice. The exception is that a correction always
// follows its order, because only the arrival order distinguishes two totals with nearly the same timestamp.
func (v *Visit) generateEvents(rng *rand.Rand) {
	var events []Event
	add := func(e Event) {
		e.ID = randomUUID(rng)
		e.After += time.Duration(len(events)+1) * time.Millisecond // keeps timestamps unique
		events = append(events, e)
	}
	for range rng.IntN(3) {
		add(Event{Type: Cart})
	}
	if rng.IntN(3) == 0 {
		stars := float64(rng.IntN(11)) / 2
		add(Event{Type: Rating, Value: &stars})
	}
	for order := range rng.IntN(3) {
		v.generateOrder(rng, fmt.Sprintf("%d-%d-%d", v.Person.No, v.No, order), add)
	}
	if rng.IntN(10) == 0 {
		late := time.Duration(rng.IntN(180)) * time.Second
		for i := range events {
			events[i].After -= late
		}
	}
	rng.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
	sortOrderTotals(events)
	for i := range events {
		for j := range i {
			if a, b := events[j], events[i]; a.Order != "" && a.Order == b.Order && min(*a.ItemsTotal, *b.ItemsTotal) > 0 && a.After > b.After {
				events[i], events[j] = a, b
			}
		}
	}
	for batch := range slices.Chunk(events, 3) {
		v.Events = append(v.Events, batch)
		if rng.IntN(5) == 0 {
			v.Events = append(v.Events, batch)
		}
	}
}

// sortOrderTotals reorders events so that no correction arrives before its order. The service could not distinguish
// that case from clock skew.
func sortOrderTotals(events []Event) {
	total := func(e Event) bool { return e.Order != "" && *e.ItemsTotal > 0 }
	for i := range events {
		for j := i + 1; j < len(events); j++ {
			if total(events[i]) && total(events[j]) && events[i].Order == events[j].Order && events[j].After < events[i].After {
				events[i], events[j] = events[j], events[i]
			}
		}
	}
}

// generateOrder adds a purchase, possibly followed by a correction, a cancellation or refunds.
func (v *Visit) generateOrder(rng *rand.Rand, order string, add func(Event)) {
	currency := "EUR"
	if v.Person.attributes.Country == "US" {
		currency = "USD"
	}
	if rng.IntN(4) == 0 {
		order = "" // without an order ID, each purchase event is a separate order
	}
	pay := func(total, discounts int64) {
		add(Event{Type: Purchase, ItemsTotal: &total, Discounts: &discounts, Currency: currency, Order: order})
	}
	total := 100 + rng.Int64N(20_000)
	discount := total / 10 * rng.Int64N(2)
	pay(total, discount)
	switch rng.IntN(8) {
	case 0: // corrected
		pay(total/2, 0)
	case 1: // cancelled
		pay(0, 0)
	case 2: // partly refunded
		pay(-total/4, -discount/4)
	case 3: // fully refunded, in two parts
		pay(-total/2, -discount/2)
		pay(-(total - total/2), -(discount - discount/2))
	}
}
