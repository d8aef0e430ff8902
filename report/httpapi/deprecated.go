package httpapi

import (
	"context"
	"encoding/json"
	"log/slog"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/report"
)

// Reporter computes a report with the default settings.
//
// Deprecated: Use Service.
type Reporter interface {
	Report(ctx context.Context, experimentKey string) (report.Report, error)
}

// Routes returns a function that adds the report route, and each other group of routes whose methods r has.
//
// Deprecated: Use Table.
func Routes(r Reporter, guard *access.Guard, logger *slog.Logger) func(chi.Router) {
	builder, ok := r.(reportBuilder)
	if !ok {
		builder = defaultBuilder(r.Report)
	}
	return newTable(guard, logger, reportRoutes(builder),
		listSupported(r, analysisRoutes), listSupported(r, summaryRoutes), listSupported(r, noteRoutes), listSupported(r, maintenanceRoutes)).Mount
}

// defaultBuilder is a reportBuilder that ignores the settings.
type defaultBuilder func(ctx context.Context, key string) (report.Report, error)

func (build defaultBuilder) ReportWith(ctx context.Context, key string, _ report.Settings) (report.Report, error) {
	return build(ctx, key)
}

// listSupported returns the result of listRoutes if reporter implements the interface I, and otherwise nil.
func listSupported[I any](reporter any, listRoutes func(I) []route.Route) []route.Route {
	if implementation, ok := reporter.(I); ok {
		return listRoutes(implementation)
	}
	return nil
}

// ArchiveRoutes returns a function that adds the routes of the event archive.
//
// Deprecated: Use Table.
func ArchiveRoutes(a report.Archive, guard *access.Guard, logger *slog.Logger) func(chi.Router) {
	return newTable(guard, logger, archiveRoutes(a)).Mount
}

// OpenAPI describes all routes of this package.
//
// Deprecated: Use Table.
func OpenAPI() json.RawMessage { return openAPI }

// ArchiveOpenAPI returns an empty document, because OpenAPI covers the event archive.
//
// Deprecated: Use Table.
func ArchiveOpenAPI() json.RawMessage { return json.RawMessage("{}") }
