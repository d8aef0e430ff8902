package promotion

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// undoesChange reports whether some unit has lost a value between earlier and cluster, and could get that value again from merged. Rules
// that merge one by one can have that effect, for example a new rule with the value of a rule that the cluster has rolled back.
//
// The check does not depend on how the rules were paired. It assumes that a unit can match any two different conditions, unless they
// plainly exclude each other. It ignores the positions of experiments, and units that a raised rollout has reached.
func undoesChange(earlier, cluster, merged experiment.FlagDefinition, now time.Time) bool {
	return compareOutcomes(earlier, cluster, merged, now, func(before, current, after []outcome) bool { return undoesChangeAt(earlier, before, current, after) })
}

// inventsValue reports whether some unit could get a value from merged although file and cluster agree on another value.
func inventsValue(file, cluster, merged experiment.FlagDefinition, now time.Time) bool {
	return compareOutcomes(file, cluster, merged, now, func(inFile, current, after []outcome) bool {
		return slices.ContainsFunc(current, func(c outcome) bool {
			return slices.ContainsFunc(inFile, func(f outcome) bool {
				differs := func(a outcome) bool { return a.value != c.value && canCoincide(a, c) && canCoincide(a, f) }
				return f.value == c.value && canCoincide(f, c) && slices.ContainsFunc(after, differs)
			})
		})
	})
}

// compareOutcomes reports whether holds is true for the outcomes of the three flags, at any time from now and at any point of the rollouts' order.
func compareOutcomes(earlier, cluster, merged experiment.FlagDefinition, now time.Time, holds func(a, b, c []outcome) bool) bool {
	times := []time.Time{now}
	for _, r := range slices.Concat(earlier.Rules, cluster.Rules, merged.Rules) {
		for _, step := range r.Schedule {
			if step.At.After(now) && !slices.ContainsFunc(times, step.At.Equal) {
				times = append(times, step.At)
			}
		}
	}
	for _, at := range times {
		buckets := []float64{0} // All rollouts of a flag order the units in the same way, so only these points of the order can differ.
		for _, r := range slices.Concat(earlier.Rules, cluster.Rules, merged.Rules) {
			if percent := r.PercentAt(at); percent < 100 && !slices.Contains(buckets, percent) {
				buckets = append(buckets, percent)
			}
		}
		for _, bucket := range buckets {
			if holds(listOutcomes(earlier, bucket, at), listOutcomes(cluster, bucket, at), listOutcomes(merged, bucket, at)) {
				return true
			}
		}
	}
	return false
}

func undoesChangeAt(earlier experiment.FlagDefinition, before, current, after []outcome) bool {
	for _, c := range current {
		isRaised := slices.ContainsFunc(earlier.Rules, func(r experiment.FlagRule) bool {
			return findCondition(r) == c.matches && r.Value == c.value && r.Value != earlier.Default && !c.isDefault
		})
		for _, b := range before {
			if b.value == c.value || isRaised && b.isDefault || !canCoincide(b, c) {
				continue
			}
			if slices.ContainsFunc(after, func(a outcome) bool { return a.value == b.value && canCoincide(a, b) && canCoincide(a, c) }) {
				return true
			}
		}
	}
	return false
}

// outcome is one way in which a unit gets its value.
type outcome struct {
	value     experiment.Value
	isDefault bool
	matches   string   // the condition that the unit meets; empty if there is none
	misses    []string // the conditions that the unit does not meet
}

// listOutcomes returns the outcomes of f for the units at one point of the rollouts' order.
func listOutcomes(f experiment.FlagDefinition, bucket float64, at time.Time) (outcomes []outcome) {
	var misses []string
	for _, r := range f.Rules {
		condition := findCondition(r)
		if r.IsExperiment() || r.PercentAt(at) <= bucket || slices.Contains(misses, condition) {
			continue
		}
		if outcomes = append(outcomes, outcome{value: r.Value, matches: condition, misses: slices.Clip(misses)}); condition == "" {
			return outcomes
		}
		misses = append(misses, condition)
	}
	return append(outcomes, outcome{value: f.Default, isDefault: true, misses: misses})
}

func findCondition(r experiment.FlagRule) string {
	if r.Domain == "" || r.Domain == experiment.EveryoneDomain {
		return r.When
	}
	return "in the domain " + r.Domain + " and " + r.When
}

// canCoincide reports whether one unit can have both outcomes.
func canCoincide(a, b outcome) bool {
	return !slices.Contains(a.misses, b.matches) && !slices.Contains(b.misses, a.matches) && !areDisjoint(a.matches, b.matches)
}

// textComparison matches a condition that compares one attribute with texts, such as country in ["DE", "AT"].
var textComparison = regexp.MustCompile(`^(\w+) *(?:== *("\w+"|'\w+')|in *\[((?: *(?:"\w+"|'\w+') *,?)+)])$`)

// areDisjoint reports whether both conditions compare the same attribute, and have no text in common.
func areDisjoint(a, b string) bool {
	x, y := textComparison.FindStringSubmatch(a), textComparison.FindStringSubmatch(b)
	if x == nil || y == nil || x[1] != y[1] {
		return false
	}
	listTexts := func(match []string) []string {
		return strings.FieldsFunc(match[2]+match[3], func(r rune) bool { return strings.ContainsRune(`"', `, r) })
	}
	return !slices.ContainsFunc(listTexts(x), func(text string) bool { return slices.Contains(listTexts(y), text) })
}

// keepValues returns merged with the default and the rules of cluster. The positions that merged adds stay, because their experiments
// would otherwise precede all exclusions.
func keepValues(cluster, merged experiment.FlagDefinition) experiment.FlagDefinition {
	var added []string
	for _, r := range merged.Rules {
		if r.IsExperiment() && !slices.ContainsFunc(cluster.Rules, func(other experiment.FlagRule) bool { return other.Experiment == r.Experiment }) {
			added = append(added, r.Experiment)
		}
	}
	kept, _ := cluster.KeepPositions(merged, added)
	merged.Default, merged.Rules = cluster.Default, kept.Rules
	return merged
}

// flagReview turns a merge into a conflict of all rules if the merged rules would undo a decision of the cluster.
type flagReview struct {
	holds []Hold
	now   time.Time
}

func (r flagReview) review(o Object[experiment.FlagDefinition], m Merged[experiment.FlagDefinition], prefer Side) Merged[experiment.FlagDefinition] {
	conflict := r.findConflict(o, m)
	isReported := slices.ContainsFunc(m.Divergences, func(d Divergence) bool { return d.IsConflict })
	isMispaired := isReported && prefer == PreferCluster && inventsValue(o.File, *o.Cluster, *m.Definition, r.now)
	if conflict != nil && prefer != PreferFile || isMispaired {
		m.Definition = new(keepValues(*o.Cluster, *m.Definition))
	}
	if conflict != nil && (prefer != PreferFile || !isReported) {
		m.Divergences = append(m.Divergences, *conflict)
	}
	return m
}

func (r flagReview) findConflict(o Object[experiment.FlagDefinition], m Merged[experiment.FlagDefinition]) *Divergence {
	conflict := &Divergence{Part: "the effect of the rules", Cluster: describeValues(*o.Cluster), File: describeValues(o.File), IsConflict: true}
	undoes := func(earlier experiment.FlagDefinition) bool {
		return undoesChange(earlier, *o.Cluster, *m.Definition, r.now)
	}
	for _, h := range r.holds {
		if h.isLifted(*o.Cluster, *m.Definition, undoes) {
			conflict.Change, conflict.Cluster = h.Change, h.Text+", "+conflict.Cluster
			return conflict
		}
	}
	var earlier []experiment.FlagDefinition
	if o.Base != nil {
		earlier = append(earlier, *o.Base)
	} else if slices.ContainsFunc(m.Divergences, func(d Divergence) bool { return strings.Contains(d.Part, "rule") || d.Part == "default" }) {
		for _, v := range o.History[max(0, len(o.History)-maxEarlierFlags):] {
			earlier = append(earlier, v.Definition)
		}
	}
	if !slices.ContainsFunc(earlier, undoes) {
		return nil
	}
	for _, v := range slices.Backward(o.History) {
		if describeValues(v.Definition) != conflict.Cluster {
			break
		}
		conflict.Change = v.Change
	}
	return conflict
}

// maxEarlierFlags limits the versions that stand in for a missing record of an earlier apply.
const maxEarlierFlags = 10

func describeValues(f experiment.FlagDefinition) string {
	var texts []string
	for _, r := range f.Rules {
		texts = append(texts, r.Describe())
	}
	return "[" + strings.Join(append(texts, "otherwise "+f.Default.Abbreviate()), "; ") + "]"
}
