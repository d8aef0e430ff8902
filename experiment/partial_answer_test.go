package experiment_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/flagtest"
)

// generateOutage extends generateFlags with a parameter that is not a flag, with enrollment limits and with merged identities.
func generateOutage(t *testing.T, seed uint64) (*rand.Rand, experiment.Definitions, []*flagtest.User) {
	t.Helper()
	rng, d, users := generateFlags(t, seed)
	if seed%2 == 0 {
		d, _ = stopAtRandom(t, rng, d, users)
	}
	d = flagtest.Clone(d)
	d.Aliased = true
	for i := range d.Domains {
		if rng.IntN(2) == 0 {
			d.Domains[i].Values = map[string]experiment.Value{"parameter": experiment.StringValue(d.Domains[i].Key)}
		}
	}
	for i := range d.Experiments {
		e := &d.Experiments[i]
		e.MaxUnits = 1000 * rng.Int64N(2)
		for _, treatment := range e.Treatments[rng.IntN(4):] {
			treatment.Values["parameter"] = experiment.StringValue(e.Key + treatment.Key)
		}
	}
	for _, u := range users[flagUsers*3/4:] {
		u.Known.Person = &experiment.Unit{Type: "user", ID: "account of " + u.Unit.ID}
	}
	return rng, d, users
}

func hashBlockedList(users []*flagtest.User) experiment.ListHashes {
	var hashes []byte
	for _, u := range users {
		if key := u.Unit.Key(); len(u.Known.Lists) > 0 {
			hashes = append(hashes, key[:8]...)
		}
	}
	return experiment.ListHashes{"blocked": nil}.With(experiment.ListHashes{"blocked": hashes})
}

// generateOutageState returns a random state of an SDK that no node serves.
func generateOutageState(rng *rand.Rand, node *experiment.Snapshot, u *flagtest.User, known experiment.Alone) experiment.Alone {
	state := newLeaseState(node, maps.Clone(known.Layers), u, rng.IntN(2) == 0)
	state.Unreachable, state.Ended, state.Person = true, rng.IntN(4) == 0, u.Known.Person != nil
	delete(state.Layers, fmt.Sprint("l", rng.IntN(8)))
	if rng.IntN(2) == 0 {
		state.Lists = known.Lists
	}
	if rng.IntN(2) == 0 {
		for i := range state.Memos {
			state.Memos[i].Trust = experiment.TrustStale
		}
	}
	return state
}

// Whatever an SDK lacks, each treatment and value of a partial response is that of a node, or is marked as unknown.
func TestRespondAlone_returnsOnlyWhatANodeWould(t *testing.T) {
	t.Parallel()
	var known, unknown, partialEnrollments int
	for seed := range uint64(flagSeeds) {
		rng, d, users := generateOutage(t, seed)
		node := indexDefinitions(t, d)
		sdk, err := node.Portable().Snapshot(d.Version, d.Compile)
		if err != nil {
			t.Fatal(err)
		}
		everything := experiment.Alone{Layers: leaseLayers(node, users), Lists: hashBlockedList(users)}
		for _, u := range users {
			flags := [][]string{nil, {experiment.AllFlags}, {d.Flags[rng.IntN(len(d.Flags))].Key}}[rng.IntN(3)]
			q := sdk.AddFlagExperiments(experiment.Question{Unit: u.Unit, Attributes: u.Attributes, Flags: flags})
			state, want := generateOutageState(rng, node, u, everything), respondOnNode(node, u, q)
			decisions, enrolled, _ := sdk.DecideAlone(q, state, flagtest.Now)
			got, _ := sdk.RespondAlone(q, state, decisions, flagtest.Now)
			checkPartialAnswer(t, want, got)
			for _, g := range enrolled.Given {
				onNode := respondOnNode(node, u, experiment.Question{Unit: u.Unit, Attributes: u.Attributes, Experiments: []string{g.Experiment}})
				if onNode.Decisions[0].Treatment != g.Treatment || state.Ended || state.Person {
					t.Errorf("the SDK enrolls %+v, but a node decides %+v", g, onNode.Decisions[0])
				}
			}
			if node.IsStateless(q) {
				fromMemory, _ := node.RespondWithLists(q, state.Lists, flagtest.Now)
				checkPartialAnswer(t, want, fromMemory)
			}
			if t.Failed() {
				t.Fatalf("seed %d, %+v with %+v:\nnode %+v\nSDK  %+v", seed, q, state, want, got)
			}
			known, unknown = known+len(got.Values), unknown+len(got.Unavailable)
			if len(enrolled.Given) > 0 && len(got.Unavailable) > 0 {
				partialEnrollments++
			}
		}
	}
	if known < 2*unknown || unknown < flagSeeds || partialEnrollments == 0 {
		t.Errorf("%d values are known and %d are unknown, and %d partial responses enroll a unit", known, unknown, partialEnrollments)
	}
}

func checkPartialAnswer(t *testing.T, want, got experiment.Answer) {
	t.Helper()
	for i, d := range want.Decisions {
		if g := got.Decisions[i]; g.Treatment != d.Treatment && (!g.Reason.IsUnknown() || g.Treatment != "") {
			t.Errorf("got the decision %+v, want %+v", g, d)
		}
	}
	for _, name := range slices.Concat(slices.Collect(maps.Keys(want.Values)), slices.Collect(maps.Keys(got.Values))) {
		value := want.Values[name]
		if slices.Contains(got.Unavailable, name) {
			value = experiment.Value{}
		}
		if got.Values[name] != value {
			t.Errorf("got the value %v of %s, want %v", got.Values[name], name, value)
		}
	}
	for _, f := range got.Flags {
		if f.Value != got.Values[f.Flag] || (f.Source == experiment.SourceUnavailable) != slices.Contains(got.Unavailable, f.Flag) {
			t.Errorf("the flag %+v disagrees with the values", f)
		}
	}
}

// An offline SDK caches no reason for the experiments of a layer that a unit is not in.
func TestRespondAlone_assignmentRulesOutTheRestOfItsLayer(t *testing.T) {
	t.Parallel()
	d := defineFlagExperiment(experiment.StateRunning, experiment.Outcome{})
	d.Experiments[0].Slots = []experiment.SlotRange{{To: 5000}}
	other := d.Experiments[0]
	other.ID, other.Key, other.Run, other.Slots = 9, "other", &experiment.Run{ID: 9, No: 1}, []experiment.SlotRange{{From: 5000, To: 10000}}
	d.Experiments = append(d.Experiments, other)
	memo, _ := indexFlags(t, d).Memo("user", experiment.Decision{Experiment: "e", Treatment: "new", Reason: experiment.ReasonAssigned, Run: 1}, experiment.TrustDrawn)
	for _, s := range []*experiment.Snapshot{indexFlags(t, d), indexFlags(t, d, `{"key":"f","default":"default"}`)} {
		a, _ := evaluateLocally(s, experiment.Question{Unit: experiment.Unit{Type: "user", ID: "1"}}, experiment.Alone{Ended: true, Memos: []experiment.Memo{memo}})
		if a.Values["f"] != experiment.StringValue("treatment") {
			t.Errorf("got %+v, want the value of the cached treatment", a)
		}
	}
}

func TestListsFor_selectsSmallListsInUse(t *testing.T) {
	t.Parallel()
	d := experiment.Definitions{Segments: []experiment.Segment{
		{Key: "unused", List: 1, Listed: 1}, {Key: "large", List: 2, Listed: 10_001}, {Key: "outer", Rule: `segment("inner")`}, {Key: "inner", List: 3, Listed: 1},
	}}
	when := "segment('large') || segment('outer')"
	for i := range int32(5) {
		d.Segments = append(d.Segments, experiment.Segment{Key: fmt.Sprint("s", i), List: 10 + i, Listed: 10_000})
		when += fmt.Sprintf(" || segment('s%d')", i)
	}
	s := indexFlags(t, d, `{"key":"f","default":0,"rules":[{"value":1,"when":"`+when+`"}]}`)
	if got := s.ListsFor(experiment.LeaseForm); !slices.Equal(got, []int32{3, 10, 11, 12, 13}) || s.ListsFor(3) != nil {
		t.Errorf("a current SDK gets the lists %v, and a released SDK gets %v", got, s.ListsFor(3))
	}
}

func TestRedrawn_recallsLayersThatUseAReplacedSmallList(t *testing.T) {
	t.Parallel()
	index := func(list int32, listed int64) *experiment.Snapshot {
		d := defineFlagExperiment(experiment.StateRunning, experiment.Outcome{})
		d.Experiments[0].Eligible, d.Segments = `segment("s")`, []experiment.Segment{{Key: "s", List: list, Listed: listed}}
		return indexFlags(t, d)
	}
	if got := index(1, 5).Redrawn(index(2, 20_000)); !slices.Equal(got, []string{"l"}) {
		t.Errorf("replacing a small list recalls %v, want its layer", got)
	}
	if got := slices.Concat(index(1, 20_000).Redrawn(index(2, 5)), index(1, 10_001).Redrawn(index(1, 10_000))); len(got) > 0 {
		t.Errorf("replacing a large list or erasing a user recalls %v", got)
	}
}
