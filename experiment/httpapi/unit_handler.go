package httpapi

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
)

// UnitStore is the store behind the routes that an application calls.
type UnitStore interface {
	Assigner
	Recorder
	Aliaser
	// UnitTypes returns the unit types of all layers. A request with another unit type gets a warning.
	UnitTypes() []string
}

// UnitHandler serves treatments, exposures, events and aliases from any store. It requires no token.
func UnitHandler(store UnitStore) http.Handler {
	logger, registry := slog.New(slog.DiscardHandler), prometheus.NewRegistry()
	guard := access.New(access.Options{Logger: logger, Registry: registry})
	api := New(Options{
		Assigner: store, Recorder: store, UnitTypes: store.UnitTypes, Guard: guard, Metrics: http.NotFoundHandler(), Logger: logger, Registry: registry,
		Aliaser: store, Leaser: emptyLeases{},
	})
	mux := http.NewServeMux()
	for _, route := range []string{
		"POST /v1/treatments", "POST /v1/treatments/batch", "POST /v1/exposures", "POST /v1/events", "POST /v1/aliases", "PUT /v1/leases/{id}", "GET /healthz",
	} {
		mux.HandleFunc(route, func(w http.ResponseWriter, r *http.Request) {
			// If the handler is called in process, the context may hold the routing state of the caller's chi router. Clear it.
			api.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), chi.RouteCtxKey, nil)))
		})
	}
	return mux
}

// emptyLeases grants SDK leases that cover no layers, so that SDKs evaluate nothing locally and send every request to the
// server. The embedded Leaser is nil, because UnitHandler serves only the route that calls Renew.
type emptyLeases struct{ Leaser }

func (emptyLeases) Renew(_ context.Context, _ [16]byte, r experiment.Renewal) (experiment.Grant, error) {
	g := experiment.Grant{Now: time.Now(), Version: 1, Cursor: "none"}
	if r.Version != g.Version {
		g.Definitions = &experiment.Portable{}
	}
	return g, nil
}
