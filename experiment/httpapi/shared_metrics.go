package httpapi

import (
	"context"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/route"
)

// SharedMetrics is an optional interface of Targets that stores shared metrics. A change returns experiment.ErrConflict
// unless version is the current version or 0.
type SharedMetrics interface {
	SharedMetrics(ctx context.Context) ([]experiment.SharedMetric, error)
	PutSharedMetric(ctx context.Context, m experiment.SharedMetric, version int64) (experiment.SharedMetric, error)
	DeleteSharedMetric(ctx context.Context, key string, version int64) error
}

type sharedMetricServer struct{ store SharedMetrics }

func listSharedMetricRoutes(targets Targets) []route.Route {
	store, ok := targets.(SharedMetrics)
	s := sharedMetricServer{store}
	return disableUnless(ok, []route.Route{{
		Pattern: "GET /v1/metrics", ID: "listSharedMetrics", Summary: "List shared metrics",
		Access: route.Experiments(), Handler: route.NoBody(s.list),
	}, {
		Pattern: "GET /v1/metrics/{key}", ID: "getSharedMetric", Summary: "Get a shared metric",
		Access: route.Experiments(), Handler: route.NoBody(s.get), Responses: describeETag(),
	}, {
		Pattern: "PUT /v1/metrics/{key}", ID: "putSharedMetric", Summary: "Create or change a shared metric",
		Description: "A run keeps the definition with which it started.",
		Access:      route.Experiments(), Handler: route.Decoding[experiment.SharedMetric](s.put), Params: changeParams(ifMatchParam()), Responses: describeETag(),
	}, {
		Pattern: "DELETE /v1/metrics/{key}", ID: "deleteSharedMetric", Summary: "Delete a shared metric",
		Description: "Experiments keep their copies.",
		Access:      route.Experiments(), Handler: route.NoBody(withKey(s.remove)), Params: changeParams(ifMatchParam()),
	}})
}

func (s sharedMetricServer) list(r *route.Request) (wire.SharedMetrics, error) {
	metrics, err := s.store.SharedMetrics(r.Context())
	if err != nil {
		return wire.SharedMetrics{}, err
	}
	return wire.SharedMetrics{Metrics: append([]experiment.SharedMetric{}, metrics...)}, nil
}

func (s sharedMetricServer) get(r *route.Request) (experiment.SharedMetric, error) {
	metrics, err := s.store.SharedMetrics(r.Context())
	if err != nil {
		return experiment.SharedMetric{}, err
	}
	return findByPathKey(r, metrics, func(m experiment.SharedMetric) (string, int64) { return m.Key, m.Version })
}

func (s sharedMetricServer) put(r *route.Request) (experiment.SharedMetric, error) {
	var m experiment.SharedMetric
	version, err := readKeyedBody(r, &m, &m.Key)
	if err != nil {
		return experiment.SharedMetric{}, err
	}
	if m, err = s.store.PutSharedMetric(r.Context(), m, version); err != nil {
		return experiment.SharedMetric{}, err
	}
	setStoredETag(r, m.Version)
	return m, nil
}

func (s sharedMetricServer) remove(r *route.Request, key string) (route.None, error) {
	version, err := parseIfMatch(r.Request)
	if err != nil {
		return route.None{}, err
	}
	return route.None{}, s.store.DeleteSharedMetric(r.Context(), key, version)
}
