package play

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/simulation/oracle"
	"github.com/xpd-platform/xpd/simulation/world"
)

// visit carries out what a person does, one thing after the other.
func (l *life) visit(ctx context.Context, v world.Visit) {
	if len(l.local) > 0 && (v.Person.No+v.No)%3 != 0 { // who comes again meets the other kind too
		l.visitLocally(ctx, v)
		return
	}
	c, err := l.client(0)
	if err != nil {
		return // no URL is wrong: the first client was made of them
	}
	var got []client.Treatment
	for _, a := range v.Asks {
		if a.Twice {
			other, err := l.client(1)
			if err != nil {
				return
			}
			var both sync.WaitGroup
			both.Go(func() { l.ask(ctx, other, v, a) })
			got = append(got, l.ask(ctx, c, v, a)...)
			both.Wait()
			continue
		}
		got = append(got, l.ask(ctx, c, v, a)...)
	}
	switch {
	case v.Person.No%2 == 1:
		l.leaveToShop(l.shop, v, got)
	case v.Person.Kind == world.Bot:
		l.act(ctx, c, v)
	default:
		l.expose(ctx, c, v, got)
		l.act(ctx, c, v)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.r.Visits++
}

// ask returns the treatments that the user has.
func (l *life) ask(ctx context.Context, c *client.Client, v world.Visit, a world.Ask) []client.Treatment {
	q, about := l.question(v, a)
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	before := c.Stats().Retries
	about.Began = time.Now()
	got, err := client.Ask(ctx, c, q)
	about.Ended = time.Now()
	l.asked("ask for treatments", c.Stats().Retries > before, err)
	if err != nil {
		l.note(func(j *oracle.Judge) { j.Unanswered(about) })
		return nil
	}
	l.note(func(j *oracle.Judge) { j.Answer(about, got) })
	return got.Treatments
}

func (l *life) question(v world.Visit, a world.Ask) (client.Question, oracle.Question) {
	q := client.Question{Unit: v.Person.User, Attributes: a.Attributes.Map(), Experiments: l.some(a.Some)}
	if a.Device {
		q.Units = []client.Unit{v.Person.Device}
	}
	return q, oracle.Question{Person: v.Person, Device: a.Device, Attributes: a.Attributes, All: a.Some == 0}
}

// some returns the experiments that bits choose, nil for all.
func (l *life) some(bits uint64) []string {
	if bits == 0 {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []string
	for i, key := range l.keys {
		if bits>>(i%64)&1 == 1 {
			out = append(out, key)
		}
	}
	return out
}

// expose confirms those treatments that the person comes to see.
func (l *life) expose(ctx context.Context, c *client.Client, v world.Visit, got []client.Treatment) {
	seen := l.seen(v, got)
	if len(seen) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	before := c.Stats().Retries
	about := oracle.Question{Person: v.Person, Began: time.Now()}
	exposures, err := c.Expose(ctx, v.Person.User, time.Time{}, seen...)
	about.Ended = time.Now()
	l.asked("confirm exposures", c.Stats().Retries > before, err)
	if err == nil {
		l.note(func(j *oracle.Judge) { j.Exposed(about, exposures) })
	}
}

// seen returns the experiments on users of which the person comes to see the treatment.
func (l *life) seen(v world.Visit, got []client.Treatment) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var keys []string
	for _, t := range got {
		if t.Reason == experiment.ReasonAssigned && l.types[t.Experiment] == world.User && !slices.Contains(keys, t.Experiment) {
			keys = append(keys, t.Experiment)
		}
	}
	slices.Sort(keys)
	bits := v.Seen
	return slices.DeleteFunc(keys, func(string) bool {
		seen := bits&1 == 1
		bits = bits>>1 | bits<<63
		return !seen
	})
}

// act sends the events of a visit.
func (l *life) act(ctx context.Context, c *client.Client, v world.Visit) {
	seen := time.Now().UTC().Truncate(time.Millisecond)
	stored := map[string]bool{}
	for _, batch := range v.Events {
		events := make([]client.Event, len(batch))
		for i, e := range batch {
			events[i] = eventOf(v, e, seen)
		}
		results, err := l.record(ctx, c, events)
		if err != nil {
			return
		}
		for i, e := range batch {
			again := stored[e.ID]
			stored[e.ID] = true
			switch {
			case i >= len(results) || results[i].ID != e.ID || results[i].Result == client.EventRejected:
				l.complain("events", fmt.Sprintf("%+v was not stored: %+v", events[i], results))
			case again && results[i].Result != experiment.EventDuplicate:
				l.complain("events", fmt.Sprintf("event %s was %s a second time", e.ID, results[i].Result))
			case !again:
				l.note(func(j *oracle.Judge) { j.Acted(v.Person, oracle.Happened{Event: e, At: events[i].OccurredAt}) })
			}
		}
	}
}

func eventOf(v world.Visit, e world.Event, seen time.Time) client.Event {
	return client.Event{
		ID: e.ID, Unit: v.Person.User, Type: e.Type, OccurredAt: seen.Add(e.After),
		Value: e.Value, ItemsTotal: e.ItemsTotal, Discounts: e.Discounts, Currency: e.Currency, OrderID: e.Order,
	}
}

func (l *life) record(ctx context.Context, c *client.Client, events []client.Event) ([]client.EventResult, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	before := c.Stats().Retries
	results, err := c.Record(ctx, events)
	l.asked("record events", c.Stats().Retries > before, err)
	return results, err
}

func (l *life) complain(check, text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.r.Violations = append(l.r.Violations, oracle.Violation{Check: check, Text: text})
}
