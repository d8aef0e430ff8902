// Package flagtest generates random definitions and sample users for the property tests of feature flags. The users get their
// values from the real evaluation. Only tests import the package.
package flagtest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
)

// Now is the time for which Generate makes definitions. Some rollouts have steps before or after this time.
var Now = time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC) //nolint:gochecknoglobals // a constant time

// BlockedList is the ID of the list of the segment "blocked".
const BlockedList = 7

// Generate returns consistent definitions for the unit type user. They have the boolean flag "chat", the string flags "color" and
// "size", the segments "blocked" and "vip", the domain "half", and up to four experiments "e0" to "e3" in any state.
func Generate(rng *rand.Rand) experiment.Definitions {
	d := experiment.Definitions{
		Version: 1, Compile: compileRule,
		Domains: []experiment.Domain{
			{Key: experiment.EveryoneDomain, Salt: []byte("everyone"), HoldoutSalt: []byte("holdout"), Holdout: pick(rng, 0, 0, 2000), Withhold: rng.IntN(2) == 0},
			{Key: "half", Parent: experiment.EveryoneDomain, Slots: []experiment.SlotRange{{To: 5000}}, Salt: []byte("half"), HoldoutSalt: []byte("half holdout")},
		},
		Segments: []experiment.Segment{{ID: 1, Key: "blocked", List: BlockedList}, {ID: 2, Key: "vip", Rule: `plan == "gold"`}},
	}
	for _, key := range []string{"chat", "color", "size"} {
		d.Flags = append(d.Flags, generateFlag(rng, key))
		if domain := &d.Domains[rng.IntN(2)]; rng.IntN(6) == 0 {
			domain.Values = map[string]experiment.Value{key: GenerateValue(rng, key)}
		}
	}
	for i := range 1 + rng.Int32N(4) {
		key := fmt.Sprint("l", i)
		d.Layers = append(d.Layers, experiment.Layer{ID: i + 1, Key: key, UnitType: "user", Domain: pick(rng, "", "", "half"), Salt: []byte(key)})
		d = addExperiment(rng, d, i)
	}
	for i := range d.Flags {
		d.Flags[i].SwitchedOff = rng.IntN(12) == 0
	}
	return d
}

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// GenerateValue returns a value for a flag of Generate.
func GenerateValue(rng *rand.Rand, flag string) experiment.Value {
	if flag == "chat" {
		return experiment.BoolValue(rng.IntN(2) == 0)
	}
	return experiment.StringValue(pick(rng, "a", "b", "c", "d"))
}

// GenerateCondition returns a targeting rule, which may be empty.
func GenerateCondition(rng *rand.Rand) string {
	return pick(rng, "", "", "", `country == "DE"`, `country != "US"`, `plan == "free"`, `segment("vip")`, `segment("blocked")`, `!segment("blocked")`)
}

// GenerateRule returns a normalized rule with a value for a flag of Generate.
func GenerateRule(rng *rand.Rand, flag string) experiment.FlagRule {
	return experiment.FlagRule{When: GenerateCondition(rng), Value: GenerateValue(rng, flag), Rollout: GenerateRollout(rng), Domain: pick(rng, "", "", "", "", "half")}
}

// GenerateRollout returns a normalized rollout.
func GenerateRollout(rng *rand.Rand) experiment.Rollout {
	r := experiment.Rollout{Percent: new(pick(rng, 0.0, 30, 60, 100, 100))}
	if rng.IntN(5) == 0 {
		r.Schedule = []experiment.RolloutStep{{At: Now.AddDate(0, 0, pick(rng, -1, 1)), Percent: pick(rng, 0.0, 50, 100)}}
	}
	return r
}

func generateFlag(rng *rand.Rand, key string) experiment.FeatureFlag {
	f := experiment.FlagDefinition{Key: key, Default: GenerateValue(rng, key)}
	for range rng.IntN(4) {
		f.Rules = append(f.Rules, GenerateRule(rng, key))
	}
	return experiment.FeatureFlag{FlagDefinition: f.Normalize(), Version: 1}
}

// addExperiment adds experiment number i, gives the experiment a position in some of its flags, and takes it to a random state.
func addExperiment(rng *rand.Rand, d experiment.Definitions, i int32) experiment.Definitions {
	e := experiment.Experiment{ID: i + 1, State: experiment.StateDraft, Version: 1, Definition: experiment.Definition{
		Key: fmt.Sprint("e", i), Layer: fmt.Sprint("l", i), Eligible: GenerateCondition(rng), Slots: []experiment.SlotRange{{To: pick(rng, 5000, 10000)}},
		Treatments: []experiment.Treatment{{Key: "control", Control: true, Weight: 2}, {No: 1, Key: "x", Weight: 1}, {No: 2, Key: "y", Weight: 1}},
	}}
	if i > 0 && rng.IntN(4) == 0 {
		e.Requires = []experiment.Requirement{{Experiment: fmt.Sprint("e", rng.Int32N(i)), Treatments: pick(rng, nil, []string{"x"})}}
	}
	for n := range e.Treatments {
		e.Treatments[n].Values = map[string]experiment.Value{}
	}
	for _, n := range rng.Perm(len(d.Flags))[:pick(rng, 1, 1, 2)] {
		f := &d.Flags[n]
		for no, t := range e.Treatments {
			if no == 1 || rng.IntN(8) > 0 {
				t.Values[f.Key] = GenerateValue(rng, f.Key)
			}
		}
		if rng.IntN(2) == 0 {
			f.Rules = slices.Insert(f.Rules, rng.IntN(len(f.Rules)+1), experiment.FlagRule{Experiment: e.Key})
		}
	}
	d.Experiments = append(d.Experiments, e)
	for _, step := range generateLifeCycle(rng) {
		if next, err := Step(d, e.Key, step, Now); err == nil { // A refused step, such as shipping with prerequisites, has no effect.
			d = next
		}
	}
	return d
}

func generateLifeCycle(rng *rand.Rand) []experiment.Step {
	start, stop := experiment.Step{To: experiment.StateRunning}, experiment.StateStopped
	ship := experiment.Step{To: stop, Outcome: experiment.Outcome{Ship: "x", TestedAudience: true}, Rollout: new(GenerateRollout(rng))}
	steps := pick(rng, [][]experiment.Step{
		nil,
		{start},
		{start},
		{start},
		{start},
		{start, {To: experiment.StatePaused}},
		{start, {To: stop}},
		{start, {To: stop, Outcome: experiment.Outcome{Keep: true}}},
		{start, ship},
		{start, ship},
		{start, ship, {To: experiment.StateArchived}},
	}...)
	if rng.IntN(8) == 0 {
		steps = append(steps, experiment.Step{SwitchOff: true})
	}
	return steps
}

// compiledRules caches the rules by their text, because compiling takes most of the time of a snapshot.
var compiledRules sync.Map //nolint:gochecknoglobals // a cache for tests

func compileRule(text string) (experiment.Rule, error) {
	cached, _ := compiledRules.Load(text)
	if rule, ok := cached.(experiment.Rule); ok {
		return rule, nil
	}
	rule, err := targeting.Rules()(text)
	if err == nil {
		compiledRules.Store(text, rule)
	}
	return rule, err
}
