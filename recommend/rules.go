package recommend

import (
	"slices"
	"strings"
	"unicode"

	"github.com/xpd-platform/xpd/client"
)

// Bounds of rules, which every node holds in memory.
const (
	MaxRules     = 50
	maxRuleItems = 100_000
	maxPrefixes  = 100
	maxItemBytes = 256 // as of any property
)

// CheckRule returns an *experiment.InvalidError for a rule that cannot be kept.
func CheckRule(r client.ItemRule) error {
	switch {
	case len(r.Items) > maxRuleItems:
		return invalid("items", "must be at most %d", maxRuleItems)
	case len(r.Prefixes) > maxPrefixes:
		return invalid("prefixes", "must be at most %d", maxPrefixes)
	case len(r.Models) > MaxModels:
		return invalid("models", "must be at most %d", MaxModels)
	case r.Only && len(r.Items)+len(r.Prefixes) == 0:
		return invalid("only", "needs items or prefixes, or nothing could be recommended")
	}
	for _, name := range r.Models {
		if err := CheckName("models", name); err != nil {
			return err
		}
	}
	if err := checkItems("items", r.Items); err != nil {
		return err
	}
	if err := checkItems("prefixes", r.Prefixes); err != nil {
		return err
	}
	return CheckName("name", r.Name)
}

func checkItems(field string, items []string) error {
	for i, item := range items {
		if item == "" || len(item) > maxItemBytes || strings.ContainsFunc(item, unicode.IsControl) {
			return invalid(field, "must each be 1 to %d bytes without control characters, which number %d is not", maxItemBytes, i+1)
		}
	}
	return nil
}

// Barred says of each item of one model whether a rule leaves it out. Nil bars none.
type Barred []bool

func (b Barred) has(item int32) bool { return b != nil && b[item] }

// Bar applies the rules to the model that is called name.
func (m *Model) Bar(name string, rules []client.ItemRule) Barred {
	barred, listed := make(Barred, len(m.Items)), make([]bool, len(m.Items))
	for _, r := range rules {
		if len(r.Models) > 0 && !slices.Contains(r.Models, name) {
			continue
		}
		clear(listed)
		for _, item := range r.Items {
			if place, ok := m.places[item]; ok {
				listed[place] = true
			}
		}
		for place, item := range m.Items {
			named := listed[place] || slices.ContainsFunc(r.Prefixes, func(p string) bool { return strings.HasPrefix(item, p) })
			barred[place] = barred[place] || named != r.Only
		}
	}
	return barred
}
