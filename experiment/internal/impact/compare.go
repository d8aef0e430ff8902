package impact

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// maxExceptions limits how many excluded groups the description of an audience names.
const maxExceptions = 2

// condition says that a variable, which is a fact about a unit such as the result of a targeting rule, has a value. Equal
// variables stand for the same fact before and after the change. Nothing is assumed about how different variables relate.
type condition struct {
	variable int
	value    string
	text     string // completes "units that"; empty if the condition is not worth mentioning
}

func (c condition) equals(o condition) bool { return c.variable == o.variable && c.value == o.value }

// branch is one way in which a unit gets a flag's value. A flag is a list of branches, and the first branch that a unit meets
// gives the value. Every unit meets the last branch.
type branch struct {
	conditions []condition
	salt       string // selects the unit's bucket for the rollout; empty if the rollout includes every unit
	rollout    experiment.Rollout
	percent    float64 // the share of the units that the conditions describe that also meet the conditions without a text; 0 means 100

	value      experiment.Value
	source     string           // for ValueMove
	when       string           // the targeting rule, if a rule of the flag gives the value
	excludes   bool             // the units match a rule, which excludes them from the experiments below
	experiment string           // the experiment that serves the value, has shipped the value, or holds the units
	enrolled   bool             // the units have an assignment in that experiment, which is running or paused
	replaced   bool             // the control's value replaces the value of a later branch
	held       bool             // that experiment withholds its treatments from the units
	control    experiment.Value // the value of that experiment's control, if the experiment serves the value

	isExclusion bool // the value may keep the units from a feature; see side.isExclusion
	isNewRule   bool // a rule that the change adds gives the value
}

// matchesSameUnits reports whether b and o have the same conditions and the same rollout.
func (b *branch) matchesSameUnits(o *branch) bool {
	sameStep := func(x, y experiment.RolloutStep) bool { return x.Percent == y.Percent && x.At.Equal(y.At) }
	return b.salt == o.salt && slices.EqualFunc(b.conditions, o.conditions, condition.equals) &&
		b.rollout.PercentAt(time.Time{}) == o.rollout.PercentAt(time.Time{}) && slices.EqualFunc(b.rollout.Schedule, o.rollout.Schedule, sameStep)
}

// move is a group of units that meets the branch from before the change, and the branch to afterwards.
type move struct {
	experiment.ValueMove

	from, to  *branch
	redundant bool // another move already shows that the values change in this way
}

// comparison finds the moves between two versions of a flag.
type comparison struct {
	before, after []branch
	now           time.Time
	budget        int // the remaining work, counted in evaluations of a branch
}

// workPerFlag bounds the time that one flag can take while the definitions are locked. Only a flag that replaces dozens of
// rules with long schedules needs more.
const workPerFlag = 1_000_000

// findMoves returns every pair of branches with different values that some unit can meet from now on.
func findMoves(before, after []branch, now time.Time) (moves []move) {
	if slices.EqualFunc(before, after, func(a, b branch) bool { return a.value == b.value && a.matchesSameUnits(&b) }) {
		return nil
	}
	c := comparison{before, after, now, workPerFlag}
	// A unit that meets an unchanged branch cannot get past that branch in the other list.
	limitAfter, limitBefore := findCounterparts(before, after), findCounterparts(after, before)
	for i := range before {
		for j := range after[:limitAfter[i]+1] {
			if i > limitBefore[j] || before[i].value == after[j].value {
				continue
			}
			if m, ok := c.findMove(i, j); ok {
				moves = append(moves, m)
			}
		}
	}
	return moves
}

// findCounterparts returns, for each branch, the index of the first of others that matches the same units, or the last index.
func findCounterparts(branches, others []branch) []int {
	indexes := make([]int, len(branches))
	for i := range branches {
		for indexes[i] < len(others)-1 && !branches[i].matchesSameUnits(&others[indexes[i]]) {
			indexes[i]++
		}
	}
	return indexes
}

// findMove reports whether a unit can get its value from before[i] and from after[j]. It is enough to try the unit that meets the
// conditions of these two branches and no other condition, because meeting more conditions only makes earlier branches match.
func (c *comparison) findMove(i, j int) (move, bool) {
	from, to := &c.before[i], &c.after[j]
	met := slices.Clone(from.conditions)
	for _, next := range to.conditions {
		if k := slices.IndexFunc(met, func(o condition) bool { return o.variable == next.variable }); k < 0 {
			met = append(met, next)
		} else if met[k].value != next.value {
			return move{}, false
		}
	}
	var blockers []*branch // the earlier branches that this unit avoids only through its bucket
	var exceptions []condition
	for _, earlier := range [][]branch{c.before[:i], c.after[:j]} {
		for k := range earlier {
			b := &earlier[k]
			switch count, unmet := findUnmet(b.conditions, met); {
			case count == 0 && b.salt == "":
				return move{}, false
			case count == 0:
				blockers = append(blockers, b)
			case count == 1 && b.rollout.PercentAt(c.now) == 100:
				exceptions = append(exceptions, unmet)
			}
		}
	}
	percent, at := c.findShare(from, to, blockers)
	if percent == 0 {
		return move{}, false
	}
	limit := min(cmp.Or(from.percent, 100), cmp.Or(to.percent, 100))
	return move{from: from, to: to, ValueMove: experiment.ValueMove{
		From: from.value, To: to.value, FromSource: from.source, ToSource: to.source,
		Audience: c.describeAudience(met, exceptions), Percent: roundUp(percent * limit / 100), At: at,
	}}, true
}

// findUnmet counts the conditions that are not among met, and returns the last of them.
func findUnmet(conditions, met []condition) (count int, last condition) {
	for _, c := range conditions {
		if !slices.ContainsFunc(met, c.equals) {
			count, last = count+1, c
		}
	}
	return count, last
}

// findShare returns the greatest share of buckets that is within the rollouts of from and to, and outside those of the blockers, at
// any time from now on. first is the first time at which the share is positive, or zero if that time is now.
func (c *comparison) findShare(from, to *branch, blockers []*branch) (percent float64, first time.Time) {
	times := []time.Time{c.now}
	for _, b := range append([]*branch{from, to}, blockers...) {
		for _, step := range b.rollout.Schedule {
			if step.At.After(c.now) {
				times = append(times, step.At)
			}
		}
	}
	if c.budget -= len(times) * (len(blockers) + 2); c.budget < 0 && len(times) > 1 {
		return 100, time.Time{}
	}
	slices.SortFunc(times, time.Time.Compare)
	for _, at := range slices.CompactFunc(times, time.Time.Equal) {
		share := findShareAt(from, to, blockers, at)
		if percent == 0 && share > 0 && at.After(c.now) {
			first = at
		}
		percent = max(percent, share)
	}
	return percent, first
}

// findShareAt is findShare for one time. The buckets of different salts are independent.
func findShareAt(from, to *branch, blockers []*branch, at time.Time) float64 {
	percent := 100.0
	all := append([]*branch{from, to}, blockers...)
	for k, first := range all {
		if slices.ContainsFunc(all[:k], func(b *branch) bool { return b.salt == first.salt }) {
			continue
		}
		low, high := 0.0, 100.0
		for n, b := range all {
			if b.salt == first.salt && n < 2 {
				high = min(high, b.rollout.PercentAt(at))
			} else if b.salt == first.salt {
				low = max(low, b.rollout.PercentAt(at))
			}
		}
		percent *= max(0, high-low) / 100
	}
	return percent
}

// describeAudience describes the units that satisfy every condition in met. The text includes only the exceptions that the change has edited.
func (c *comparison) describeAudience(met, exceptions []condition) string {
	var included, excluded []string
	for _, cond := range met {
		if text, _ := c.describeCondition(cond); text != "" && !slices.Contains(included, text) {
			included = append(included, text)
		}
	}
	for _, cond := range exceptions {
		text, changed := c.describeCondition(cond)
		isImplied := slices.ContainsFunc(met, func(o condition) bool { return o.variable == cond.variable })
		switch opposite := negateCondition(text); {
		case !changed || text == "" || isImplied:
		case opposite != "":
			included = appendNew(included, opposite)
		case len(excluded) < maxExceptions:
			excluded = appendNew(excluded, text)
		}
	}
	audience := "all units"
	if len(included) > 0 {
		audience = "units that " + strings.Join(included, " and ")
	}
	if len(excluded) > 0 {
		audience += ", except units that " + strings.Join(excluded, " or ")
	}
	return audience
}

// negateCondition returns the opposite of a condition's text if the text is negative, and otherwise "". As an exception, such a
// text would be a double negative.
func negateCondition(text string) string {
	for _, p := range [][2]string{{"are outside ", "are in "}, {"are not yet ", "are "}, {"have no ", "have an "}} {
		if rest, ok := strings.CutPrefix(text, p[0]); ok {
			return p[1] + rest
		}
	}
	return ""
}

// describeCondition returns the text of cond, and whether only one version of the flag has its variable. If the other version has
// the same text with another meaning, as after an edit of a segment, the result names the version.
func (c *comparison) describeCondition(cond condition) (text string, changed bool) {
	occursIn := func(branches []branch, matches func(condition) bool) bool {
		return slices.ContainsFunc(branches, func(b branch) bool { return slices.ContainsFunc(b.conditions, matches) })
	}
	sameVariable, sameText := func(o condition) bool { return o.variable == cond.variable }, func(o condition) bool { return o.text == cond.text }
	isOld, isNew := occursIn(c.before, sameVariable), occursIn(c.after, sameVariable)
	switch {
	case cond.text == "":
	case !isNew && occursIn(c.after, sameText):
		return cond.text + " before the change", true
	case !isOld && occursIn(c.before, sameText):
		return cond.text + " after the change", true
	}
	return cond.text, isOld != isNew
}
