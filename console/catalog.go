package console

import (
	"context"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// catalog holds all layers, experiments, domains, shared metrics and received names, as context for a form.
type catalog struct {
	layers      []client.Layer
	experiments []client.Experiment
	domains     []experiment.Domain
	shared      []experiment.SharedMetric
	choices     formChoices
}

func loadCatalog(ctx context.Context, v *visit) (s catalog, err error) {
	if s.layers, err = v.api.Layers(ctx); err != nil {
		return s, err
	}
	if s.domains, err = v.api.Targets().Domains(ctx); err != nil {
		return s, err
	}
	if s.shared, err = v.api.SharedMetrics().List(ctx); err != nil {
		return s, err
	}
	s.choices = loadChoices(ctx, v)
	s.experiments, err = v.api.Experiments(ctx, "")
	return s, err
}

// layer returns the layer with the given key, or the zero Layer.
func (s catalog) layer(key string) client.Layer {
	if i := slices.IndexFunc(s.layers, func(l client.Layer) bool { return l.Key == key }); i >= 0 {
		return s.layers[i]
	}
	return client.Layer{}
}

// hasPrerequisiteOf reports whether a layer contains a prerequisite of d, in which case d cannot be in that layer.
func (s catalog) hasPrerequisiteOf(d experiment.Definition, layer string) bool {
	return slices.ContainsFunc(s.experiments, func(e client.Experiment) bool {
		return e.Layer == layer && slices.ContainsFunc(d.Requires, func(r experiment.Requirement) bool { return r.Experiment == e.Key })
	})
}
