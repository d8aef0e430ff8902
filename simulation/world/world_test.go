package world_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/simulation/world"
)

func newSmallWorld(seed uint64) world.World {
	return world.World{Seed: seed, People: 300, Start: time.Unix(1_800_000_000, 0).UTC(), Duration: time.Minute}
}

// listVisits returns all visits of a world.
func listVisits(w world.World) []world.Visit {
	var out []world.Visit
	c := w.Calendar()
	for v, ok := c.Next(); ok; v, ok = c.Next() {
		out = append(out, v)
	}
	return out
}

func listEdits(w world.World, n int) []world.Edit {
	opening, e := w.Opening(world.AllSlots())
	out := opening.Edits
	for i := range n {
		out = append(out, e.Next(time.Duration(i)*time.Second))
	}
	return out
}

func TestWorld_isThatOfItsSeed(t *testing.T) {
	t.Parallel()
	private := cmp.AllowUnexported(world.Person{})
	if diff := cmp.Diff(listVisits(newSmallWorld(1)), listVisits(newSmallWorld(1)), private); diff != "" {
		t.Errorf("the same seed gives different visits:\n%s", diff)
	}
	if diff := cmp.Diff(listEdits(newSmallWorld(1), 200), listEdits(newSmallWorld(1), 200)); diff != "" {
		t.Errorf("the same seed gives different edits:\n%s", diff)
	}
	if cmp.Equal(listVisits(newSmallWorld(1)), listVisits(newSmallWorld(2)), private) || cmp.Equal(listEdits(newSmallWorld(1), 20), listEdits(newSmallWorld(2), 20)) {
		t.Error("two seeds give the same users or edits")
	}
}

func TestCalendar_everybodyComes(t *testing.T) {
	t.Parallel()
	w := newSmallWorld(3)
	seen, ids, events := map[int]int{}, map[client.Unit]int{}, map[string]bool{}
	last := time.Duration(0)
	for _, v := range listVisits(w) {
		if v.No != seen[v.Person.No] || v.At < last || v.At > w.Duration {
			t.Errorf("visit %d of person %d comes at %s, after %d others and %s", v.No, v.Person.No, v.At, seen[v.Person.No], last)
		}
		last = v.At
		seen[v.Person.No]++
		ids[v.Person.User], ids[v.Person.Device] = v.Person.No, v.Person.No
		for _, batch := range v.Events {
			for _, e := range batch {
				events[e.ID] = true
			}
		}
	}
	if len(seen) != w.People || len(ids) != 2*w.People || len(events) < w.People {
		t.Errorf("%d people with %d ids sent %d events", len(seen), len(ids), len(events))
	}
}

// The product's validation accepts every generated definition, and the generated edits cover every kind of action and
// refusal.
func TestExperimenter(t *testing.T) {
	t.Parallel()
	kinds := map[string]bool{}
	for seed := range uint64(20) {
		for _, e := range listEdits(newSmallWorld(seed+1), 200) {
			switch e.Do {
			case world.Move:
				kinds[string(e.Step)] = true
			case world.Stop:
				kinds[cmp.Diff(e.Outcome, experiment.Outcome{})] = true
			case world.Create, world.Revise:
				if err := e.Definition.Validate(); err != nil {
					t.Errorf("seed %d: somebody %s: %v", seed+1, e.Text, err)
				}
			}
			kinds[e.Refused] = true
		}
	}
	for _, want := range []string{
		"start", "pause", "resume", "switch-off", "switch-on", "new-run", "archive",
		client.ProblemSlotsTaken, client.ProblemInvalid, client.ProblemStaleETag, client.ProblemBadTransition,
	} {
		if !kinds[want] {
			t.Errorf("no generated edit is of the kind %s", want)
		}
	}
}

func TestSlots(t *testing.T) {
	t.Parallel()
	a, b := world.Slots{{From: 0, To: 10}, {From: 20, To: 30}}, world.Slots{{From: 5, To: 25}}
	for _, tt := range []struct {
		name      string
		got, want world.Slots
	}{
		{"and", a.And(b), world.Slots{{From: 5, To: 10}, {From: 20, To: 25}}},
		{"or", a.Or(b), world.Slots{{From: 0, To: 30}}},
		{"without", a.Without(b), world.Slots{{From: 0, To: 5}, {From: 25, To: 30}}},
		{"without all", a.Without(world.AllSlots()), nil},
		{"first", a.First(12), world.Slots{{From: 0, To: 10}, {From: 20, To: 22}}},
	} {
		if diff := cmp.Diff(tt.want, tt.got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
	}
}
