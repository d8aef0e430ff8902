package experiment

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Clashes warns of each of the others that runs and may set a value for the same units as e. Only
// one of the two is shown, while both count the unit. Those of one layer exclude each other, and
// layers of two domains are taken to have different units.
func (e *Experiment) Clashes(others []Experiment, layers []Layer) []string {
	if !e.State.OwnsSlots() || len(e.Slots) == 0 {
		return nil
	}
	domain := func(layer string) string {
		if i := slices.IndexFunc(layers, func(l Layer) bool { return l.Key == layer }); i >= 0 && layers[i].Domain != EveryoneDomain {
			return layers[i].Domain
		}
		return ""
	}
	var out []string
	for _, o := range others {
		mine, theirs := domain(e.Layer), domain(o.Layer)
		if !o.State.Live() || o.Layer == e.Layer || mine != "" && theirs != "" && mine != theirs {
			continue
		}
		names := slices.DeleteFunc(e.valueNames(), func(name string) bool { return !slices.Contains(o.valueNames(), name) })
		slots := 0
		for _, r := range o.Slots {
			slots += r.To - r.From
		}
		if len(names) == 0 || slots == 0 {
			continue
		}
		out = append(out, fmt.Sprintf("treatments: %s sets %s too, for up to %s %% of the units of %s; they are shown one value and count in both: put the two in one layer",
			o.Key, strings.Join(names, ", "), strconv.FormatFloat(100*float64(slots)/SlotCount, 'f', -1, 64), e.Key))
	}
	slices.Sort(out)
	return out
}

// valueNames returns those that any treatment sets.
func (d Definition) valueNames() []string {
	var names []string
	for _, t := range d.Treatments {
		for name := range t.Values {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
