package httpapi

import (
	"encoding/json"
	"log/slog"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
)

// ImportRoutes returns a group of routes for Options.Extra.
//
// Deprecated: Set Options.Importer.
func ImportRoutes(importer Importer, guard *access.Guard, now func() time.Time, logger *slog.Logger) func(chi.Router) {
	return newTable(listImportRoutes(importer, now), guard, logger).Mount
}

// ImportOpenAPI returns an empty document.
//
// Deprecated: New describes all routes of this package.
func ImportOpenAPI() json.RawMessage { return json.RawMessage("{}") }

// DataRoutes returns a group of routes for Options.Extra.
//
// Deprecated: Set Options.Data.
func DataRoutes(data Data, guard *access.Guard, logger *slog.Logger) func(chi.Router) {
	return newTable(listDataRoutes(data, nil, logger), guard, logger).Mount
}

// DataOpenAPI returns an empty document.
//
// Deprecated: New describes all routes of this package.
func DataOpenAPI() json.RawMessage { return json.RawMessage("{}") }

// TargetRoutes returns a group of routes for Options.Extra.
//
// Deprecated: Set Options.Targets.
func TargetRoutes(targets Targets, guard *access.Guard, logger *slog.Logger) func(chi.Router) {
	return newTable(listTargetRoutes(targets, logger), guard, logger).Mount
}

// TargetOpenAPI returns an empty document.
//
// Deprecated: New describes all routes of this package.
func TargetOpenAPI() json.RawMessage { return json.RawMessage("{}") }

// AliasRoutes returns a group of routes for Options.Extra.
//
// Deprecated: Set Options.Aliaser.
func AliasRoutes(aliases Aliaser, guard *access.Guard, logger *slog.Logger) func(chi.Router) {
	return newTable(listAliasRoutes(aliases), guard, logger).Mount
}

// AliasOpenAPI returns an empty document.
//
// Deprecated: New describes all routes of this package.
func AliasOpenAPI() json.RawMessage { return json.RawMessage("{}") }

// LeaseRoutes returns a group of routes for Options.Extra.
//
// Deprecated: Set Options.Leaser.
func LeaseRoutes(leases Leaser, guard *access.Guard, logger *slog.Logger) func(chi.Router) {
	return newTable(listLeaseRoutes(leases, guard, logger), guard, logger).Mount
}

// LeaseOpenAPI returns an empty document.
//
// Deprecated: New describes all routes of this package.
func LeaseOpenAPI() json.RawMessage { return json.RawMessage("{}") }

// RightsRoutes returns a group of routes for Options.Extra.
//
// Deprecated: Set Options.Reviews.
func RightsRoutes(reviews Reviews, links Links, guard *access.Guard, now func() time.Time, logger *slog.Logger) func(chi.Router) {
	return newTable(listReviewRoutes(reviews, links, now, logger), guard, logger).Mount
}

// RightsOpenAPI returns an empty document.
//
// Deprecated: New describes all routes of this package.
func RightsOpenAPI() json.RawMessage { return json.RawMessage("{}") }

// Classify maps an error of package experiment to an HTTP problem. It returns nil for other errors.
//
// Deprecated: The route tables map errors themselves.
func Classify(err error) *problem.Problem { return problem.Classify(err) }
