package httpapi

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/tuning"
	"github.com/xpd-platform/xpd/tuning/activity"
	"github.com/xpd-platform/xpd/tuning/checks"
	"github.com/xpd-platform/xpd/tuning/queries"
)

// Routes returns a function that adds the route /v1/node-facts.
//
// Deprecated: Use Table.
func Routes(read func(ctx context.Context) (tuning.Facts, error), guard *access.Guard, logger *slog.Logger) func(chi.Router) {
	return mountOnly("getNodeFacts", Options{Facts: read, Guard: guard, Logger: logger})
}

// StatisticsRoutes returns a function that adds the route /v1/node-statistics.
//
// Deprecated: Use Table.
func StatisticsRoutes(read func(ctx context.Context) (checks.Facts, error), guard *access.Guard, logger *slog.Logger) func(chi.Router) {
	return mountOnly("getNodeStatistics", Options{Statistics: read, Guard: guard, Logger: logger})
}

// QueriesRoutes returns a function that adds the route /v1/node-queries.
//
// Deprecated: Use Table.
func QueriesRoutes(read func(ctx context.Context) (queries.Report, error), guard *access.Guard, logger *slog.Logger) func(chi.Router) {
	return mountOnly("getNodeQueries", Options{Queries: read, Guard: guard, Logger: logger})
}

// ActivityRoutes returns a function that adds the route /v1/node-activity.
//
// Deprecated: Use Table.
func ActivityRoutes(read func(ctx context.Context) (activity.Node, error), guard *access.Guard, logger *slog.Logger) func(chi.Router) {
	return mountOnly("getNodeActivity", Options{Activity: read, Guard: guard, Logger: logger})
}

// mountOnly returns a function that adds only the route with the OpenAPI operation ID id.
func mountOnly(id string, o Options) func(chi.Router) {
	t := Table(o)
	t.Routes = slices.DeleteFunc(t.Routes, func(r route.Route) bool { return r.ID != id })
	return t.Mount
}

// OpenAPI describes all routes of this package.
//
// Deprecated: Use Table.
func OpenAPI() json.RawMessage { return openAPI }

// StatisticsOpenAPI returns an empty document, because OpenAPI covers the route.
//
// Deprecated: Use Table.
func StatisticsOpenAPI() json.RawMessage { return json.RawMessage("{}") }

// QueriesOpenAPI returns an empty document, because OpenAPI covers the route.
//
// Deprecated: Use Table.
func QueriesOpenAPI() json.RawMessage { return json.RawMessage("{}") }

// ActivityOpenAPI returns an empty document, because OpenAPI covers the route.
//
// Deprecated: Use Table.
func ActivityOpenAPI() json.RawMessage { return json.RawMessage("{}") }
