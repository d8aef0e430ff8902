package experiment_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/flagtest"
)

// parseRuleList returns a boolean flag whose default is false. "-a" gives false to the audience a, "+a" gives true, and "+" gives true
// to everyone. "E" is the position of the experiment E, and "E!" is its shipped rule.
func parseRuleList(text string) experiment.FlagDefinition {
	d := experiment.FlagDefinition{Key: "f", Default: experiment.BoolValue(false)}
	for word := range strings.FieldsSeq(text) {
		r := experiment.FlagRule{Experiment: strings.TrimSuffix(word, "!")}
		if word[0] == '+' || word[0] == '-' {
			r = experiment.FlagRule{When: word[1:], Value: experiment.BoolValue(word[0] == '+')}
		} else if r.Experiment != word {
			r.Value = experiment.BoolValue(true)
		}
		d.Rules = append(d.Rules, r)
	}
	return d.Normalize()
}

func describeRuleList(d experiment.FlagDefinition) (text string) {
	for _, r := range d.Rules {
		text += "[" + r.Describe() + "]"
	}
	return text
}

func TestKeepPositions(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ stored, written, want string }{
		"omitted":                  {"-a E +b", "-a +b", "-a E +b"},
		"shipped":                  {"-a E +b", "-a E! +b", "-a E +b"},
		"shipped above the rules":  {"-a E +b", "E! -a +b", "-a E +b"},
		"moved":                    {"-a E +b", "E -a +b", "E -a +b"},
		"a draft":                  {"-a D +b", "-a +b", "-a +b"},
		"without a position":       {"-a +b", "-a E! +b", "-a E! +b"},
		"two experiments":          {"-a F -b E", "-a -b", "-a F -b E"},
		"an edited exclusion":      {"-a E +b", "-c +b", "-c E +b"},
		"a split exclusion":        {"-a E +b", "-c -d +b", "-c -d E +b"},
		"a removed exclusion":      {"-a E +b", "+b", "E +b"},
		"a new exclusion":          {"-a E +b", "-a -c +b", "-a E -c +b"},
		"a moved exclusion":        {"-a E +b", "+b -a", "+b -a E"},
		"two edited audiences":     {"+a E +b", "+c +d", "+c E +d"},
		"a new rule for all users": {"+a E", "+", "E +"},
	} {
		got, _ := parseRuleList(c.written).KeepPositions(parseRuleList(c.stored), []string{"E", "F"})
		if want := describeRuleList(parseRuleList(c.want)); describeRuleList(got) != want {
			t.Errorf("%s: got %s, want %s", name, describeRuleList(got), want)
		}
	}
}

func TestPlaceCopy(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ stored, original, want string }{
		{"-a +b Live +c", "Live", "-a +b Live Copy +c"},
		{"-a +b Shipped! +c", "Shipped", "-a +b Copy Shipped! +c"},
		{"-a +b Reverted +c", "Reverted", "-a +b Copy Reverted +c"},
		{"-a +b", "Archived", "-a Copy +b"},
		{"-a +b", "Leading", "-a +b"},
	} {
		f := experiment.FlagStatus{LiveExperiments: []string{"Leading", "Live"}, LeadingExperiments: []string{"Leading"}}
		f.FlagDefinition = parseRuleList(c.stored)
		if got, want := describeRuleList(f.PlaceCopy("Copy", c.original)), describeRuleList(parseRuleList(c.want)); got != want {
			t.Errorf("a copy of %s: got %s, want %s", c.original, got, want)
		}
	}
}

// omitPositions returns d as another cluster would export it, after ending some of the experiments.
func omitPositions(rng *rand.Rand, d experiment.FlagDefinition, experiments []string) experiment.FlagDefinition {
	rules := d.Rules
	d.Rules = nil
	for _, r := range rules {
		switch isLive := r.IsExperiment() && slices.Contains(experiments, r.Experiment); {
		case !isLive || rng.IntN(4) == 0:
			d.Rules = append(d.Rules, r)
		case rng.IntN(2) == 0:
			d.Rules = append(d.Rules, experiment.FlagRule{Experiment: r.Experiment, Value: flagtest.GenerateValue(rng, d.Key)})
		}
	}
	return d.Normalize()
}

// editRuleList returns d after adding, removing, editing or moving rules at random.
func editRuleList(rng *rand.Rand, d experiment.FlagDefinition) experiment.FlagDefinition {
	d.Rules = slices.Clone(d.Rules)
	for range 1 + rng.IntN(3) {
		d.Rules = slices.Insert(d.Rules, rng.IntN(len(d.Rules)+1), flagtest.GenerateRule(rng, d.Key))
		switch i, k := rng.IntN(len(d.Rules)), rng.IntN(len(d.Rules)); {
		case rng.IntN(2) == 0:
			d.Rules = slices.Delete(d.Rules, i, i+1)
		case d.Rules[i].IsExperiment() || rng.IntN(3) == 0:
			d.Rules[i], d.Rules[k] = d.Rules[k], d.Rules[i]
		case rng.IntN(2) == 0:
			d.Rules[i].When = flagtest.GenerateCondition(rng)
		default:
			d.Rules[i].Rollout = flagtest.GenerateRollout(rng)
		}
	}
	return d
}

func TestKeepPositions_noWriteLiftsAnExclusionByOmission(t *testing.T) {
	t.Parallel()
	checked := 0
	for seed := range uint64(1500) {
		rng := rand.New(rand.NewPCG(seed, 96))
		d := flagtest.Generate(rng)
		for _, f := range d.Flags {
			live := d.ListFlags([]experiment.FlagStatus{{FeatureFlag: f}}, 0, flagtest.Now).Flags[0].LiveExperiments
			written := omitPositions(rng, f.FlagDefinition, live)
			if got, _ := written.KeepPositions(f.FlagDefinition, live); describeRuleList(got) != describeRuleList(f.FlagDefinition) {
				t.Fatalf("seed %d: omitting positions changes %s to %s", seed, describeRuleList(f.FlagDefinition), describeRuleList(got))
			}
			written = editRuleList(rng, written)
			got, kept := written.KeepPositions(f.FlagDefinition, live)
			require := func(holds bool, rule string) {
				t.Helper()
				if !holds {
					t.Fatalf("seed %d: %s\nstored:  %s\nwritten: %s\nresult:  %s", seed, rule, describeRuleList(f.FlagDefinition), describeRuleList(written), describeRuleList(got))
				}
			}
			again, _ := written.KeepPositions(got, live)
			require(describeRuleList(again) == describeRuleList(got), "repeating the write changes the flag")
			require(got.Validate() == nil, "the result is invalid")
			describeOthers := func(d experiment.FlagDefinition) string {
				d.Rules = slices.DeleteFunc(slices.Clone(d.Rules), func(r experiment.FlagRule) bool { return slices.Contains(kept, r.Experiment) })
				return describeRuleList(d)
			}
			require(describeOthers(got) == describeOthers(written), "other rules differ from the write")
			for _, key := range live {
				isPosition := func(r experiment.FlagRule) bool { return r.IsExperiment() && r.Experiment == key }
				require(!slices.ContainsFunc(f.Rules, isPosition) || slices.ContainsFunc(got.Rules, isPosition), key+" has lost its position")
			}
			for _, key := range kept {
				for _, old := range f.ListExclusions(key) {
					isSame := func(r experiment.FlagRule) bool { return r.Describe() == old.Describe() }
					if slices.ContainsFunc(written.Rules, isSame) {
						checked++
						require(slices.ContainsFunc(got.ListExclusions(key), func(r experiment.ListedRule) bool { return isSame(r.FlagRule) }), key+" has lost an exclusion")
					}
				}
			}
		}
	}
	if checked < 200 {
		t.Errorf("the seeds cover only %d exclusions", checked)
	}
}
