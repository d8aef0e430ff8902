package httpapi

import (
	"encoding/json"

	"github.com/go-chi/chi/v5"
)

// Routes returns a function that adds the routes to a router.
//
// Deprecated: Use Table.
func Routes(o Options) func(chi.Router) { return Table(o).Mount }

// OpenAPI describes the routes.
//
// Deprecated: Use Table.
func OpenAPI() json.RawMessage { return openAPI }
