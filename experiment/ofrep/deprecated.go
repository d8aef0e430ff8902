package ofrep

import (
	"encoding/json"

	"github.com/go-chi/chi/v5"
)

// Routes adds the routes to a router.
//
// Deprecated: Use [Server.Table].
func (s *Server) Routes(r chi.Router) { s.Table().Mount(r) }

// OpenAPI describes the routes.
//
// Deprecated: Use [Server.Table].
func OpenAPI() json.RawMessage { return openAPI }
