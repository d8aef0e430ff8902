package experiment_test

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

func TestPeople_Join(t *testing.T) {
	t.Parallel()
	id := func(name string) experiment.UnitKey { return experiment.Unit{Type: "user", ID: name}.Key() }
	tests := []struct {
		name    string
		aliases [][2]string // the last one gives the result
		want    error
		same    []string // are one person then
		apart   [2]string
	}{
		{name: "a sign-in", aliases: [][2]string{{"a", "ann"}}, same: []string{"a", "ann"}, apart: [2]string{"ann", "bob"}},
		{name: "again", aliases: [][2]string{{"a", "ann"}, {"a", "ann"}}, same: []string{"a", "ann"}},
		{name: "itself", aliases: [][2]string{{"ann", "ann"}}, apart: [2]string{"ann", "bob"}},
		{name: "two devices", aliases: [][2]string{{"a", "ann"}, {"b", "ann"}}, same: []string{"a", "b", "ann"}},
		{name: "a chain", aliases: [][2]string{{"a", "b"}, {"b", "c"}}, same: []string{"a", "b", "c"}},
		{name: "a chain from its end", aliases: [][2]string{{"b", "c"}, {"a", "b"}}, same: []string{"a", "b", "c"}},
		{name: "a circle", aliases: [][2]string{{"a", "b"}, {"b", "c"}, {"c", "a"}}, same: []string{"a", "b", "c"}},
		{name: "two accounts become one", aliases: [][2]string{{"a", "ann"}, {"b", "bob"}, {"ann", "bob"}}, same: []string{"a", "b", "ann", "bob"}},
		{
			name: "a shared device", aliases: [][2]string{{"a", "ann"}, {"a", "bob"}}, want: experiment.ErrOtherPerson,
			same: []string{"a", "ann"}, apart: [2]string{"ann", "bob"},
		},
		{
			name: "a shared device of people with others", aliases: [][2]string{{"a", "ann"}, {"b", "bob"}, {"a", "bob"}},
			want: experiment.ErrOtherPerson, same: []string{"b", "bob"}, apart: [2]string{"a", "b"},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			p := experiment.People{}
			var err error
			for _, a := range tt.aliases {
				_, err = p.Join(id(a[0]), id(a[1]))
			}
			if !errors.Is(err, tt.want) {
				t.Errorf("the last Join() = %v, want %v", err, tt.want)
			}
			for _, other := range tt.same {
				if p.Of(id(other)) != p.Of(id(tt.same[0])) {
					t.Errorf("%s and %s are two people", tt.same[0], other)
				}
			}
			if a, b := tt.apart[0], tt.apart[1]; a != b && p.Of(id(a)) == p.Of(id(b)) {
				t.Errorf("%s and %s are one person", a, b)
			}
		})
	}
}

func TestPeople_Join_bounded(t *testing.T) {
	t.Parallel()
	p := experiment.People{}
	for i := range experiment.MaxIDs - 1 {
		if _, err := p.Join(unit(i).Key(), unit(-1).Key()); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := p.Join(unit(experiment.MaxIDs).Key(), unit(-1).Key()); !errors.Is(err, experiment.ErrTooManyIDs) {
		t.Errorf("one id more = %v, want ErrTooManyIDs", err)
	}
}

// signIns is a seeded run of requests and aliases against a store in memory.
type signIns struct {
	history

	people experiment.People
	units  map[experiment.UnitKey]experiment.Unit
	told   map[ack]string // by who speaks for the person
}

// TestDecide_mergedIdentities runs many seeded random histories with aliases. Once an alias is
// answered, P1 and P9: all ids have the earliest treatment that any had, and keep it.
func TestDecide_mergedIdentities(t *testing.T) {
	t.Parallel()
	for seed := range uint64(300) {
		h := &signIns{
			history: history{
				t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 1)), now: epoch,
				rows: map[experiment.Unit][]experiment.Assignment{},
				es: []experiment.Experiment{
					running(1, "a", "page", 0, 4000), running(2, "b", "page", 4000, 9000), running(3, "c", "price", 0, 9000),
				},
			},
			people: experiment.People{}, units: map[experiment.UnitKey]experiment.Unit{}, told: map[ack]string{},
		}
		h.snap = snapshot(t, 1, h.es...)
		for i := range 30 {
			h.units[unit(i).Key()] = unit(i)
		}
		for range 300 {
			h.now = h.now.Add(time.Duration(h.rng.IntN(600)) * time.Second)
			if h.rng.IntN(8) == 0 {
				h.signIn(unit(h.rng.IntN(30)), unit(h.rng.IntN(30)))
			} else {
				h.ask(unit(h.rng.IntN(30)))
			}
			if t.Failed() {
				return
			}
		}
	}
}

func (h *signIns) speaker(u experiment.Unit) experiment.Unit { return h.units[h.people.Of(u.Key())] }

// ids returns all ids of the person whom u speaks for, in any order.
func (h *signIns) ids(speaker experiment.Unit) []experiment.Unit {
	var out []experiment.Unit
	for _, u := range h.units {
		if h.speaker(u) == speaker {
			out = append(out, u)
		}
	}
	return out
}

func (h *signIns) signIn(from, to experiment.Unit) {
	was := h.speaker(to)
	joined, err := h.people.Join(from.Key(), to.Key())
	if err != nil || !joined {
		return
	}
	// What the two were told counts no more; from now on it is the earliest row.
	for _, e := range h.es {
		delete(h.told, ack{from, e.Run.ID})
		delete(h.told, ack{was, e.Run.ID})
	}
}

func (h *signIns) ask(u experiment.Unit) {
	speaker := h.speaker(u)
	ids := h.ids(speaker)
	var known experiment.Known
	if len(ids) == 1 {
		known.Assignments = h.rows[u]
	} else {
		var all []experiment.Known
		for _, id := range ids {
			all = append(all, experiment.Known{Assignments: h.rows[id]})
		}
		known = experiment.KnownOf(speaker, all)
	}
	decisions, fresh := h.snap.Decide(experiment.Question{Unit: u}, known, h.now)
	h.rows[speaker] = append(h.rows[speaker], fresh...)
	layers := map[string]bool{}
	for _, d := range decisions {
		e := h.es[slices.IndexFunc(h.es, func(e experiment.Experiment) bool { return e.Key == d.Experiment })]
		k := ack{speaker, e.Run.ID}
		if told, ok := h.told[k]; ok && told != d.Treatment {
			h.t.Errorf("seed %d: P1: %v of %v was told %q of %s, now %q (%s)", h.seed, u, speaker, told, e.Key, d.Treatment, d.Reason)
		}
		if d.Treatment == "" {
			continue
		}
		h.told[k] = d.Treatment
		if first := h.earliest(ids, e.Run.ID); e.Treatments[first.Treatment].Key != d.Treatment {
			h.t.Errorf("seed %d: P9: %v of %v has %q of %s, want that of %+v", h.seed, u, speaker, d.Treatment, e.Key, first)
		}
		if layers[e.Layer] {
			h.t.Errorf("seed %d: P5: %v of %v has treatments of two experiments of %s", h.seed, u, speaker, e.Layer)
		}
		layers[e.Layer] = true
	}
}

func (h *signIns) earliest(ids []experiment.Unit, run int32) experiment.Assignment {
	var all []experiment.Assignment
	for _, id := range ids {
		for _, a := range h.rows[id] {
			if a.RunID == run {
				all = append(all, a)
			}
		}
	}
	return slices.MinFunc(all, experiment.CompareAge)
}
