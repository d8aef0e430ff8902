// Package ownlayer chooses the layer of an experiment whose definition names none. Such an experiment has a layer of its own, so it
// overlaps with all other experiments. The stored definition names the layer like any other definition.
package ownlayer

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

const (
	defaultUnitType = "user"
	maxStemLength   = 60 // leaves space in a layer's key for a numeric suffix
)

// Choose returns the own layer of the new experiment d, and reports whether the caller has to create the layer. The layer has the key of
// the experiment, or that key with a numeric suffix. Choose reuses a matching layer without experiments, such as the layer of a deleted draft.
func Choose(d experiment.Definition, existing experiment.Definitions) (_ experiment.Layer, isNew bool) {
	want := Describe(d, existing.Flags)
	for n := 1; ; n++ {
		want.Key = formatKey(d.Key, n)
		i := slices.IndexFunc(existing.Layers, func(l experiment.Layer) bool { return l.Key == want.Key })
		if i < 0 {
			return want, true
		}
		isUsed := slices.ContainsFunc(existing.Experiments, func(e experiment.Experiment) bool { return e.Layer == want.Key })
		if l := existing.Layers[i]; !isUsed && l.UnitType == want.UnitType && isInDomain(l, want.Domain) {
			return l, false
		}
	}
}

// Describe returns the unit type and the domain of the own layer of d, as a layer without a key.
func Describe(d experiment.Definition, flags []experiment.FeatureFlag) experiment.Layer {
	unitType := d.LayerUnitType
	for _, f := range flags {
		setsFlag := func(t experiment.Treatment) bool { return t.Values[f.Key] != experiment.Value{} }
		if unitType == "" && slices.ContainsFunc(d.Treatments, setsFlag) {
			unitType = f.UnitType
		}
	}
	return experiment.Layer{UnitType: cmp.Or(unitType, defaultUnitType), Domain: d.LayerDomain}
}

// Keep returns d in the layer l of the existing experiment. It returns an *experiment.InvalidError if d cannot mean l, because an
// experiment never changes its layer.
func Keep(d experiment.Definition, l experiment.Layer) (experiment.Definition, error) {
	refuse := func(field, format string, args ...any) (experiment.Definition, error) {
		return d, &experiment.InvalidError{Field: field, Reason: fmt.Sprintf(format, args...)}
	}
	switch {
	case !isKeyFor(l.Key, d.Key):
		return refuse("layer", "is required, because the experiment was created in the layer %s: set layer and slots", l.Key)
	case d.LayerUnitType != "" && d.LayerUnitType != l.UnitType:
		return refuse("unit_type", "cannot be changed from %q: create another experiment", l.UnitType)
	case !isInDomain(l, d.LayerDomain):
		return refuse("domain", "cannot be changed: set it to %q, or create another experiment", cmp.Or(l.Domain, experiment.EveryoneDomain))
	}
	return Place(d, l.Key), nil
}

// Place returns d in the layer with the given key.
func Place(d experiment.Definition, layer string) experiment.Definition {
	d.Layer, d.LayerUnitType, d.LayerDomain = layer, "", ""
	return d
}

func isInDomain(l experiment.Layer, domain string) bool {
	return cmp.Or(l.Domain, experiment.EveryoneDomain) == cmp.Or(domain, experiment.EveryoneDomain)
}

// formatKey returns the nth candidate for the key of an experiment's own layer, counting from 1.
func formatKey(experimentKey string, n int) string {
	if n == 1 {
		return experimentKey
	}
	return fmt.Sprintf("%.*s_%d", maxStemLength, experimentKey, n)
}

// isKeyFor reports whether layerKey is one of the candidates of formatKey.
func isKeyFor(layerKey, experimentKey string) bool {
	n, _ := strconv.Atoi(layerKey[strings.LastIndex(layerKey, "_")+1:])
	return layerKey == experimentKey || n > 1 && layerKey == formatKey(experimentKey, n)
}
