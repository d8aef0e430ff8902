package applyplan

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/ownlayer"
)

// PlaceExperiments returns the experiments of want, each with the key of its layer. It also returns the layers that have to be
// created for the experiments that name no layer. Call it before a set is merged or planned.
func PlaceExperiments(have Cluster, want wire.DefinitionSet) (placed []wire.DeclaredExperiment, newLayers []wire.LayerDefinition, err error) {
	known := combineDefinitions(have, want)
	stored := indexByKey(have.Experiments, func(e experiment.Experiment) string { return e.Key })
	layers := indexByKey(have.Layers, func(l experiment.Layer) string { return l.Key })
	for _, e := range want.Experiments {
		switch old, exists := stored[e.Key]; {
		case e.Layer != "":
		case exists:
			if e.Definition, err = ownlayer.Keep(e.Definition, layers[old.Layer]); err != nil {
				return nil, nil, fmt.Errorf("experiment %s: %w", e.Key, err)
			}
		default:
			l, isNew := ownlayer.Choose(e.Definition, known)
			if isNew {
				known.Layers = append(known.Layers, l)
				newLayers = append(newLayers, wire.LayerDefinition{Key: l.Key, UnitType: l.UnitType, Domain: l.Domain})
			}
			e.Definition = ownlayer.Place(e.Definition, l.Key)
			known.Experiments = append(known.Experiments, experiment.Experiment{Definition: e.Definition})
		}
		placed = append(placed, e)
	}
	return placed, newLayers, nil
}

// combineDefinitions returns the layers, flags and experiments that are declared, followed by those that are stored.
func combineDefinitions(have Cluster, want wire.DefinitionSet) (all experiment.Definitions) {
	for _, l := range want.Layers {
		all.Layers = append(all.Layers, convertLayer(l))
	}
	for _, f := range want.Flags {
		all.Flags = append(all.Flags, experiment.FeatureFlag{FlagDefinition: f})
	}
	for _, f := range have.Flags {
		all.Flags = append(all.Flags, f.FeatureFlag)
	}
	for _, e := range want.Experiments {
		all.Experiments = append(all.Experiments, experiment.Experiment{Definition: e.Definition})
	}
	all.Layers, all.Experiments = slices.Concat(all.Layers, have.Layers), slices.Concat(all.Experiments, have.Experiments)
	return all
}
