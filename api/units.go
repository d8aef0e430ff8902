package api

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/internal/access"
)

// UnitStore is what the routes that a shop calls need of a store.
type UnitStore interface {
	httpapi.Assigner
	httpapi.Recorder
	httpapi.Aliaser
	// UnitTypes is that of httpapi.Options.
	UnitTypes() []string
}

// UnitHandler serves treatments, exposures, events and aliases from another store than
// PostgreSQL, and asks nobody for a token.
func UnitHandler(store UnitStore) http.Handler {
	logger, registry := slog.New(slog.DiscardHandler), prometheus.NewRegistry()
	guard := access.New(access.Options{Logger: logger, Registry: registry})
	all := httpapi.New(httpapi.Options{
		Assigner: store, Recorder: store, UnitTypes: store.UnitTypes, Guard: guard, Metrics: http.NotFoundHandler(), Logger: logger, Registry: registry,
		Extra: func(r chi.Router) {
			r.Group(httpapi.AliasRoutes(store, guard, logger))
			r.Group(httpapi.LeaseRoutes(emptyLeases{}, guard, logger))
		},
		OpenAPI: []json.RawMessage{httpapi.AliasOpenAPI(), httpapi.LeaseOpenAPI()},
	})
	mux := http.NewServeMux()
	for _, route := range []string{
		"POST /v1/treatments", "POST /v1/treatments/batch", "POST /v1/exposures", "POST /v1/events", "POST /v1/aliases", "PUT /v1/leases/{id}", "GET /healthz",
	} {
		mux.HandleFunc(route, func(w http.ResponseWriter, r *http.Request) {
			// Without a network between them, the context may be that of the caller's own chi router.
			all.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), chi.RouteCtxKey, nil)))
		})
	}
	return mux
}

// emptyLeases hold no layer, so that their processes pass every question on. Only renewals are routed.
type emptyLeases struct{ httpapi.Leaser }

func (emptyLeases) Renew(_ context.Context, _ [16]byte, r experiment.Renewal) (experiment.Grant, error) {
	g := experiment.Grant{Now: time.Now(), Version: 1, Cursor: "none"}
	if r.Version != g.Version {
		g.Definitions = &experiment.Portable{}
	}
	return g, nil
}
