// Package inventory loads the existing definitions that a form refers to. It also finds the experiments that depend on
// a definition, and allocates free traffic slots.
package inventory

import (
	"context"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// Catalog holds all layers, experiments, domains, shared metrics and received names, as context for a form.
type Catalog struct {
	Layers      []client.Layer
	Experiments []client.Experiment
	Domains     []experiment.Domain
	Shared      []experiment.SharedMetric
	Choices     forms.Choices
}

// LoadCatalog fetches the catalog from the API.
func LoadCatalog(ctx context.Context, v *web.Visit) (s Catalog, err error) {
	if s.Layers, err = v.API.Layers(ctx); err != nil {
		return s, err
	}
	if s.Domains, err = v.API.Targets().Domains(ctx); err != nil {
		return s, err
	}
	if s.Shared, err = v.API.SharedMetrics().List(ctx); err != nil {
		return s, err
	}
	s.Choices = forms.LoadChoices(ctx, v)
	s.Experiments, err = v.API.Experiments(ctx, "")
	return s, err
}

// Layer returns the layer with the given key, or the zero Layer.
func (s Catalog) Layer(key string) client.Layer {
	if i := slices.IndexFunc(s.Layers, func(l client.Layer) bool { return l.Key == key }); i >= 0 {
		return s.Layers[i]
	}
	return client.Layer{}
}
