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

// performVisit sends the requests of one visit in sequence.
func (sim *runner) performVisit(ctx context.Context, v world.Visit) {
	if len(sim.local) > 0 && (v.Person.No+v.No)%3 != 0 { // a returning user alternates between local and remote evaluation
		sim.visitLocally(ctx, v)
		return
	}
	c, err := sim.nextClient(0)
	if err != nil {
		return // unreachable, because the admin client was created from the same URLs
	}
	var got []client.Treatment
	for _, a := range v.Asks {
		if a.Twice {
			other, err := sim.nextClient(1)
			if err != nil {
				return
			}
			var both sync.WaitGroup
			both.Go(func() { sim.requestTreatments(ctx, other, v, a) })
			got = append(got, sim.requestTreatments(ctx, c, v, a)...)
			both.Wait()
			continue
		}
		got = append(got, sim.requestTreatments(ctx, c, v, a)...)
	}
	switch {
	case v.Person.No%2 == 1:
		sim.recordAsync(sim.shop, v, got)
	case v.Person.Kind == world.Bot:
		sim.sendEvents(ctx, c, v)
	default:
		sim.sendExposures(ctx, c, v, got)
		sim.sendEvents(ctx, c, v)
	}
	sim.mu.Lock()
	defer sim.mu.Unlock()
	sim.r.Visits++
}

// requestTreatments requests the user's treatments from a node and queues the response for the oracle.
func (sim *runner) requestTreatments(ctx context.Context, c *client.Client, v world.Visit, a world.Ask) []client.Treatment {
	q, question := sim.buildRequest(v, a)
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	before := c.Stats().Retries
	question.Began = time.Now()
	got, err := c.Ask(ctx, q)
	question.Ended = time.Now()
	sim.countRequest("request treatments", c.Stats().Retries > before, err)
	if err != nil {
		sim.enqueueCheck(func(j *oracle.Judge) { j.Unanswered(question) })
		return nil
	}
	sim.enqueueCheck(func(j *oracle.Judge) { j.Answer(question, got) })
	return got.Treatments
}

// buildRequest returns the treatment request to send (a client.Question), and its description for the oracle.
func (sim *runner) buildRequest(v world.Visit, a world.Ask) (client.Question, oracle.Question) {
	q := client.Question{Unit: v.Person.User, Attributes: a.Attributes.Map(), Experiments: sim.selectExperiments(a.Some)}
	if a.Device {
		q.Units = []client.Unit{v.Person.Device}
	}
	return q, oracle.Question{Person: v.Person, Device: a.Device, Attributes: a.Attributes, All: a.Some == 0}
}

// selectExperiments returns the experiments that the bit mask selects. A mask of 0 yields nil, which means all
// experiments.
func (sim *runner) selectExperiments(bits uint64) []string {
	if bits == 0 {
		return nil
	}
	sim.mu.Lock()
	defer sim.mu.Unlock()
	var out []string
	for i, key := range sim.keys {
		if bits>>(i%64)&1 == 1 {
			out = append(out, key)
		}
	}
	return out
}

// sendExposures records exposures for the treatments that the user sees.
func (sim *runner) sendExposures(ctx context.Context, c *client.Client, v world.Visit, got []client.Treatment) {
	seen := sim.seenExperiments(v, got)
	if len(seen) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	before := c.Stats().Retries
	question := oracle.Question{Person: v.Person, Began: time.Now()}
	exposures, err := c.Expose(ctx, v.Person.User, time.Time{}, seen...)
	question.Ended = time.Now()
	sim.countRequest("record exposures", c.Stats().Retries > before, err)
	if err == nil {
		sim.enqueueCheck(func(j *oracle.Judge) { j.Exposed(question, exposures) })
	}
}

// seenExperiments returns the user-level experiments whose treatment the user sees in this visit.
func (sim *runner) seenExperiments(v world.Visit, got []client.Treatment) []string {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	var keys []string
	for _, t := range got {
		if t.Reason == experiment.ReasonAssigned && sim.types[t.Experiment] == world.User && !slices.Contains(keys, t.Experiment) {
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

// sendEvents sends the events of a visit and checks the results.
func (sim *runner) sendEvents(ctx context.Context, c *client.Client, v world.Visit) {
	seen := time.Now().UTC().Truncate(time.Millisecond)
	stored := map[string]bool{}
	for _, batch := range v.Events {
		events := make([]client.Event, len(batch))
		for i, e := range batch {
			events[i] = eventOf(v, e, seen)
		}
		results, err := sim.sendEventBatch(ctx, c, events)
		if err != nil {
			return
		}
		for i, e := range batch {
			isRepeat := stored[e.ID]
			stored[e.ID] = true
			switch {
			case i >= len(results) || results[i].ID != e.ID || results[i].Result == client.EventRejected:
				sim.addViolation("events", fmt.Sprintf("the event %+v was not stored: %+v", events[i], results))
			case isRepeat && results[i].Result != experiment.EventDuplicate:
				sim.addViolation("events", fmt.Sprintf("event %s was sent twice, but the second result is %s instead of duplicate", e.ID, results[i].Result))
			case !isRepeat:
				happened := oracle.Happened{Event: e, At: events[i].OccurredAt, AcceptedAt: time.Now()}
				sim.enqueueCheck(func(j *oracle.Judge) { j.Acted(v.Person, happened) })
			}
		}
	}
}

// eventOf converts a generated event to the client's format. seen is the time of the visit's exposure.
func eventOf(v world.Visit, e world.Event, seen time.Time) client.Event {
	return client.Event{
		ID: e.ID, Unit: v.Person.User, Type: e.Type, OccurredAt: seen.Add(e.After),
		Value: e.Value, ItemsTotal: e.ItemsTotal, Discounts: e.Discounts, Currency: e.Currency, OrderID: e.Order,
	}
}

func (sim *runner) sendEventBatch(ctx context.Context, c *client.Client, events []client.Event) ([]client.EventResult, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	before := c.Stats().Retries
	results, err := c.Record(ctx, events)
	sim.countRequest("record events", c.Stats().Retries > before, err)
	return results, err
}

// addViolation adds a violation of the named check to the report. It is for violations that the runner finds without the oracle.
func (sim *runner) addViolation(check, text string) {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	sim.r.Violations = append(sim.r.Violations, oracle.Violation{Check: check, Text: text})
}
