package experiment

import "slices"

// KeepPositions returns the definition that a write of the normalized definition d stores in place of stored. experiments is usually
// FlagStatus.LiveExperiments.
//
// A write can move the position of such an experiment, but cannot remove the position, because the experiment would then precede
// its exclusions. If d omits the position or has a shipped rule of the experiment instead, the result has the position below the
// rules of d that stand for the rules above the stored position, and has no such shipped rule. kept lists these experiments.
// Repeating the write changes nothing.
func (d FlagDefinition) KeepPositions(stored FlagDefinition, experiments []string) (_ FlagDefinition, kept []string) {
	isOmitted := func(r FlagRule) bool {
		return r.IsExperiment() && slices.Contains(experiments, r.Experiment) && !slices.ContainsFunc(d.Rules, r.equal)
	}
	for _, r := range stored.Rules {
		if isOmitted(r) {
			kept = append(kept, r.Experiment)
		}
	}
	d.Rules = slices.DeleteFunc(slices.Clone(d.Rules), func(r FlagRule) bool { return slices.Contains(kept, r.Experiment) })
	for _, key := range kept {
		d.Rules = slices.Insert(d.Rules, d.findKeptIndex(stored.Rules, stored.findRuleOf(key)), FlagRule{Experiment: key})
	}
	return d, kept
}

// findKeptIndex returns the index in d.Rules for the entry stored[position].
func (d FlagDefinition) findKeptIndex(stored []FlagRule, position int) (index int) {
	origins := findOrigins(d.Rules, stored)
	wasAbove := func(i int) bool { return origins[i] >= 0 && origins[i] < position }
	for i, r := range d.Rules {
		if wasAbove(i) && !r.IsExperiment() {
			index = i + 1
		}
	}
	// If the audience of a rule above is gone, a new exclusion may be a part of that rule. Otherwise, a new exclusion stays below the
	// experiment, where it does not bias the result.
	isRewritten := slices.ContainsFunc(stored[:position], func(r FlagRule) bool {
		return !r.IsExperiment() && !slices.ContainsFunc(d.Rules, r.hasSameAudience)
	})
	for ; index < len(d.Rules); index++ {
		if replacesRule := isRewritten && origins[index] < 0 && d.isExclusion(d.Rules[index]); !wasAbove(index) && !replacesRule {
			break
		}
	}
	return index
}

// findOrigins returns, for each of the rules, the index of the stored rule of which it is a copy or an edit, or -1. Rules have no
// IDs, so the most similar rules are paired first.
func findOrigins(rules, stored []FlagRule) []int {
	origins := slices.Repeat([]int{-1}, len(rules))
	differsInAudience := func(a, b FlagRule) bool { return a.isTargeted() && b.isTargeted() && a.Value.isEquivalent(b.Value) }
	for _, isSimilar := range []func(a, b FlagRule) bool{FlagRule.equal, FlagRule.hasSameTarget, FlagRule.hasSameAudience, differsInAudience} {
		for i, r := range rules {
			for k := 0; k < len(stored) && origins[i] < 0; k++ {
				if isSimilar(r, stored[k]) && !slices.Contains(origins, k) {
					origins[i] = k
				}
			}
		}
	}
	return origins
}

func (r FlagRule) hasSameAudience(other FlagRule) bool {
	return r.When == other.When && r.Domain == other.Domain && r.Experiment == other.Experiment
}

func (r FlagRule) isTargeted() bool { return r.When != "" || r.Domain != "" }

// PlaceCopy returns the definition of f with a position for the experiment key beside the experiment original, so that both have the
// same exclusions. The copy follows an original that serves its enrolled units, and precedes a shipped rule or a hold, which would
// take the copy's units. If the original has left the flag, PlaceCopy is PlaceExperiment.
func (f FlagStatus) PlaceCopy(key, original string) FlagDefinition {
	d, i := f.FlagDefinition, f.findRuleOf(original)
	switch {
	case d.findRuleOf(key) >= 0 || slices.Contains(f.LeadingExperiments, original):
		return d
	case i < 0:
		return d.PlaceExperiment(key)
	case slices.Contains(f.LiveExperiments, original):
		i++
	}
	d.Rules = slices.Insert(slices.Clone(d.Rules), i, FlagRule{Experiment: key})
	return d
}
