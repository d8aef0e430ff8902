package impact

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// unitSet is a set of units, such as the units that get one value of a flag at one time. The first case that a unit meets decides.
// Holds store these sets. A release that describes a variable differently only sees more overlap with the stored sets.
type unitSet []unitCase

// unitCase is the stored form of a branch.
type unitCase struct {
	Facts    []fact  `json:"facts,omitempty"`
	Salt     string  `json:"salt,omitempty"`
	Percent  float64 `json:"percent"`
	IsMember bool    `json:"is_member,omitempty"`
}

// fact is the stored form of a condition.
type fact struct {
	Variable int    `json:"variable"`
	Value    string `json:"value,omitempty"`

	// If the condition only compares one attribute with texts, these are the attribute and the texts.
	Attribute string   `json:"attribute,omitempty"`
	Texts     []string `json:"texts,omitempty"`
}

// textComparison matches the text of a condition that compares one attribute with texts, such as country in ["DE", "AT"].
var textComparison = regexp.MustCompile(`^match (\w+) *(?:== *("\w+"|'\w+')|in *\[((?: *(?:"\w+"|'\w+') *,?)+)])$`)

func newFact(c condition) fact {
	f := fact{Variable: c.variable, Value: c.value}
	if match := textComparison.FindStringSubmatch(c.text); match != nil {
		f.Attribute, f.Texts = match[1], strings.FieldsFunc(match[2]+match[3], func(r rune) bool { return strings.ContainsRune(`"', `, r) })
	}
	return f
}

func (f fact) equals(o fact) bool { return f.Variable == o.Variable && f.Value == o.Value }

func (f fact) contradicts(o fact) bool {
	isShared := func(text string) bool { return slices.Contains(o.Texts, text) }
	return f.Variable == o.Variable && f.Value != o.Value || f.Attribute != "" && f.Attribute == o.Attribute && !slices.ContainsFunc(f.Texts, isShared)
}

// selectUnits returns the units that get the value v from the branches at the given time.
func selectUnits(branches []branch, v experiment.Value, at time.Time) (units unitSet) {
	for _, b := range branches {
		c := unitCase{Salt: b.salt, Percent: b.rollout.PercentAt(at), IsMember: b.value == v}
		for _, cond := range b.conditions {
			c.Facts = append(c.Facts, newFact(cond))
		}
		if c.Percent > 0 {
			units = append(units, c)
		}
	}
	return units
}

// complement returns all other units.
func (s unitSet) complement() unitSet {
	s = slices.Clone(s)
	for i := range s {
		s[i].IsMember = !s[i].IsMember
	}
	return s
}

// workPerSearch bounds the cases that canIntersect tries.
const workPerSearch = 20_000

// canIntersect reports whether one unit can be in all sets. It also returns true if the search takes too long.
func canIntersect(sets ...unitSet) bool {
	budget := workPerSearch
	var search func(sets []unitSet, met, avoided []unitCase) bool
	search = func(sets []unitSet, met, avoided []unitCase) bool {
		if len(sets) == 0 {
			return true
		}
		avoided = slices.Clip(avoided)
		for _, c := range sets[0] {
			if !c.IsMember {
				avoided = append(avoided, c)
				continue
			}
			next := append(slices.Clip(met), c)
			if budget--; budget < 0 || canMeet(next, avoided) && search(sets[1:], next, avoided) {
				return true
			}
		}
		return false
	}
	return search(sets, nil, nil)
}

// canMeet reports whether a unit can meet all cases in met, and none in avoided. As in findMove, it is enough to try the unit of which
// no further fact is true.
func canMeet(met, avoided []unitCase) bool {
	var facts []fact
	low, high := map[string]float64{}, map[string]float64{} // the unit's bucket, by salt
	for _, c := range met {
		for _, f := range c.Facts {
			if slices.ContainsFunc(facts, f.contradicts) {
				return false
			}
			facts = append(facts, f)
		}
		if limit, ok := high[c.Salt]; !ok || c.Percent < limit {
			high[c.Salt] = c.Percent
		}
	}
	for _, c := range avoided {
		if all(c.Facts, func(f fact) bool { return slices.ContainsFunc(facts, f.equals) }) {
			low[c.Salt] = max(low[c.Salt], c.Percent)
		}
	}
	for salt, percent := range low {
		if limit, ok := high[salt]; percent >= 100 || ok && percent >= limit {
			return false
		}
	}
	return true
}

// listTimes returns now, and the later times at which the rollout of a branch takes a step, in order.
func listTimes(now time.Time, branches ...[]branch) []time.Time {
	times := []time.Time{now}
	for _, b := range slices.Concat(branches...) {
		for _, step := range b.rollout.Schedule {
			if step.At.After(now) {
				times = append(times, step.At)
			}
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	return slices.CompactFunc(times, time.Time.Equal)
}

// LosesSharedValue reports whether some unit could get one value from the rules of both a and b, and another value from merged.
func LosesSharedValue(a, b, merged experiment.FlagDefinition, now time.Time) bool {
	list := func(f experiment.FlagDefinition) []branch {
		d := experiment.Definitions{Flags: []experiment.FeatureFlag{{FlagDefinition: f}}}
		return newSide(&Change{Now: now}, d).listBranches(f.Key, view{})
	}
	x, y, z := list(a), list(b), list(merged)
	return slices.ContainsFunc(listTimes(now, x, y, z), func(at time.Time) bool {
		return slices.ContainsFunc(x, func(shared branch) bool {
			return canIntersect(selectUnits(x, shared.value, at), selectUnits(y, shared.value, at), selectUnits(z, shared.value, at).complement())
		})
	})
}
