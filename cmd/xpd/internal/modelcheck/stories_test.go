package modelcheck

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/shopmodel"
)

// Stories name a treatment only by its role, because the test decides which treatment a story gets.
const (
	ownTreatment   = "the story's treatment"
	otherTreatment = "another treatment"
)

type random struct{ *rand.Rand }

func (r random) oneIn(n int) bool { return r.IntN(n) == 0 }

func pick[T any](r random, choices ...T) T { return choices[r.IntN(len(choices))] }

// author writes the story of one seed: two or three customers with their visits and orders.
type author struct {
	random

	prices    random // a separate stream, so that prices and margins do not affect the rest of a seed's story
	story     shopmodel.Story
	customers []customer
}

type customer struct {
	ids      []string  // the account comes first
	arrival  time.Time // the time of the exposure, if the customer has one
	erasedAt time.Time // the end of time for most customers
}

var endOfTime = endOfRound(lastRound).Add(day)

func newAuthor(seed uint64) *author {
	return &author{random: random{rand.New(rand.NewPCG(seed, 0))}, prices: random{rand.New(rand.NewPCG(seed, 1))}}
}

func newStory(seed uint64) shopmodel.Story {
	a := newAuthor(seed)
	for _, name := range []string{"ann", "ben", "cem"}[:2+a.IntN(2)] {
		a.addCustomer(name)
	}
	for _, c := range a.customers {
		for range a.IntN(4) {
			a.addVisit(c)
		}
		for range a.IntN(3) {
			a.addOrder(c)
		}
	}
	a.story.Events = slices.DeleteFunc(a.story.Events, func(e shopmodel.Event) bool { return roundOf(e.At) > lastRound })
	return a.story
}

// after returns a time that follows from by at most about limit. The time is in the first 25 minutes of an hour, and exposures are
// at half past, so no event is by chance on the edge of a window.
func (a *author) after(from time.Time, limit time.Duration) time.Time {
	at := from.Add(time.Duration(1+a.Int64N(limit.Milliseconds())) * time.Millisecond)
	if at.Minute() >= 25 {
		at = at.Truncate(time.Hour).Add(time.Hour + time.Duration(a.IntN(25*60_000))*time.Millisecond)
	}
	return at
}

func (a *author) exposureTime(until time.Time) time.Time {
	return a.after(startedAt, until.Sub(startedAt)-2*time.Hour).Truncate(time.Hour).Add(30 * time.Minute)
}

// activityTime returns a time at which the customer does something, often close to the exposure or to the stop.
func (a *author) activityTime(c customer) time.Time {
	switch a.IntN(10) {
	case 0: // around the tolerance
		return c.arrival.Add(-pick(a.random, 30*time.Second, time.Minute, 61*time.Second) - time.Duration(a.IntN(2)*a.IntN(999))*time.Millisecond)
	case 1:
		return a.after(c.arrival.Add(-day), day)
	case 2, 3:
		return a.after(opening, c.arrival.Sub(opening))
	case 4, 5:
		return a.after(c.arrival, day)
	case 6, 7:
		return a.after(c.arrival, 5*day)
	default:
		return a.after(c.arrival, endOfRound(lastRound).Sub(c.arrival)-day)
	}
}

func (a *author) addCustomer(name string) {
	s := &a.story
	c := customer{ids: []string{name}, arrival: a.exposureTime(stoppedAt.Add(day)), erasedAt: endOfTime}
	settled := c.arrival // The customer's last exposure or sign-in.
	signIn := func(anonymous string, at time.Time) {
		c.ids, s.SignIns = append(c.ids, anonymous), append(s.SignIns, shopmodel.SignIn{At: at, Anonymous: anonymous, Account: name})
		settled = slices.MaxFunc([]time.Time{settled, at}, time.Time.Compare)
	}
	if a.oneIn(5) {
		signIn(name+"-phone", a.after(c.arrival.Add(-3*day), 12*day))
	}
	if !a.oneIn(15) {
		s.Exposures = append(s.Exposures, shopmodel.Exposure{At: c.arrival, User: pick(a.random, c.ids...), Treatment: ownTreatment})
	}
	if a.oneIn(15) {
		e := shopmodel.Exposure{At: a.exposureTime(stoppedAt), User: name + "-laptop", Treatment: ownTreatment}
		if len(s.Exposures) > 0 && slices.Contains(c.ids, s.Exposures[len(s.Exposures)-1].User) && a.oneIn(2) {
			e.Treatment = otherTreatment
		}
		s.Exposures = append(s.Exposures, e)
		signIn(e.User, a.after(slices.MaxFunc([]time.Time{settled, e.At}, time.Time.Compare), 3*day))
	}
	// An erasure loses the user's archived events, so users are erased only while all events are in the database.
	if round := roundOf(settled) + a.IntN(4); a.oneIn(10) && round <= lateArchiveRound {
		c.erasedAt = endOfRound(round).Add(erasureDelay)
		s.Erasures = append(s.Erasures, shopmodel.Erasure{At: c.erasedAt, User: name})
	}
	a.customers = append(a.customers, c)
}

// propertyValues has values that look alike and differ, and values of different types that are equal.
var propertyValues = map[string][]any{
	"device":  {"mobile", "mobile", "desktop"},
	"version": {"2.1", "2.10", "2.10", 2.1, ""},
	"zip":     {10115, "10115", "01067", 1067},
	"member":  {true, "true", false},
	"plan":    {"1.5", "1.50", 1.5},
	"price":   {19.9, "19.90", 50, "50", "50.0", 120.25, "75", 8, 0, "-3.5", "n/a", "1e3", true},
}

// Breakdowns use properties that orders do not have, because the model does not cover the properties of orders in a breakdown.
var (
	visitProperties = []string{"device", "version", "zip", "member"}
	orderProperties = []string{"device", "plan"}
	allProperties   = slices.Sorted(maps.Keys(propertyValues))
)

func (a *author) properties(names []string) shopmodel.Properties {
	p := shopmodel.Properties{}
	for _, name := range names {
		if !a.oneIn(4) {
			p[name] = pick(a.random, propertyValues[name]...)
		}
	}
	if !a.prices.oneIn(4) {
		p["price"] = pick(a.prices, propertyValues["price"]...)
	}
	return p
}

// hasEventAt reports whether the story has an event in that second. The manual gives no order for simultaneous events, and an import takes
// equal events in one second for the same event.
func (a *author) hasEventAt(at time.Time) bool {
	return slices.ContainsFunc(a.story.Events, func(e shopmodel.Event) bool { return e.At.Unix() == at.Unix() })
}

func (a *author) addVisit(c customer) {
	at, user := a.activityTime(c), pick(a.random, c.ids...)
	if a.hasEventAt(at) {
		return
	}
	for _, eventType := range []string{"session", "view", "rating", pick(a.random, "view", "rating", shopmodel.Purchase)} {
		if a.oneIn(3) {
			continue
		}
		e := shopmodel.Event{At: at, User: user, Type: eventType, Properties: a.properties(visitProperties)}
		switch {
		case eventType == shopmodel.Purchase:
			e.Properties, e.Amounts = a.properties(orderProperties), pick(a.random, a.amounts(), a.amounts(), euros(0), euros(-700))
		case eventType == "rating" && !a.oneIn(3):
			e.Value = new(pick(a.random, 0, 4, 5, -1.5, float64(a.IntN(800))/8, float64(a.IntN(800))/8))
		}
		e.IsUnsigned = eventType != shopmodel.Purchase && a.oneIn(10)
		a.story.Events = append(a.story.Events, e)
		at = a.after(at, pick(a.random, time.Minute, time.Hour, 2*day))
	}
}

func euros(total int64) shopmodel.Amounts { return shopmodel.Amounts{Total: total, Currency: "EUR"} }

// amounts often repeats a total, so that orders return to earlier totals.
func (a *author) amounts() shopmodel.Amounts {
	return shopmodel.Amounts{Total: pick(a.random, 6000, 10000, 2500+a.Int64N(20000)), Discounts: pick[int64](a.random, 0, 0, 500, 2000), Currency: "EUR"}
}

// margin returns the value of a version or a refund, which often repeats or is missing.
func (a *author) margin(sign float64) *float64 {
	return pick(a.prices, nil, new(sign*12.5), new(sign*float64(1+a.prices.IntN(400))/8))
}

func (a *author) addOrder(c customer) {
	o := shopmodel.Order{ID: fmt.Sprint(len(a.story.Orders) + 1)}
	v := shopmodel.Version{
		PlacedAt: a.activityTime(c), Buyer: pick(a.random, c.ids...), Properties: a.properties(orderProperties), Amounts: a.amounts(),
		Status: pick(a.random, shopmodel.Paid, shopmodel.Paid, shopmodel.Paid, shopmodel.Paid, shopmodel.Unpriced, shopmodel.Zero),
	}
	willBeErased := c.erasedAt.Before(endOfTime)
	if willBeErased && a.oneIn(2) { // The order's history continues after the erasure.
		v.PlacedAt = a.after(c.erasedAt.Add(-2*day), 2*day-time.Hour)
	}
	if a.hasEventAt(v.PlacedAt) {
		return
	}
	if v.At = v.PlacedAt; a.oneIn(8) { // The row is inserted late.
		v.At = a.after(v.At, 10*day)
	}
	hasRefunds := a.oneIn(3) || willBeErased
	for changes := a.IntN(6); changes >= 0 && roundOf(v.At) <= lastRound; changes-- {
		v.ChangedAt, v.Value = v.At, a.margin(1)
		if o.Versions = append(o.Versions, v); v.Status == shopmodel.Deleted {
			break
		}
		next := a.changeTime(v.At)
		if at := a.after(v.At, 6*day); hasRefunds && v.Status == shopmodel.Paid && (changes == 0 || at.Before(next)) && roundOf(at) <= lastRound {
			o.Refunds = append(o.Refunds, shopmodel.Refund{At: at, Value: a.margin(-1), Amounts: a.refund(v.Amounts)})
		}
		v.At = next
		v = a.change(v, o)
	}
	if len(o.Versions) > 0 {
		a.story.Orders = append(a.story.Orders, o)
	}
}

// changeTime often returns the exact time of the stop, or a time at which months are archived.
func (a *author) changeTime(previous time.Time) time.Time {
	at := a.after(previous, pick(a.random, 2*time.Minute, day, 6*day, 6*day, 20*day))
	if previous.Before(stoppedAt) && at.After(stoppedAt) && a.oneIn(4) {
		return stoppedAt
	}
	for _, round := range []int{earlyArchiveRound, lateArchiveRound} {
		archivedAt := endOfRound(round).Add(time.Hour)
		if previous.Before(archivedAt) && archivedAt.Sub(previous) < 22*day && a.oneIn(6) {
			return a.after(archivedAt, archivedRounds*roundLength)
		}
	}
	return at
}

// refund returns a part of the total, what the customer paid, the total without the discounts, or both amounts.
func (a *author) refund(of shopmodel.Amounts) shopmodel.Amounts {
	return pick(a.random, euros(-1000), euros(-1-a.Int64N(2000)), shopmodel.Amounts{Total: -1500, Discounts: -of.Discounts / 2, Currency: "EUR"},
		euros(of.Discounts-of.Total), euros(-of.Total), shopmodel.Amounts{Total: -of.Total, Discounts: -of.Discounts, Currency: "EUR"})
}

// change returns the next version of o, given a copy of the last version with the time of the change.
func (a *author) change(v shopmodel.Version, o shopmodel.Order) shopmodel.Version {
	if v.Status != shopmodel.Paid && !a.oneIn(4) {
		if v.Status = shopmodel.Paid; a.oneIn(2) {
			return v
		}
	}
	switch a.IntN(12) {
	case 0, 1, 2:
		if v.Amounts = a.amounts(); a.oneIn(4) {
			v.Currency = "USD"
		}
	case 3, 4:
		v.PlacedAt = pick(a.random, v.At, v.At, a.after(v.At.Add(-10*day), 10*day-2*time.Hour))
		if v.At.Equal(stoppedAt) { // The shop's clocks differ.
			v.PlacedAt = v.At.Add(2 * time.Minute)
		}
	case 5, 6:
		v.Buyer = a.newBuyer(v, o)
	case 7:
		v.Buyer, v.PlacedAt = a.newBuyer(v, o), v.At
	case 8, 9:
		v.Properties = a.properties(orderProperties)
	default:
		v.Status = pick(a.random, shopmodel.Cancelled, shopmodel.Cancelled, shopmodel.Zero, shopmodel.Unpriced, shopmodel.Deleted)
	}
	return v
}

// newBuyer never returns an erased customer. An order also stays with an erased customer unless it was paid at the erasure, because
// xpd may then have discarded the order.
func (a *author) newBuyer(v shopmodel.Version, o shopmodel.Order) string {
	for _, c := range a.customers {
		if slices.Contains(c.ids, v.Buyer) && v.At.After(c.erasedAt) && versionAt(o, c.erasedAt).Status != shopmodel.Paid {
			return v.Buyer
		}
	}
	if c := pick(a.random, a.customers...); v.At.Before(c.erasedAt) {
		return pick(a.random, c.ids...)
	}
	return v.Buyer
}

// versionAt returns the version that the shop had at a time, or the zero value.
func versionAt(o shopmodel.Order, at time.Time) (last shopmodel.Version) {
	for _, v := range o.Versions {
		if !v.At.After(at) {
			last = v
		}
	}
	return last
}
