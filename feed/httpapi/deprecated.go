package httpapi

import (
	"encoding/json"
	"log/slog"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/feed/loader"
	"github.com/xpd-platform/xpd/internal/access"
)

// Routes returns a function that adds the routes to a router.
//
// Deprecated: Use Table.
func Routes(store loader.Store, guard *access.Guard, log *slog.Logger) func(chi.Router) {
	return Table(store, guard, log).Mount
}

// OpenAPI describes the routes.
//
// Deprecated: Use Table.
func OpenAPI() json.RawMessage { return openAPI }
