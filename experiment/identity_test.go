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
		aliases [][2]string // The test checks the error of the last alias.
		want    error
		same    []string // These IDs must end up in one merged identity.
		apart   [2]string
	}{
		{name: "a sign-in", aliases: [][2]string{{"a", "ann"}}, same: []string{"a", "ann"}, apart: [2]string{"ann", "bob"}},
		{name: "a repeated alias", aliases: [][2]string{{"a", "ann"}, {"a", "ann"}}, same: []string{"a", "ann"}},
		{name: "an alias to itself", aliases: [][2]string{{"ann", "ann"}}, apart: [2]string{"ann", "bob"}},
		{name: "two devices", aliases: [][2]string{{"a", "ann"}, {"b", "ann"}}, same: []string{"a", "b", "ann"}},
		{name: "a chain", aliases: [][2]string{{"a", "b"}, {"b", "c"}}, same: []string{"a", "b", "c"}},
		{name: "a chain from its end", aliases: [][2]string{{"b", "c"}, {"a", "b"}}, same: []string{"a", "b", "c"}},
		{name: "a cycle", aliases: [][2]string{{"a", "b"}, {"b", "c"}, {"c", "a"}}, same: []string{"a", "b", "c"}},
		{name: "two accounts become one", aliases: [][2]string{{"a", "ann"}, {"b", "bob"}, {"ann", "bob"}}, same: []string{"a", "b", "ann", "bob"}},
		{
			name: "a shared device", aliases: [][2]string{{"a", "ann"}, {"a", "bob"}}, want: experiment.ErrOtherPerson,
			same: []string{"a", "ann"}, apart: [2]string{"ann", "bob"},
		},
		{
			name: "a shared device of two merged identities", aliases: [][2]string{{"a", "ann"}, {"b", "bob"}, {"a", "bob"}},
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
					t.Errorf("%s and %s are separate identities", tt.same[0], other)
				}
			}
			if a, b := tt.apart[0], tt.apart[1]; a != b && p.Of(id(a)) == p.Of(id(b)) {
				t.Errorf("%s and %s are one merged identity", a, b)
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
		t.Errorf("Join() beyond MaxIDs = %v, want ErrTooManyIDs", err)
	}
}

// aliasHistory is a seeded random sequence of requests and aliases against an in-memory store.
type aliasHistory struct {
	history

	people   experiment.People
	units    map[experiment.UnitKey]experiment.Unit
	returned map[ack]string // The treatments returned so far, keyed by canonical ID and run.
}

// TestDecide_mergedIdentities checks P1 and P9 in many seeded random histories with aliases. After a merge, all IDs of
// the identity get the earliest treatment that any of them had, and that treatment is sticky.
func TestDecide_mergedIdentities(t *testing.T) {
	t.Parallel()
	for seed := range uint64(300) {
		h := &aliasHistory{
			history: history{
				t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 1)), now: epoch,
				rows: map[experiment.Unit][]experiment.Assignment{},
				es: []experiment.Experiment{
					runningExperiment(1, "a", "page", 0, 4000), runningExperiment(2, "b", "page", 4000, 9000), runningExperiment(3, "c", "price", 0, 9000),
				},
			},
			people: experiment.People{}, units: map[experiment.UnitKey]experiment.Unit{}, returned: map[ack]string{},
		}
		h.snap = newSnapshot(t, 1, h.es...)
		for i := range 30 {
			h.units[unit(i).Key()] = unit(i)
		}
		for range 300 {
			h.now = h.now.Add(time.Duration(h.rng.IntN(600)) * time.Second)
			if h.rng.IntN(8) == 0 {
				h.signIn(unit(h.rng.IntN(30)), unit(h.rng.IntN(30)))
			} else {
				h.requestTreatments(unit(h.rng.IntN(30)))
			}
			if t.Failed() {
				return
			}
		}
	}
}

func (h *aliasHistory) canonicalID(u experiment.Unit) experiment.Unit {
	return h.units[h.people.Of(u.Key())]
}

// ids returns all IDs of the merged identity with the given canonical ID, in any order.
func (h *aliasHistory) ids(canonical experiment.Unit) []experiment.Unit {
	var out []experiment.Unit
	for _, u := range h.units {
		if h.canonicalID(u) == canonical {
			out = append(out, u)
		}
	}
	return out
}

func (h *aliasHistory) signIn(from, to experiment.Unit) {
	was := h.canonicalID(to)
	joined, err := h.people.Join(from.Key(), to.Key())
	if err != nil || !joined {
		return
	}
	// A merge can change the treatments of both identities, because the earliest assignment now wins.
	for _, e := range h.es {
		delete(h.returned, ack{from, e.Run.ID})
		delete(h.returned, ack{was, e.Run.ID})
	}
}

func (h *aliasHistory) requestTreatments(u experiment.Unit) {
	canonical := h.canonicalID(u)
	ids := h.ids(canonical)
	var known experiment.Known
	if len(ids) == 1 {
		known.Assignments = h.rows[u]
	} else {
		var all []experiment.Known
		for _, id := range ids {
			all = append(all, experiment.Known{Assignments: h.rows[id]})
		}
		known = experiment.KnownOf(canonical, all)
	}
	decisions, fresh := h.snap.Decide(experiment.Question{Unit: u}, known, h.now)
	h.rows[canonical] = append(h.rows[canonical], fresh...)
	layers := map[string]bool{}
	for _, d := range decisions {
		e := h.es[slices.IndexFunc(h.es, func(e experiment.Experiment) bool { return e.Key == d.Experiment })]
		k := ack{canonical, e.Run.ID}
		if returned, ok := h.returned[k]; ok && returned != d.Treatment {
			h.t.Errorf("seed %d: P1: %v of %v received %q of %s, now %q (%s)", h.seed, u, canonical, returned, e.Key, d.Treatment, d.Reason)
		}
		if d.Treatment == "" {
			continue
		}
		h.returned[k] = d.Treatment
		if first := h.earliest(ids, e.Run.ID); e.Treatments[first.Treatment].Key != d.Treatment {
			h.t.Errorf("seed %d: P9: %v of %v has %q of %s, want that of %+v", h.seed, u, canonical, d.Treatment, e.Key, first)
		}
		if layers[e.Layer] {
			h.t.Errorf("seed %d: P5: %v of %v has treatments of two experiments of %s", h.seed, u, canonical, e.Layer)
		}
		layers[e.Layer] = true
	}
}

func (h *aliasHistory) earliest(ids []experiment.Unit, run int32) experiment.Assignment {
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
