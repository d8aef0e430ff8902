package httpapi

import (
	"errors"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/route"
)

func encodeLayer(l experiment.Layer) wire.Layer {
	return wire.Layer{Key: l.Key, UnitType: l.UnitType, Domain: l.Domain, CreatedAt: l.CreatedAt}
}

func (s *server) listLayers(r *route.Request) (wire.Layers, error) {
	layers, err := s.Layers.Layers(r.Context())
	out := wire.Layers{Layers: make([]wire.Layer, len(layers))}
	for i, l := range layers {
		out.Layers[i] = encodeLayer(l)
	}
	return out, err
}

func (s *server) getLayer(r *route.Request, key string) (wire.Layer, error) {
	l, err := s.Layers.Layer(r.Context(), key)
	return encodeLayer(l), err
}

// createLayer returns 201, or 200 if an identical layer exists.
func (s *server) createLayer(r *route.Request, req wire.LayerDefinition) (wire.Layer, error) {
	want := experiment.Layer{Key: req.Key, UnitType: req.UnitType, Domain: req.Domain}
	if err := want.Validate(); err != nil {
		return wire.Layer{}, err
	}
	got, err := s.Layers.CreateLayer(r.Context(), want)
	if errors.Is(err, experiment.ErrExists) {
		r.Status = http.StatusOK
		if got, err = s.Layers.Layer(r.Context(), want.Key); err == nil && (got.UnitType != want.UnitType || got.Domain != want.Domain) {
			err = experiment.ErrExists
		}
	}
	if err != nil {
		return wire.Layer{}, err
	}
	if experiment.NoteOf(r.Context()).DryRun {
		r.Status = http.StatusOK
		return encodeLayer(got), nil
	}
	r.ResponseHeader.Set("Location", "/v1/layers/"+url.PathEscape(got.Key))
	return encodeLayer(got), nil
}
