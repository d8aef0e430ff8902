package experiment_test

import (
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/flagtest"
)

const (
	flagSeeds = 200
	flagUsers = 40
)

// generateFlags returns random definitions, and users of whom half have visited. Some visitors have changed their country since,
// so that they are enrolled in experiments whose targeting rules they no longer match.
func generateFlags(t *testing.T, seed uint64) (*rand.Rand, experiment.Definitions, []*flagtest.User) {
	t.Helper()
	rng := rand.New(rand.NewPCG(seed, 71))
	d, users := flagtest.Generate(rng), flagtest.Users(flagUsers)
	running := flagtest.Clone(d)
	for i := range running.Experiments {
		if e := &running.Experiments[i]; e.Run != nil {
			e.State, e.Outcome, e.SwitchedOff = experiment.StateRunning, experiment.Outcome{}, false
		}
	}
	s := indexDefinitions(t, running)
	for i, u := range users[:flagUsers/2] {
		if u.Visit(s, flagtest.Now); i%4 == 0 {
			u.Attributes["country"] = "US"
		}
	}
	return rng, d, users
}

func indexDefinitions(t *testing.T, d experiment.Definitions) *experiment.Snapshot {
	t.Helper()
	s, err := d.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// stopAtRandom applies a kill switch, a guardrail's pause or a withdrawal. It returns the key of the experiment or flag. The users
// visit before a withdrawal, because the remaining treatments divide the users who have no assignment yet.
func stopAtRandom(t *testing.T, rng *rand.Rand, d experiment.Definitions, users []*flagtest.User) (_ experiment.Definitions, key string) {
	t.Helper()
	e := d.Experiments[rng.IntN(len(d.Experiments))]
	step := experiment.Step{SwitchOff: true}
	switch rng.IntN(5) {
	case 0:
		d = flagtest.Clone(d)
		f := &d.Flags[rng.IntN(len(d.Flags))]
		f.SwitchedOff = true
		return d, f.Key
	case 1:
		s := indexDefinitions(t, d)
		for _, u := range users {
			u.Visit(s, flagtest.Now)
		}
		return flagtest.Withdraw(d, e.Key, e.Treatments[rng.IntN(2)].Key), e.Key
	case 2:
		step = experiment.Step{To: experiment.StatePaused}
	}
	if next, err := flagtest.Step(d, e.Key, step, flagtest.Now); err == nil {
		d = next
	}
	return d, e.Key
}

func findDecision(a experiment.Answer, key string) experiment.Decision {
	if i := slices.IndexFunc(a.Decisions, func(d experiment.Decision) bool { return d.Experiment == key }); i >= 0 {
		return a.Decisions[i]
	}
	return experiment.Decision{}
}

// isSafeValue reports whether the flag f has its default value in the response a, or the control's value of an experiment that
// gives the user no treatment. A control without a value follows the other rules, so any value can then be the control's.
func isSafeValue(d experiment.Definitions, f experiment.FeatureFlag, a experiment.Answer) bool {
	value := a.Values[f.Key]
	return value == f.Default || slices.ContainsFunc(d.ExperimentsOn(f.Key), func(e experiment.Experiment) bool {
		stops := []experiment.Reason{
			experiment.ReasonSwitchedOff, experiment.ReasonPaused, experiment.ReasonEmptied, experiment.ReasonExcluded, experiment.ReasonPrerequisite, experiment.ReasonStopped,
		}
		control, sets := e.Treatments[0].Values[f.Key]
		return slices.Contains(stops, findDecision(a, e.Key).Reason) && !e.Treatments[0].Emptied && (!sets || value == control)
	})
}

func TestFlag_stopsMoveUsersOnlyToControlOrDefault(t *testing.T) {
	t.Parallel()
	moved := 0
	for seed := range uint64(flagSeeds) {
		rng, d, users := generateFlags(t, seed)
		for range 3 {
			next, key := stopAtRandom(t, rng, d, users)
			before, after := indexDefinitions(t, d), indexDefinitions(t, next)
			for _, u := range users {
				old, now := u.Evaluate(before, flagtest.Now), u.Evaluate(after, flagtest.Now)
				isOutside := findDecision(old, key).Reason == experiment.ReasonTraffic && !before.Ships(key)
				for _, f := range next.Flags {
					if old.Values[f.Key] == now.Values[f.Key] {
						continue
					}
					if moved++; isOutside || !isSafeValue(next, f, now) {
						t.Fatalf("seed %d: stopping %s moves %s in the flag %s\nfrom %+v\nto   %+v", seed, key, u.Unit.ID, f.Key, old, now)
					}
				}
			}
			d = next
		}
	}
	if moved < flagSeeds {
		t.Errorf("only %d values changed, so the test checks too little", moved)
	}
}

// revertExperiment reverts e, if e has ever run.
func revertExperiment(d experiment.Definitions, e experiment.Experiment) experiment.Definitions {
	if next, err := flagtest.Step(d, e.Key, experiment.Step{To: experiment.StateStopped}, flagtest.Now); err == nil {
		return next
	}
	return d
}

// The users whom an experiment serves or holds get the control's or the default value after its revert, whatever else the flag has.
func TestFlag_revertMovesUsersOnlyToControlOrDefault(t *testing.T) {
	t.Parallel()
	checked := 0
	for seed := range uint64(2 * flagSeeds) {
		rng, d, users := generateFlags(t, seed)
		e := d.Experiments[rng.IntN(len(d.Experiments))]
		isDependent := func(o experiment.Experiment) bool { return len(o.Requires) > 0 && o.Requires[0].Experiment == e.Key }
		if e.Run == nil || e.State == experiment.StateArchived || slices.ContainsFunc(d.Experiments, isDependent) {
			continue
		}
		if seed%3 == 0 && e.Outcome.Ship != "" { // A user restores the shipped rules after a first revert.
			d.Experiments = revertExperiment(d, e).Experiments
		}
		next := revertExperiment(d, e)
		before, after := indexDefinitions(t, d), indexDefinitions(t, next)
		for i, f := range d.Flags {
			control, holds := e.Treatments[0].Values[f.Key]
			if _, ships := next.Flags[i].ShippedRule(e.Key); ships {
				t.Fatalf("seed %d: the flag %s keeps the rule that %s shipped", seed, f.Key, e.Key)
			}
			for _, u := range users {
				old, now := u.Evaluate(before, flagtest.Now).Flags[i], u.Evaluate(after, flagtest.Now).Flags[i]
				isServed := old.Experiment == e.Key || old.Source == experiment.SourceRule && f.Rules[old.Rule-1].Experiment == e.Key
				if !holds || !isServed || now.Source == experiment.SourceExperiment && e.Outcome.Ship != "" && now.Rule < old.Rule {
					continue // A shipped rule may have excluded the user from an experiment that is higher in this flag.
				}
				if checked++; now.Value != control && now.Value != f.Default {
					t.Fatalf("seed %d: the revert of %s moves %s\nfrom %+v\nto   %+v", seed, e.Key, u.Unit.ID, old, now)
				}
			}
		}
	}
	if checked < 10*flagSeeds {
		t.Errorf("only %d values were checked", checked)
	}
}

func TestFlag_exclusionWinsAndKeepsAssignments(t *testing.T) {
	t.Parallel()
	for seed := range uint64(flagSeeds) {
		rng, d, users := generateFlags(t, seed)
		next := flagtest.Clone(d)
		f := &next.Flags[rng.IntN(len(next.Flags))]
		f.Rules = slices.Insert(f.Rules, 0, experiment.FlagRule{When: `segment("blocked")`, Value: f.Default})
		for _, e := range next.ExperimentsOn(f.Key) {
			f.FlagDefinition = f.PlaceExperiment(e.Key)
		}
		s := indexDefinitions(t, next)
		for _, u := range users {
			if len(u.Known.Lists) == 0 {
				continue
			}
			a := u.Evaluate(s, flagtest.Now)
			_, fresh := s.Decide(u.Request(s), u.Known, flagtest.Now)
			for _, e := range next.ExperimentsOn(f.Key) {
				enrolls := slices.ContainsFunc(fresh, func(row experiment.Assignment) bool { return e.Run != nil && row.RunID == e.Run.ID })
				if a.Values[f.Key] != f.Default || enrolls || findDecision(a, e.Key).Reason == experiment.ReasonAssigned {
					t.Fatalf("seed %d: the blocked user %s gets %+v and the new assignments %v", seed, u.Unit.ID, a, fresh)
				}
			}
		}
	}
}

// leaseLayers returns the filters that an SDK has for the layers of s.
func leaseLayers(s *experiment.Snapshot, users []*flagtest.User) map[string]*experiment.LayerFilter {
	store := filteredStore{layers: map[string]*experiment.LayerFilter{}}
	for _, l := range s.LayerRuns() {
		store.layers[l.Layer] = &experiment.LayerFilter{}
		for _, u := range users {
			store.add(s, l, u.Unit, u.Known.Assignments, flagtest.Now)
		}
	}
	return store.layers
}

// grantLease returns the definitions and the layers that a node grants to an SDK with the given protocol version.
func grantLease(
	t *testing.T, d experiment.Definitions, users []*flagtest.User, form int,
) (*experiment.Portable, map[string]*experiment.LayerFilter) {
	t.Helper()
	node := indexDefinitions(t, d)
	layers, g := leaseLayers(node, users), experiment.Grant{Definitions: node.Portable(), Holds: map[string]int64{}}
	for key := range layers {
		g.Holds[key] = 1
	}
	node.RestrictGrant(&g, form)
	maps.DeleteFunc(layers, func(key string, _ *experiment.LayerFilter) bool { return g.Holds[key] == 0 })
	return g.Definitions, layers
}

// evaluateLocally returns the response of an SDK or an edge, and false if the request is forwarded to a node.
func evaluateLocally(sdk *experiment.Snapshot, q experiment.Question, state experiment.Alone) (experiment.Answer, bool) {
	q = sdk.AddFlagExperiments(q)
	decisions, _, decided := sdk.DecideAlone(q, state, flagtest.Now)
	a, complete := sdk.RespondAlone(q, state, decisions, flagtest.Now)
	return a, decided && complete
}

// Edges use the local evaluation of the Go SDK. A released SDK knows neither positions nor holds, so it must not decide alone
// wherever they matter.
func TestFlag_nodesAndLocalEvaluationAgree(t *testing.T) {
	t.Parallel()
	const releasedForm = 3
	decidedLocally := map[int]int{}
	for seed := range uint64(flagSeeds) {
		rng, d, users := generateFlags(t, seed)
		if seed%2 == 0 {
			d, _ = stopAtRandom(t, rng, d, users)
		} else if seed%4 == 1 {
			d = revertExperiment(d, d.Experiments[0])
		}
		node := indexDefinitions(t, d)
		for _, form := range []int{experiment.LeaseForm, releasedForm} {
			definitions, layers := grantLease(t, d, users, form)
			sdk, err := definitions.Snapshot(d.Version, d.Compile)
			hasPosition := func(f experiment.FeatureFlag) bool {
				return slices.ContainsFunc(f.Rules, experiment.FlagRule.IsExperiment)
			}
			hasHold := func(e experiment.PortableExperiment) bool { return e.Hold != nil }
			if err != nil || form == releasedForm && (slices.ContainsFunc(definitions.Flags, hasPosition) || slices.ContainsFunc(definitions.Experiments, hasHold)) {
				t.Fatalf("seed %d: protocol version %d gets the flags %+v, %v", seed, form, definitions.Flags, err)
			}
			for _, u := range users {
				q := experiment.Question{Unit: u.Unit, Attributes: u.Attributes, Flags: []string{d.Flags[rng.IntN(len(d.Flags))].Key}}
				if checkLocalResponses(t, node, sdk, layers, u, q) {
					decidedLocally[form]++
				}
				if _, decided := evaluateLocally(sdk, q, newLeaseState(node, layers, u, false)); decided && form == releasedForm && usesOrderedRules(node, u, q) {
					t.Errorf("a released SDK decides %+v alone", q)
				}
				if t.Failed() {
					t.Fatalf("seed %d, protocol version %d", seed, form)
				}
			}
		}
	}
	if requests := flagSeeds * flagUsers; decidedLocally[experiment.LeaseForm] < requests/2 || decidedLocally[releasedForm] < requests/5 {
		t.Errorf("of %d requests, local evaluation decided only %v, by protocol version", requests, decidedLocally)
	}
}

func respondOnNode(node *experiment.Snapshot, u *flagtest.User, q experiment.Question) experiment.Answer {
	q = node.AddFlagExperiments(q)
	decisions, _ := node.Decide(q, u.Known, flagtest.Now)
	return node.Respond(q, u.Known, decisions, flagtest.Now)
}

func usesOrderedRules(node *experiment.Snapshot, u *flagtest.User, q experiment.Question) bool {
	a := respondOnNode(node, u, q)
	return a.Flags[0].Experiment != "" && a.Flags[0].Source != experiment.SourceExperiment ||
		slices.ContainsFunc(a.Decisions, func(d experiment.Decision) bool { return d.Reason == experiment.ReasonExcluded })
}

// newLeaseState returns the state of an SDK. With cached, the SDK has cached a node's response for the user.
func newLeaseState(node *experiment.Snapshot, layers map[string]*experiment.LayerFilter, u *flagtest.User, cached bool) experiment.Alone {
	state := experiment.Alone{Layers: layers, Catalogue: true, Heard: flagtest.Now, Print: u.Unit.Key().Print()}
	if !cached {
		return state
	}
	for _, d := range u.Evaluate(node, flagtest.Now).Decisions {
		if m, ok := node.Memo(u.Unit.Type, d, experiment.TrustTold); ok {
			state.Memos = append(state.Memos, m)
		}
	}
	return state
}

// checkLocalResponses compares a node's response to q with the responses that need no database: that of a node from memory, and
// those of an SDK with and without a lease and a cache. It reports whether the SDK decides alone under its lease.
func checkLocalResponses(t *testing.T, node, sdk *experiment.Snapshot, layers map[string]*experiment.LayerFilter, u *flagtest.User, q experiment.Question) (decided bool) {
	t.Helper()
	want := respondOnNode(node, u, q)
	if full := node.AddFlagExperiments(q); node.IsStateless(full) {
		if got, complete := node.RespondStateless(full, flagtest.Now); complete && !reflect.DeepEqual(want, got) {
			t.Errorf("%s (-with stored data +from memory):\n%s", u.Unit.ID, cmp.Diff(want, got))
		}
	}
	for _, cached := range []bool{true, false} {
		state := newLeaseState(node, layers, u, cached)
		var got experiment.Answer
		if got, decided = evaluateLocally(sdk, q, state); decided && !reflect.DeepEqual(want.Flags, got.Flags) {
			t.Errorf("%s (-node +SDK):\n%s", u.Unit.ID, cmp.Diff(want, got))
		}
		state.Ended = true
		if got, complete := evaluateLocally(sdk, q, state); complete && want.Flags[0].Value != got.Flags[0].Value {
			t.Errorf("%s (-node +offline SDK):\n%s", u.Unit.ID, cmp.Diff(want, got))
		}
	}
	return decided
}
