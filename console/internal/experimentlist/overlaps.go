package experimentlist

import (
	"maps"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
)

// overlap is something that several experiments share, such as a layer, a parameter or a goal.
type overlap struct {
	What  display.Label // the shared object
	Keys  []string      // the keys of the experiments that share it
	More  int           // the number of experiments that Keys omits
	Means string        // the consequence of the overlap
}

// findOverlaps returns the overlaps between the experiments, with the harmful overlaps first.
func findOverlaps(rows []summaryRow, layers []client.Layer) (out []overlap) {
	values, inLayer, goals, pairs := map[string][]string{}, map[string][]string{}, map[string][]string{}, map[string][]string{}
	layerOf := map[string]string{}
	var overlaps []overlap
	for _, s := range rows {
		layerOf[s.Key], inLayer[s.Layer] = s.Layer, append(inLayer[s.Layer], s.Key)
	}
	for _, s := range rows {
		indexParameters(values, unitType(layers, s.Layer), s)
		if i := slices.IndexFunc(s.Metrics, experiment.Metric.IsGoal); i >= 0 {
			goals[s.Metrics[i].Title()] = append(goals[s.Metrics[i].Title()], s.Key)
		}
		if s.Gist == nil {
			continue
		}
		for _, other := range s.Gist.Disturbed { // the experiments that have an interaction effect with s
			pair := []string{min(s.Key, other), max(s.Key, other)}
			pairs[strings.Join(pair, " ")] = pair
		}
		if others := slices.DeleteFunc(slices.Clone(s.Gist.Overlaps), func(key string) bool { return layerOf[key] == "" }); len(others) > 0 {
			overlaps = append(overlaps, newOverlap(display.Label{Class: "none", Sign: "∩", Text: "Users of " + s.Title()}, others, "Some of its users are also in these experiments."))
		}
	}
	group := func(by map[string][]string, describe func(name string, keys []string) (display.Label, string)) {
		for _, name := range slices.Sorted(maps.Keys(by)) {
			if shared, consequence := describe(name, by[name]); len(by[name]) > 1 && consequence != "" {
				out = append(out, newOverlap(shared, by[name], consequence))
			}
		}
	}
	group(pairs, func(string, []string) (display.Label, string) {
		return display.Label{Class: "bad", Sign: "⚠", Text: "Interaction effect"},
			"The effect of one experiment depends on the treatment in the other. Run them in one layer, or as factors of one experiment."
	})
	group(values, func(parameter string, keys []string) (display.Label, string) {
		if !slices.ContainsFunc(keys, func(key string) bool { return layerOf[key] != layerOf[keys[0]] }) {
			return display.Label{}, ""
		}
		unit, name, _ := strings.Cut(parameter, " ")
		return display.Label{Class: "warning", Sign: "!", Text: "Parameter " + name},
			display.SentenceCase(words.Plural(unit)) + " who are in several of these experiments get the value from only one, and are not counted in the others."
	})
	group(inLayer, func(name string, _ []string) (display.Label, string) {
		return display.Label{Class: "none", Sign: "▤", Text: "Layer " + name}, "These experiments share the layer's traffic and are mutually exclusive."
	})
	group(goals, func(name string, _ []string) (display.Label, string) {
		return display.Label{Class: "none", Sign: "◎", Text: "Goal " + name}, "These experiments have the same first goal, so their effects on it may not add up."
	})
	return append(out, overlaps...)
}

func newOverlap(shared display.Label, keys []string, consequence string) overlap {
	const maxKeys = 8 // limits the length of a table cell
	return overlap{shared, keys[:min(maxKeys, len(keys))], max(0, len(keys)-maxKeys), consequence}
}

// indexParameters adds the experiment's key to values for each parameter that it sets. The map's keys are "UNIT_TYPE
// PARAMETER".
func indexParameters(values map[string][]string, unit string, s summaryRow) {
	for _, t := range s.Treatments {
		for name := range t.Values {
			if parameter := unit + " " + name; !slices.Contains(values[parameter], s.Key) {
				values[parameter] = append(values[parameter], s.Key)
			}
		}
	}
}
