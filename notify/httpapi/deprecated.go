package httpapi

import (
	"encoding/json"
	"log/slog"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/internal/access"
)

// Routes returns a function that adds the routes to a router.
//
// Deprecated: Use Table.
func Routes(c Courier, guard *access.Guard, logger *slog.Logger) func(chi.Router) {
	return Table(c, guard, logger).Mount
}

// OpenAPI describes the routes.
//
// Deprecated: Use Table.
func OpenAPI() json.RawMessage { return openAPI }
