package warehouse

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// shop generates data with the cases that are hard to count. It uses few distinct timestamps, so that many are equal or
// lie exactly on a boundary.
type shop struct {
	*bed
	*rand.Rand

	begin  time.Time
	events []experiment.Event
}

func newShop(b *bed) *shop {
	return &shop{bed: b, Rand: rand.New(rand.NewPCG(36, 1)), begin: time.Now().Add(-10 * 24 * time.Hour).Truncate(time.Hour)}
}

func pick[T any](s *shop, of ...T) T { return of[s.IntN(len(of))] }

func unit(n int) experiment.Unit { return experiment.Unit{Type: "user", ID: fmt.Sprint("u", n)} }

func (s *shop) arrivalTime(n int) time.Time { return s.begin.Add(time.Duration(n%20) * 12 * time.Hour) }

// assign imports assignments for a range of units. Some units get no assignment, and some get no exposure.
func (s *shop) assign(from, to int) {
	for _, exposed := range []bool{true, false} {
		in := experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: exposed}
		for n := from; n < to; n++ {
			if n%13 != 0 && (n%7 != 0) == exposed {
				in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: unit(n), Treatment: pick(s, "blue", "green"), At: s.arrivalTime(n)})
			}
		}
		got, err := s.ImportAssignments(s.t.Context(), in)
		if testkit.NoError(s.t, err); got.Inserted == 0 && to-from > 20 {
			s.t.Fatalf("nobody was assigned: %+v", got)
		}
	}
}

func (s *shop) randomProperties() map[string]experiment.Value {
	all := map[string]experiment.Value{}
	if s.IntN(3) > 0 {
		all["device"] = experiment.StringValue(pick(s, "mobile", "mobile", "desk", "it's \"ü\\", "1", ""))
	}
	if s.IntN(2) > 0 {
		all["size"] = pick(s, experiment.IntValue(1), experiment.FloatValue(1), experiment.StringValue("1"), experiment.FloatValue(1.5), experiment.IntValue(10), experiment.BoolValue(true),
			experiment.FloatValue(10), experiment.StringValue("1.50"), experiment.StringValue("true"))
	}
	if s.IntN(2) > 0 {
		all["town"] = experiment.StringValue(fmt.Sprint("t", s.IntN(30)))
	}
	return all
}

func (s *shop) event(n int, typ string, at time.Time) experiment.Event {
	var id uuid.UUID
	for i := range id {
		id[i] = byte(s.Uint32())
	}
	if id[5]%2 == 0 { // The ID looks like that of a file's row, a version or a copy.
		id[6], id[8] = id[6]&0x0f|0x50, id[8]&0x9f
	}
	sender := pick(s, experiment.SenderServer, experiment.SenderServer, experiment.SenderSignedPage, experiment.SenderUnsignedPage)
	e := experiment.Event{ID: experiment.EventID(id), Unit: unit(n), Type: typ, OccurredAt: at, Sender: sender, Properties: s.randomProperties()}
	if id[0]%4 > 0 { // The creation stamps are unrelated to the order of arrival.
		e.CreatedAt = s.arrivalTime(n).Add(time.Duration(id[1]%8) * time.Microsecond)
	}
	if s.IntN(4) > 0 {
		e.Value = new(float64(s.IntN(200_000)-20_000) / pick(s, 1.0, 100, 1e6))
	}
	return e
}

func (s *shop) randomEventTime(n int) time.Time {
	const day = 24 * time.Hour
	return s.arrivalTime(n).Add(pick(s, -3*day, -day, -time.Minute-time.Microsecond, -time.Minute, 0, 0, time.Second, time.Hour, 90*time.Minute, day-time.Microsecond, day, 2*day, 3*day))
}

// act records browsing events and orders for the units. The events of a later call have a later receipt time.
func (s *shop) act(units int) {
	var all []experiment.Event
	for n := range units {
		for range s.IntN(4) {
			all = append(all, s.event(n, pick(s, "view", "view", "session", "load"), s.randomEventTime(n)))
			if e := &all[len(all)-1]; e.Type == "load" {
				e.Value = new(s.Float64())
			}
		}
		for range s.IntN(3) * s.IntN(3) {
			order := s.IntN(3)
			at := s.arrivalTime(n).Add(time.Duration((n+order)%4-1)*24*time.Hour + pick(s, 0, 0, -time.Minute, 5*time.Minute, 5*time.Minute+time.Microsecond, -5*time.Minute, time.Hour))
			e := s.event(n, experiment.EventPurchase, at)
			total := pick[int64](s, 0, -500, -2000, 2000, 2000, 1+s.Int64N(50_000), 1+s.Int64N(50_000), 1+s.Int64N(50_000))
			e.ItemsTotal, e.Currency, e.Order = &total, pick(s, "EUR", "EUR", "EUR", "USD"), []string{"", "a", "b"}[order]
			if n%50 == 1 {
				*e.ItemsTotal, e.Currency = experiment.MaxAmount, "IDR"
			}
			if s.IntN(2) > 0 {
				e.Discounts = new(total / 10)
			}
			all = append(all, e)
		}
	}
	var past []experiment.Event
	for _, e := range all {
		if e.OccurredAt.Before(time.Now()) {
			past = append(past, e)
		}
	}
	s.record(past)
}

// repeatHabits gives most units similar events before and after their arrival, so that the adjustment has something to predict. Some of the
// earlier events are on the boundaries of the history and of its recent part. The units from firstMobile on arrive on a mobile device, which
// makes that segment large enough for an adjustment.
func (s *shop) repeatHabits(units, firstMobile int) {
	const day = 24 * time.Hour
	var all []experiment.Event
	for n := range units {
		if n >= firstMobile {
			arrival := s.event(n, "session", s.arrivalTime(n))
			arrival.Properties["device"] = experiment.StringValue("mobile")
			all = append(all, arrival)
		}
		habit := s.IntN(4)
		for i := range 2 * habit {
			offset := pick(s, time.Second, time.Hour, 30*time.Hour)
			if i%2 == 0 {
				offset = -pick(s, 90*day+time.Microsecond, 90*day, 40*day, 30*day, 20*day, 14*day+time.Microsecond, 14*day, day, time.Hour, time.Minute+time.Microsecond)
			}
			at := s.arrivalTime(n).Add(offset)
			view, order := s.event(n, "view", at), s.event(n, experiment.EventPurchase, at)
			view.Value, order.ItemsTotal, order.Currency = new(100_000.37*float64(habit)), new(int64(20_000*habit*habit+i)), "EUR"
			if at.Before(time.Now()) {
				all = append(all, view, order, s.event(n, "session", at))
			}
		}
	}
	_, err := s.ImportEvents(s.t.Context(), all)
	testkit.NoError(s.t, err)
}

func (s *shop) record(events []experiment.Event) {
	results, err := s.Record(s.t.Context(), events)
	testkit.NoError(s.t, err)
	for i, r := range results {
		if r.Outcome == experiment.EventAccepted { // Events from before an erasure are discarded.
			s.events = append(s.events, events[i])
		}
	}
}

// dateVersionsSQL makes each version describe its order at the time from which it applies, so that the orders are a valid history.
const dateVersionsSQL = `UPDATE event SET created_at = valid_from WHERE valid_from IS NOT NULL`

// change applies every operation that creates a second version of a row to some of the units.
func (s *shop) change(units int) {
	ctx := s.t.Context()
	var again []experiment.Event
	for range 15 {
		testkit.NoError(s.t, s.VoidEvent(ctx, pick(s, s.events...).ID))
		e := pick(s, s.events...) // A server's event replaces a browser's event with the same ID.
		e.Sender, e.Unit, e.Properties = experiment.SenderServer, unit(s.IntN(units)), s.randomProperties()
		again = append(again, e)
	}
	s.record(again)
	for range 30 {
		n := s.IntN(units)
		err := s.Alias(ctx, unit(n), unit((n+pick(s, 1, 2, 20))%units))
		if !errors.Is(err, experiment.ErrOtherPerson) {
			testkit.NoError(s.t, err)
		}
	}
	for i := range 10 {
		u := unit(s.IntN(units))
		if testkit.NoError(s.t, s.ExcludeUnit(ctx, u, "staff")); i%2 == 0 {
			testkit.NoError(s.t, s.IncludeUnit(ctx, u))
		}
		_, err := s.ForgetUnit(ctx, unit(s.IntN(units)))
		testkit.NoError(s.t, err)
	}
	n := s.IntN(units - 15)
	s.assign(n, n+15) // Some of these assignments conflict with the existing treatment.
	// Some exposures have named another ID of their merged identity.
	s.exec(`UPDATE exposure x SET reported_key = (
		SELECT o.unit_key FROM alias m JOIN alias o USING (person) WHERE m.unit_key = x.unit_key AND o.unit_key <> x.unit_key ORDER BY 1 LIMIT 1)
		WHERE unit_key IN (SELECT unit_key FROM alias) AND get_byte(uuid_send(unit_key), 0) % 2 = 0`)
	// Some purchases become versions of orders, and some of these become the copies that an earlier buyer keeps.
	s.exec(`UPDATE event SET valid_from = occurred_at + (get_byte(uuid_send(id), 2) % 8 - 1) * interval '12 hours'
		WHERE order_id = 'b' AND get_byte(uuid_send(id), 3) % 4 < 3`)
	s.exec(dateVersionsSQL)
	s.exec(`UPDATE event SET type = '(moved purchase)', valid_until = valid_from + interval '3 days'
		WHERE order_id = 'b' AND type = 'purchase' AND get_byte(uuid_send(id), 3) % 8 = 0`)
	// Some of the IDs of version 5 become those of files and tables.
	s.exec(`UPDATE event SET id_origin = NULL WHERE id_origin IS NOT NULL AND get_byte(uuid_send(id), 4) % 2 = 0`)
	// Only an earlier release could store these values.
	s.exec(`UPDATE event SET items_total = 1e18, value = 1e30 WHERE id IN (SELECT id FROM event WHERE type = 'purchase' AND id > $1 ORDER BY id LIMIT 3)`, uuid.UUID(pick(s, s.events...).ID))
	s.exec(`UPDATE event SET sender = NULL WHERE id IN (SELECT id FROM event WHERE id > $1 ORDER BY id LIMIT 40)`, uuid.UUID(pick(s, s.events...).ID))
}
