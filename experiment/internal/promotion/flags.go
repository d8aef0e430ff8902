package promotion

import (
	"slices"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/internal/threeway"
)

// Flags returns the rules for flags. states has the state of each of the cluster's experiments, except for the drafts that the files
// declare: the rules of the other experiments follow what happens to the experiment in this cluster.
func Flags(states map[string]experiment.State, now time.Time) Kind[experiment.FlagDefinition] {
	// Rules that are paired wrongly can lose a value on which both sides agree. The cluster's rules are then the safe result.
	review := func(o Object[experiment.FlagDefinition], m Merged[experiment.FlagDefinition], prefer Side) Merged[experiment.FlagDefinition] {
		hasConflict := slices.ContainsFunc(m.Divergences, func(d Divergence) bool { return d.IsConflict })
		if hasConflict && prefer == PreferCluster && impact.LosesSharedValue(o.File, *o.Cluster, *m.Definition, now) {
			m.Definition = new(keepRules(*o.Cluster, *m.Definition))
		}
		return m
	}
	return Kind[experiment.FlagDefinition]{review: review, lists: []list{{
		field: "rules", noun: "rule", numbered: true, identify: identifyRules, leads: isExclusion,
		describe:       func(value string) string { return decode[experiment.FlagRule](value).Describe() },
		findExperiment: func(value string) string { return decode[experiment.FlagRule](value).Experiment },
		review: func(d threeway.Difference, past []string, hasRecord bool) threeway.Verdict {
			verdict, isDecided := reviewExperimentRule(d, states, hasRecord)
			switch {
			case isDecided:
				return verdict
			case !hasRecord && (replacesAudience(d) || undoesRollback(d, past, now)):
				return threeway.Conflict
			}
			return d.Verdict
		},
	}}}
}

// reviewExperimentRule keeps the outcome of an experiment on another cluster from moving, shipping or reverting the experiment here.
func reviewExperimentRule(d threeway.Difference, states map[string]experiment.State, hasRecord bool) (_ threeway.Verdict, isDecided bool) {
	cluster, file := decode[experiment.FlagRule](d.Ours), decode[experiment.FlagRule](d.Theirs)
	state, isKnown := states[max(cluster.Experiment, file.Experiment)]
	clusterShips, fileShips := d.Ours != "" && !cluster.IsExperiment(), d.Theirs != "" && !file.IsExperiment()
	switch {
	case !isKnown || state == experiment.StateDraft && d.Theirs != "" || state.Live() && file.IsExperiment():
		return 0, false
	case state.OwnsSlots() && !clusterShips:
		return threeway.KeepOurs, true
	case state.OwnsSlots():
		return 0, false
	case !hasRecord && (d.Ours != "" || fileShips):
		return threeway.Conflict, true
	case clusterShips && fileShips:
		return d.Verdict, true
	}
	return threeway.KeepOurs, true
}

// isExclusion reports whether a rule gives some units false or the default value. Below a rule of the cluster, it would exclude nobody.
func isExclusion(value string, fields threeway.List) bool {
	r := decode[experiment.FlagRule](value)
	return r.When != "" && r.Experiment == "" && (r.Value.Literal() == "false" || r.Value == decode[experiment.Value](fields.Get("default")))
}

// replacesAudience reports whether the file removes a rule, or changes its condition. Without a record, the rule may be an exclusion that
// only the cluster has ever had.
func replacesAudience(d threeway.Difference) bool {
	cluster, file := decode[experiment.FlagRule](d.Ours), decode[experiment.FlagRule](d.Theirs)
	return d.Ours != "" && !cluster.IsExperiment() && (d.Theirs == "" || cluster.When != file.When)
}

// undoesRollback reports whether the file would undo the last change of a rule in the cluster, or raise a percentage that the
// cluster has lowered. A file may always lower a percentage.
func undoesRollback(d threeway.Difference, past []string, now time.Time) bool {
	previousValue, hasChanged := findPrevious(past)
	if !hasChanged {
		return false
	}
	previous, cluster, file := decode[experiment.FlagRule](previousValue), decode[experiment.FlagRule](d.Ours), decode[experiment.FlagRule](d.Theirs)
	if d.Ours == "" || d.Theirs == "" || previousValue == "" {
		wasAddedAtZero := d.Ours != "" && findPeak(cluster, now) == 0
		return (previousValue == "") == (d.Theirs == "") && !wasAddedAtZero
	}
	restoresAudience := previous.When != cluster.When && file.When != cluster.When
	restoresValue := previous.Value != cluster.Value && file.Value == previous.Value
	wasLowered := cluster.PercentAt(now) < previous.PercentAt(now) || findPeak(cluster, now) < findPeak(previous, now)
	isRaised := file.PercentAt(now) > cluster.PercentAt(now) || findPeak(file, now) > findPeak(cluster, now)
	return restoresAudience || restoresValue || wasLowered && isRaised
}

// findPeak returns the highest percentage that a rule has now or is scheduled to have.
func findPeak(r experiment.FlagRule, now time.Time) float64 {
	peak := r.PercentAt(now)
	for _, step := range r.Schedule {
		if step.At.After(now) {
			peak = max(peak, step.Percent)
		}
	}
	return peak
}

// knownRule is one form of an identified rule.
type knownRule struct {
	experiment.FlagRule

	key, text string
}

// identifyRules gives equal keys to the forms of one rule, because rules have no keys of their own. It can pair the wrong rules,
// so the store also checks the merged flag against the cluster's holds.
func identifyRules(copies [][]string) [][]string {
	const cluster, base, file = 0, 1, 2
	keys := make([][]string, len(copies))
	var known []knownRule
	identify := func(i int, passes ...pass) {
		keys[i] = make([]string, len(copies[i]))
		rules := make([]knownRule, len(copies[i]))
		for n, text := range copies[i] {
			rules[n] = knownRule{FlagRule: decode[experiment.FlagRule](text), text: text}
		}
		for _, p := range passes {
			p.run(rules, keys[i])
		}
		for n, r := range rules {
			if keys[i][n] == "" {
				keys[i][n] = strconv.Itoa(i) + "." + strconv.Itoa(n)
			}
			if r.key = keys[i][n]; i <= file {
				known = append(known, r)
			}
		}
	}
	identify(base)
	inBase := slices.Clip(known)
	identify(cluster, listPasses(inBase, true)...)
	addedInCluster := slices.DeleteFunc(slices.Clone(known[len(inBase):]), func(r knownRule) bool { return slices.Contains(keys[base], r.key) })
	added, edited := listPasses(addedInCluster, false), listPasses(inBase, true)
	identify(file, slices.Concat(edited[:1], added[:1], edited[1:], added[1:])...)
	for i := file + 1; i < len(copies); i++ {
		identify(i, listPasses(known, true)...)
	}
	return keys
}

// pass gives the key of a known rule to each unidentified rule that resembles the known rule.
type pass struct {
	known     []knownRule
	resembles func(a, b knownRule) bool
}

// listPasses returns the passes from the closest resemblance to the loosest. With isEdit, an equal value is enough.
func listPasses(known []knownRule, isEdit bool) []pass {
	passes := []pass{
		{known, func(a, b knownRule) bool { return a.text == b.text }},
		{known, func(a, b knownRule) bool { return a.Experiment != "" || a.When == b.When && a.Value == b.Value }},
		{known, func(a, b knownRule) bool { return a.When == b.When }},
	}
	if isEdit {
		passes = append(passes, pass{known, func(a, b knownRule) bool { return a.Value == b.Value }})
	}
	return passes
}

func (p pass) run(rules []knownRule, keys []string) {
	for n, r := range rules {
		i := slices.IndexFunc(p.known, func(k knownRule) bool {
			return keys[n] == "" && k.Experiment == r.Experiment && p.resembles(k, r) && !slices.Contains(keys, k.key)
		})
		if i >= 0 {
			keys[n] = p.known[i].key
		}
	}
}
