package impact_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/flagtest"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
)

func newRule(when, value string, percent float64) experiment.FlagRule {
	return experiment.FlagRule{When: when, Value: experiment.StringValue(value), Rollout: experiment.Rollout{Percent: &percent}}
}

// newDefinitions returns definitions with the guarded flag f, whose default value is "off".
func newDefinitions(rules ...experiment.FlagRule) experiment.Definitions {
	d := flagtest.Generate(rand.New(rand.NewPCG(1, 1)))
	d.Experiments, d.Domains = nil, []experiment.Domain{{Key: experiment.EveryoneDomain, SecondPerson: true}}
	d.Flags = []experiment.FeatureFlag{{FlagDefinition: experiment.FlagDefinition{Key: "f", Default: experiment.StringValue("off"), Rules: rules}}}
	return d
}

func describeAssessment(a impact.Assessment) (lines []string) {
	for _, f := range a.Flags {
		for _, m := range f.Moves {
			if lines = append(lines, m.Describe()); !m.At.IsZero() {
				lines = append(lines, "scheduled")
			}
		}
	}
	if a.ApprovalDomain != "" {
		lines = append(lines, "needs approval")
	}
	return lines
}

func TestAssess_describesAudienceAndShare(t *testing.T) {
	t.Parallel()
	type rules = []experiment.FlagRule
	const germans, vip = `country == "DE"`, `segment("vip")`
	scheduled := newRule("", "a", 10)
	scheduled.Schedule = []experiment.RolloutStep{{At: flagtest.Now.AddDate(0, 0, 1), Percent: 50}}
	tied := newRule("", "a", 100)
	tied.Experiment = "later"
	for name, c := range map[string]struct {
		before, after rules
		want          []string
	}{
		"a higher percentage": {
			rules{newRule(germans, "a", 10)},
			rules{newRule(germans, "a", 25.5)},
			[]string{`from "off" (the default) to "a" (rule 1) for up to 15.5 % of units that match country == "DE"`, "needs approval"},
		},
		"a rollback": {rules{newRule("", "a", 95)}, rules{newRule("", "a", 5)}, []string{`from "a" (rule 1) to "off" (the default) for up to 90 % of all units`}},
		"a lower percentage that releases a later rule": {
			rules{newRule("", "a", 95), newRule("", "b", 100)},
			rules{newRule("", "a", 0), newRule("", "b", 100)},
			[]string{`from "a" (rule 1) to "b" (rule 2) for up to 95 % of all units`, "needs approval"},
		},
		"a rule that an experiment's kill switch would skip": {
			rules{newRule("", "a", 100), newRule("", "b", 100)},
			rules{tied, newRule("", "b", 100)},
			[]string{`from "a" (rule 1) to "b" (rule 2) for all units, once a kill switch is toggled or an experiment resumes`, "needs approval"},
		},
		"a schedule": {
			rules{newRule("", "a", 10)},
			rules{scheduled},
			[]string{`from "off" (the default) to "a" (rule 1) for up to 40 % of all units`, "scheduled", "needs approval"},
		},
		"a narrower audience": {
			rules{newRule("", "a", 100)},
			rules{newRule(vip, "a", 100)},
			[]string{`from "a" (rule 1) to "off" (the default) for all units, except units that match segment("vip")`},
		},
		"reordered rules with one value": {rules{newRule(vip, "a", 100), newRule(germans, "a", 50)}, rules{newRule(germans, "a", 50), newRule(vip, "a", 100)}, nil},
		"an unreachable rule":            {rules{newRule("", "a", 100)}, rules{newRule("", "a", 100), newRule(vip, "b", 100)}, nil},
	} {
		got := impact.Assess(impact.Change{
			Subject: impact.Subject{Kind: impact.KindFlag, Key: "f"}, Before: newDefinitions(c.before...), After: newDefinitions(c.after...), Now: flagtest.Now,
		})
		if diff := cmp.Diff(c.want, describeAssessment(got)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestAssess_knowsTheDirectionOfAListChange(t *testing.T) {
	t.Parallel()
	before := newDefinitions(newRule(`segment("blocked")`, "off", 100), newRule("", "a", 100))
	after := flagtest.Clone(before)
	after.Segments[0].List++
	for list, needsApproval := range map[experiment.ListChange]bool{{Added: 1}: false, {Removed: 1}: true, {Added: 1, Removed: 1}: true} {
		got := impact.Assess(impact.Change{Subject: impact.Subject{Kind: impact.KindSegment, Key: "blocked", List: list}, Before: before, After: after, Now: flagtest.Now})
		if len(got.Flags) != 1 || (got.ApprovalDomain != "") != needsApproval {
			t.Errorf("%+v: %q, want approval: %t", list, describeAssessment(got), needsApproval)
		}
	}
}

// The definitions are locked during an assessment. Allocations stand in for time, which depends on the machine.
func TestAssess_workGrowsLinearlyWithFlagsAndExperiments(t *testing.T) { //nolint:paralleltest // AllocsPerRun counts all goroutines
	countAllocations := func(n int) float64 {
		before := newDefinitions()
		before.Flags = nil
		for i := range int32(n) {
			key, on := fmt.Sprint("key", i), experiment.StringValue("on")
			rules := []experiment.FlagRule{newRule(`segment("vip")`, "on", 100), {Experiment: "test-" + key}, newRule(`country == "DE"`, "on", 50)}
			before.Flags = append(before.Flags, experiment.FeatureFlag{FlagDefinition: experiment.FlagDefinition{Key: key, Default: experiment.StringValue("off"), Rules: rules}})
			before.Layers = append(before.Layers, experiment.Layer{Key: key, UnitType: "user"})
			before.Experiments = append(before.Experiments, experiment.Experiment{
				ID: i + 1, State: experiment.StateRunning, SwitchedOff: i%10 == 0, Run: &experiment.Run{ID: i + 1},
				Definition: experiment.Definition{Key: "test-" + key, Layer: key, Slots: []experiment.SlotRange{{To: 5000}}, Treatments: []experiment.Treatment{
					{Key: "control", Control: true, Weight: 1}, {Key: "x", Weight: 1, Values: map[string]experiment.Value{key: on}},
				}},
			})
		}
		after := flagtest.Clone(before)
		after.Segments[1].Rule = "true"
		return testing.AllocsPerRun(1, func() {
			if got := impact.Assess(impact.Change{Subject: impact.Subject{Kind: impact.KindSegment, Key: "vip"}, Before: before, After: after}); len(got.Flags) != n {
				t.Errorf("%d of %d flags are affected", len(got.Flags), n)
			}
		})
	}
	if few, many := countAllocations(100), countAllocations(1000); many > 11*few {
		t.Errorf("100 flags take %g allocations, and 1,000 flags take %g", few, many)
	}
}

func TestAssess_hidesNoPairOfValues(t *testing.T) {
	t.Parallel()
	var before, after []experiment.FlagRule
	for i := range 15 {
		before, after = append(before, newRule(fmt.Sprint("age == ", i), "a", 100)), append(after, newRule(fmt.Sprint("size == ", i), "b", 100))
	}
	before = append(before, newRule("", "last", 1))
	f := impact.Assess(impact.Change{
		Subject: impact.Subject{Kind: impact.KindFlag, Key: "f"}, Before: newDefinitions(before...), After: newDefinitions(after...), Now: flagtest.Now,
	}).Flags[0]
	var got []string
	for _, p := range f.Pairs {
		if got = append(got, p.Describe()); len(f.ListMoves(p)) == 0 {
			t.Errorf("no move is listed for the pair %s", p.Describe())
		}
	}
	want := []string{
		`from "a" to "b" for 225 groups of units`, `from "a" to "off" for 15 groups of units`,
		`from "last" to "b" for 15 groups of units, together up to 15 % of all units`,
		`from "last" to "off" for 1 group of units, together up to 1 % of all units`, `from "off" to "b" for 15 groups of units`,
	}
	if diff := cmp.Diff(want, got); diff != "" || f.Omitted == 0 || len(f.Moves)+f.Omitted != 271 {
		t.Errorf("%d moves are listed and %d are omitted; pairs (-want +got):\n%s", len(f.Moves), f.Omitted, diff)
	}
}

func TestAssess_describesAHoldoutWithoutADoubleNegative(t *testing.T) {
	t.Parallel()
	rule := newRule("", "a", 100)
	rule.Domain = experiment.EveryoneDomain
	before, after := newDefinitions(rule), newDefinitions(rule)
	after.Domains[0].Holdout, after.Domains[0].Withhold = 500, true
	got := impact.Assess(impact.Change{Subject: impact.Subject{Kind: impact.KindDomain, Key: rule.Domain}, Before: before, After: after, Now: flagtest.Now})
	want := []string{`from "a" (rule 1) to "off" (the default) for units that are in the holdout of everyone`}
	if diff := cmp.Diff(want, describeAssessment(got)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestAssess_exclusionsAndNewRules(t *testing.T) {
	t.Parallel()
	type rules = []experiment.FlagRule
	const us, de = `country == "US"`, `country == "DE"`
	on, off, a, b := experiment.BoolValue(true), experiment.BoolValue(false), experiment.StringValue("a"), experiment.StringValue("b")
	give := func(v experiment.Value, when string, percent float64) experiment.FlagRule {
		return experiment.FlagRule{When: when, Value: v, Rollout: experiment.Rollout{Percent: &percent}}
	}
	position := experiment.FlagRule{Experiment: "test"}
	for name, c := range map[string]struct {
		byDefault, safe, control experiment.Value
		before, after            rules
		waits                    bool
	}{
		"a removed exclusion":           {byDefault: on, before: rules{give(off, us, 100)}, waits: true},
		"a lowered exclusion":           {byDefault: on, before: rules{give(off, us, 100)}, after: rules{give(off, us, 99)}, waits: true},
		"a removed partial exclusion":   {byDefault: on, before: rules{give(off, "", 50)}, waits: true},
		"an overridden exclusion":       {byDefault: on, control: on, before: rules{give(off, us, 100)}, after: rules{give(on, de, 100), give(off, us, 100)}, waits: true},
		"an exclusion with a string":    {byDefault: a, before: rules{give(b, us, 100)}, waits: true},
		"the end of a safe rule":        {byDefault: a, safe: b, before: rules{give(b, "", 50)}, waits: true},
		"an exclusion of an experiment": {byDefault: on, control: off, before: rules{give(off, us, 100), position}, after: rules{position}, waits: true},
		"a removed release":             {byDefault: off, before: rules{give(on, us, 100)}},
		"a release that is turned off":  {byDefault: off, before: rules{give(on, us, 100)}, after: rules{give(off, us, 100)}},
		"a removed partial rollout":     {byDefault: a, before: rules{give(b, us, 50)}},
		"a return to a safe default":    {byDefault: a, safe: a, before: rules{give(b, us, 100)}},
		"a new rule":                    {byDefault: on, after: rules{give(off, us, 100)}, waits: true},
		"a new rule with the default":   {byDefault: off, before: rules{give(on, "", 100)}, after: rules{give(off, us, 100), give(on, "", 100)}, waits: true},
		"a new rule with a safe value":  {byDefault: on, safe: off, after: rules{give(off, us, 100)}},
		"a new rule with the control":   {byDefault: on, control: off, before: rules{position}, after: rules{give(off, us, 100), position}},
		"a new rule with the treatment": {byDefault: on, control: off, before: rules{position}, after: rules{give(on, us, 100), position}, waits: true},
	} {
		define := func(rules rules) experiment.Definitions {
			d := newDefinitions(rules...)
			if d.Flags[0].Default = c.byDefault; c.safe != (experiment.Value{}) {
				d.Flags[0].SafeValues, d.Flags[0].ApprovedSafeValues = []experiment.Value{c.safe}, []experiment.Value{c.safe}
			}
			if c.control != (experiment.Value{}) {
				d.Experiments = []experiment.Experiment{{State: experiment.StateRunning, Run: &experiment.Run{ID: 1}, Definition: experiment.Definition{
					Key: "test", Slots: []experiment.SlotRange{{To: 5000}}, Treatments: []experiment.Treatment{
						{Key: "control", Control: true, Weight: 1, Values: map[string]experiment.Value{"f": c.control}},
						{Key: "x", Weight: 1, Values: map[string]experiment.Value{"f": experiment.BoolValue(c.control == off)}},
					},
				}}}
			}
			return d
		}
		got := impact.Assess(impact.Change{Subject: impact.Subject{Kind: impact.KindFlag, Key: "f"}, Before: define(c.before), After: define(c.after), Now: flagtest.Now})
		if len(got.Flags) != 1 || (got.ApprovalDomain != "") != c.waits {
			t.Errorf("%s: %q, want approval: %t", name, describeAssessment(got), c.waits)
		}
	}
}
