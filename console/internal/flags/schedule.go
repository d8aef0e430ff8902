package flags

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/experiment"
)

// remainingRollout returns the percentage that is in effect now, with the steps that are still to come.
func remainingRollout(r experiment.Rollout, now time.Time) experiment.Rollout {
	isPast := func(s experiment.RolloutStep) bool { return !s.At.After(now) }
	return experiment.Rollout{Percent: new(r.PercentAt(now)), Schedule: slices.DeleteFunc(slices.Clone(r.Schedule), isPast)}
}

// restorePastSteps gives each rule whose rollout the user has not edited its stored rollout. The form omits past steps, and their
// absence must not count as a change.
func restorePastSteps(rules, stored []experiment.FlagRule, now time.Time) {
	for i, r := range rules {
		if r.IsExperiment() {
			continue
		}
		isUnedited := func(old experiment.FlagRule) bool {
			shown := remainingRollout(old.Rollout, now)
			return *shown.Percent == *r.Percent && slices.EqualFunc(shown.Schedule, r.Schedule, func(a, b experiment.RolloutStep) bool {
				return a.At.Equal(b.At) && a.Percent == b.Percent
			})
		}
		moved := slices.IndexFunc(stored, func(old experiment.FlagRule) bool { return old.When == r.When && isUnedited(old) })
		switch {
		case i < len(stored) && stored[i].When == r.When && isUnedited(stored[i]):
			rules[i].Rollout = stored[i].Rollout
		case moved >= 0:
			rules[i].Rollout = stored[moved].Rollout
		}
	}
}

// findStoredTime returns the time of the stored step that an input stands for, or nil. An input has no seconds and no UTC offset, so
// several steps can have the same text. The result follows the rule's earlier steps, and preferably comes from the same rule.
func findStoredTime(stored []experiment.FlagRule, rule int, earlier []experiment.RolloutStep, text string, zone *time.Location) *time.Time {
	for _, r := range slices.Concat(stored[min(rule, len(stored)):], stored) {
		for _, step := range r.Schedule {
			if forms.LocalTime(&step.At, zone) == text && (len(earlier) == 0 || step.At.After(earlier[len(earlier)-1].At)) {
				return &step.At
			}
		}
	}
	return nil
}
