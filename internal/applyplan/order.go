package applyplan

import (
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// orderDomains puts each domain after its parent, and after the siblings whose slots it takes. have holds the cluster's domains.
func orderDomains(want []experiment.Domain, have map[string]experiment.Domain) []experiment.Domain {
	return sortByDependency(want, func(d, other *experiment.Domain) bool {
		old := have[other.Key]
		return other.Key == d.Parent || old.Parent == d.Parent && shareSlots(d.Slots, old.Slots)
	})
}

// orderExperiments puts each experiment after the experiments whose slots it takes, and after the prerequisites that the cluster
// lacks, wholly or in a required treatment. have holds the cluster's experiments.
func orderExperiments(want []wire.DeclaredExperiment, have map[string]experiment.Experiment) []wire.DeclaredExperiment {
	return sortByDependency(want, func(e, other *wire.DeclaredExperiment) bool {
		old, exists := have[other.Key]
		isMissing := func(key string) bool {
			return !slices.ContainsFunc(old.Treatments, func(t experiment.Treatment) bool { return t.Key == key })
		}
		for _, r := range e.Requires {
			if r.Experiment == other.Key && (!exists || slices.ContainsFunc(r.Treatments, isMissing)) {
				return true
			}
		}
		if old.Layer != e.Layer || !old.State.OwnsSlots() || !shareSlots(e.Slots, old.Slots) {
			return false
		}
		current, exists := have[e.Key]
		return !exists || current.State.OwnsSlots()
	})
}

func shareSlots(a, b []experiment.SlotRange) bool {
	return slices.ContainsFunc(a, func(x experiment.SlotRange) bool {
		return slices.ContainsFunc(b, func(y experiment.SlotRange) bool { return x.From < y.To && y.From < x.To })
	})
}

// sortByDependency moves the items that an item needs in front of that item, and otherwise keeps the order. It breaks a cycle
// at any point, and leaves the error to the cluster.
func sortByDependency[T any](items []T, needs func(item, other *T) bool) []T {
	sorted, visited := make([]T, 0, len(items)), make([]bool, len(items))
	var visit func(i int)
	visit = func(i int) {
		visited[i] = true
		for j := range items {
			if !visited[j] && needs(&items[i], &items[j]) {
				visit(j)
			}
		}
		sorted = append(sorted, items[i])
	}
	for i := range items {
		if !visited[i] {
			visit(i)
		}
	}
	return sorted
}
