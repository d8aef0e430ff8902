package api_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// action is something that a user did, and the request that reports the action.
type action struct {
	kind   actionKind
	person int    // each person has an anonymous ID and a user ID
	id     string // the ID under which the person acted
	at     time.Time

	eventID    int
	occurredAt time.Time
	fields     string // the remaining fields of an event
}

type actionKind string

const (
	assigned actionKind = "assignment"
	exposed  actionKind = "exposure"
	tracked  actionKind = "event"
	merged   actionKind = "merge"
	erased   actionKind = "erasure"
)

const people = 10

func idsOf(person int) []string {
	return []string{fmt.Sprint("anon", person), fmt.Sprint("user", person)}
}

// life is the state of a person since the person's last erasure.
type life struct {
	assignedIDs []string
	isMerged    bool
	events      []action
}

// history generates the actions of all people, in the order in which they happen.
type history struct {
	*rand.Rand

	now     time.Time
	lives   [people]life
	actions []action
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func generateActions(r *rand.Rand, begin time.Time, steps int) []action {
	h := &history{Rand: r, now: begin}
	for range steps {
		// The pauses lie on both sides of the report's tolerance of 1 minute, and of the 5 minutes within which sending order decides.
		h.now = h.now.Add(pick(r, 0, 0, time.Second, 10*time.Second, 2*time.Minute))
		a := action{person: r.IntN(people)}
		a.id = pick(r, idsOf(a.person)...)
		switch n := r.IntN(40); {
		case n < 14:
			h.visit(a)
		case n < 35:
			for range 1 + r.IntN(3) {
				h.track(a)
			}
		case n < 38:
			h.add(merged, a)
			h.lives[a.person].isMerged = true
		default:
			h.add(erased, a)
			h.lives[a.person] = life{}
		}
	}
	return h.actions
}

func (h *history) add(kind actionKind, a action) action {
	h.now = h.now.Add(time.Millisecond)
	a.kind, a.at = kind, h.now
	h.actions = append(h.actions, a)
	return a
}

// visit assigns an ID as an edge does, and usually exposes the ID. Another edge repeats the assignment if it does not know of the first.
func (h *history) visit(a action) {
	l := &h.lives[a.person]
	if len(l.assignedIDs) == 0 || !l.isMerged && (!slices.Contains(l.assignedIDs, a.id) || h.IntN(2) == 0) {
		h.add(assigned, a)
		l.assignedIDs = append(l.assignedIDs, a.id)
	}
	if h.IntN(5) > 0 {
		h.add(exposed, a)
	}
}

// track adds a click, or a purchase, correction, cancellation or refund of one of two orders.
func (h *history) track(a action) {
	l := &h.lives[a.person]
	a.eventID, a.occurredAt = len(h.actions)+1, h.now.Add(time.Millisecond)
	a.fields = fmt.Sprintf(`"type":"purchase","currency":"EUR","order_id":%q,"items_total":%d,"properties":{"device":%q}`,
		pick(h.Rand, "a", "a", "b"), pick(h.Rand, 0, -100, 1+h.IntN(9000), 1+h.IntN(9000), 1+h.IntN(9000)), pick(h.Rand, "phone", "desktop"))
	if h.IntN(4) == 0 {
		a.fields = fmt.Sprintf(`"type":"click","value":%d`, h.IntN(100))
	}
	if len(l.events) > 0 {
		switch earlier := l.events[len(l.events)-1]; h.IntN(6) {
		case 0, 1: // Many applications give a correction the time of the order.
			a.occurredAt = earlier.occurredAt
		case 2: // The application uses an event's ID again.
			a.id, a.eventID = earlier.id, earlier.eventID
		}
	}
	l.events = append(l.events, h.add(tracked, a))
}

// delivery is one arrival of an action's request at a node.
type delivery struct {
	action

	arrivesAt time.Time
	node      int
	skew      time.Duration // how far the sender's clock is ahead
	latency   time.Duration // the time between sent_at and the arrival
}

// disorder delays and duplicates the actions, and returns the deliveries in the order of arrival. An erasure takes effect when it
// arrives, so the other deliveries move around it.
func disorder(r *rand.Rand, actions []action) (deliveries []delivery) {
	for _, a := range actions {
		skew := pick(r, 0, 0, time.Hour, -8*time.Minute)
		for range pick(r, 1, 1, 1, 2) {
			d := delivery{action: a, arrivesAt: a.at, node: r.IntN(2), skew: skew}
			if a.kind != erased {
				d.arrivesAt = a.at.Add(pick(r, 0, 0, 5*time.Millisecond, 3*time.Second, 3*time.Minute, 20*time.Minute, 3*time.Hour))
			}
			if a.kind == merged { // A late merge can cause an erasure, whose time must differ from the times of all actions.
				d.arrivesAt = d.arrivesAt.Add(time.Duration(1+len(deliveries)) * time.Microsecond)
			}
			if skew == 0 { // The correction of a wrong clock is only as exact as the latency.
				d.latency = min(d.arrivesAt.Sub(a.at), pick(r, time.Millisecond, time.Second))
			}
			deliveries = append(deliveries, d)
		}
	}
	slices.SortStableFunc(deliveries, func(a, b delivery) int { return a.arrivesAt.Compare(b.arrivesAt) })
	return deliveries
}

// restoreOrder returns one immediate delivery for each action. It omits the actions that an erasure of their ID has overtaken,
// because xpd must discard them. A merge that the account's erasure has overtaken becomes an erasure of the anonymous ID.
func restoreOrder(deliveries []delivery) (ordered []delivery) {
	erasedAt, isMerged := map[string]time.Time{}, map[int]bool{}
	for _, d := range deliveries {
		if anonymous, account := idsOf(d.person)[0], idsOf(d.person)[1]; d.kind == merged && !isMerged[d.person] &&
			d.at.Before(erasedAt[account]) && !d.at.Before(erasedAt[anonymous]) {
			d.action = action{kind: erased, person: d.person, id: anonymous, at: d.arrivesAt}
		}
		ids := []string{d.id}
		if d.kind == merged || d.kind == erased && isMerged[d.person] {
			ids = idsOf(d.person)
		}
		if slices.ContainsFunc(ids, func(id string) bool { return d.at.Before(erasedAt[id]) }) {
			continue
		}
		if d.kind == merged || d.kind == erased {
			isMerged[d.person] = d.kind == merged
		}
		if d.kind == erased {
			for _, id := range ids {
				erasedAt[id] = d.at
			}
		}
		ordered = append(ordered, delivery{action: d.action, arrivesAt: d.at})
	}
	slices.SortFunc(ordered, func(a, b delivery) int { return cmp.Compare(a.at.UnixNano(), b.at.UnixNano()) })
	return slices.CompactFunc(ordered, func(a, b delivery) bool { return a.at.Equal(b.at) })
}
