package recommend

import (
	"slices"
	"strings"
	"unicode"

	"github.com/xpd-platform/xpd/recommend/wire"
)

// The limits of item rules, which every node holds in memory.
const (
	MaxRules     = 50
	maxRuleItems = 100_000
	maxPrefixes  = 100
	maxItemBytes = 256 // the same limit as for any event property
)

// CheckRule returns an *experiment.InvalidError if the rule is invalid.
func CheckRule(r wire.ItemRule) error {
	switch {
	case len(r.Items) > maxRuleItems:
		return invalid("items", "must have at most %d entries", maxRuleItems)
	case len(r.Prefixes) > maxPrefixes:
		return invalid("prefixes", "must have at most %d entries", maxPrefixes)
	case len(r.Models) > MaxModels:
		return invalid("models", "must have at most %d entries", MaxModels)
	case r.Only && len(r.Items)+len(r.Prefixes) == 0:
		return invalid("only", "requires items or prefixes, because the rule would otherwise exclude every item")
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
			return invalid(field, "must each be 1 to %d bytes without control characters, but entry %d is not", maxItemBytes, i+1)
		}
	}
	return nil
}

// Barred records, for each item of a model, whether a rule excludes the item. A nil value excludes nothing.
type Barred []bool

func (b Barred) has(item int32) bool { return b != nil && b[item] }

// Bar returns the items of m that the rules exclude, where name is the model's name.
func (m *Model) Bar(name string, rules []wire.ItemRule) Barred {
	barred, listed := make(Barred, len(m.Items)), make([]bool, len(m.Items))
	for _, r := range rules {
		if len(r.Models) > 0 && !slices.Contains(r.Models, name) {
			continue
		}
		clear(listed)
		for _, item := range r.Items {
			if index, ok := m.indexByItem[item]; ok {
				listed[index] = true
			}
		}
		for index, item := range m.Items {
			matches := listed[index] || slices.ContainsFunc(r.Prefixes, func(p string) bool { return strings.HasPrefix(item, p) })
			barred[index] = barred[index] || matches != r.Only
		}
	}
	return barred
}
