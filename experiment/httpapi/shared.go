package httpapi

import (
	"context"
	"net/http"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/problem"
)

// SharedMetrics are Targets that keep the metrics which experiments share. A change fails with
// experiment.ErrConflict if the version is not the current one; 0 stands for any.
type SharedMetrics interface {
	SharedMetrics(ctx context.Context) ([]experiment.SharedMetric, error)
	PutSharedMetric(ctx context.Context, m experiment.SharedMetric, version int64) (experiment.SharedMetric, error)
	DeleteSharedMetric(ctx context.Context, key string, version int64) error
}

type sharedServer struct{ kept SharedMetrics }

func (s sharedServer) routes(r chi.Router, handle handling) {
	r.Get("/v1/metrics", handle(s.list))
	r.Get("/v1/metrics/{key}", handle(s.get))
	r.Put("/v1/metrics/{key}", handle(s.put))
	r.Delete("/v1/metrics/{key}", handle(s.remove))
}

type sharedAnswer struct {
	Metrics []experiment.SharedMetric `json:"metrics"`
}

func (s sharedServer) list(w http.ResponseWriter, r *http.Request) error {
	all, err := s.kept.SharedMetrics(r.Context())
	if err != nil {
		return err
	}
	return problem.WriteJSON(w, http.StatusOK, sharedAnswer{append([]experiment.SharedMetric{}, all...)})
}

func (s sharedServer) get(w http.ResponseWriter, r *http.Request) error {
	all, err := s.kept.SharedMetrics(r.Context())
	if err != nil {
		return err
	}
	return writeNamed(w, r, all, func(m experiment.SharedMetric) (string, int64) { return m.Key, m.Version })
}

func (s sharedServer) put(w http.ResponseWriter, r *http.Request) error {
	var m experiment.SharedMetric
	version, err := readNamed(w, r, &m, &m.Key)
	if err != nil {
		return err
	}
	if m, err = s.kept.PutSharedMetric(r.Context(), m, version); err != nil {
		return err
	}
	return writeStored(w, r, m.Version, m)
}

func (s sharedServer) remove(w http.ResponseWriter, r *http.Request) error {
	key, err := KeyParam(r)
	if err != nil {
		return err
	}
	version, err := ifMatch(r)
	if err != nil {
		return err
	}
	if err := s.kept.DeleteSharedMetric(r.Context(), key, version); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
