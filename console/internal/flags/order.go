package flags

import (
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// findLeading sets f.Leading to the experiments of the stored flag that have no position among the form's rules.
func (f *flagForm) findLeading(stored experiment.FlagStatus) {
	f.Leading = nil
	for _, r := range stored.ListRules() {
		isPositioned := slices.ContainsFunc(f.Rules, func(row flagRuleForm) bool { return row.IsPosition && row.Experiment == r.Experiment })
		if r.IsExperiment() && !isPositioned && slices.Contains(stored.Experiments, r.Experiment) {
			f.Leading = append(f.Leading, r.Experiment)
		}
	}
	slices.Sort(f.Leading)
	slices.Reverse(f.Leading)
}

// moveRow applies a button such as "raise-rule:2", "lower-rule:0" or "lower-experiment:0", and returns the new index of the moved
// rule. It returns false for any other button. A leading experiment becomes a rule only if the new order requires that.
func (f *flagForm) moveRow(button string) (moved int, ok bool) {
	action, index, _ := strings.Cut(button, ":")
	from, err := strconv.Atoi(index)
	if err != nil || from < 0 {
		return 0, false
	}
	var to int // Both indexes count the leading experiments too.
	switch action {
	case "raise-rule":
		from += len(f.Leading)
		to = from - 1
	case "lower-rule":
		from += len(f.Leading)
		to = from + 1
	case "lower-experiment":
		to = from + 1
	default:
		return 0, false
	}
	if min(from, to) < 0 || max(from, to) >= len(f.Leading)+len(f.Rules) {
		return 0, false
	}
	for last := len(f.Leading) - 1; last >= min(from, to); last-- {
		f.Rules = slices.Insert(f.Rules, 0, flagRuleForm{Experiment: f.Leading[last], IsPosition: true})
		f.Leading = f.Leading[:last]
	}
	from, to = from-len(f.Leading), to-len(f.Leading)
	f.Rules[from], f.Rules[to] = f.Rules[to], f.Rules[from]
	return to, true
}
