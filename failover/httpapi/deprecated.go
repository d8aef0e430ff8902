package httpapi

import (
	"encoding/json"
	"slices"

	"github.com/go-chi/chi/v5"
)

// New returns a function that adds all routes except those of backups and major upgrades to a router.
//
// Deprecated: Use Table.
func New(o Options) func(chi.Router) { return newTable(o, newServer(o).listCoreRoutes()).Mount }

// BackupRoutes returns a function that adds the routes of backups to a router.
//
// Deprecated: Use Table with Options.Repositories.
func BackupRoutes(o Options, repositories Repositories) func(chi.Router) {
	o.Repositories = repositories
	return newTable(o, newServer(o).listBackupRoutes()).Mount
}

// SurveyRoutes returns a function that adds the preflight check of major upgrades to a router.
//
// Deprecated: Use Table with Options.Surveyor.
func SurveyRoutes(o Options, agent any) func(chi.Router) {
	o.Surveyor, _ = agent.(Surveyor)
	return newTable(o, newServer(o).listPreflightRoutes()).Mount
}

// UpgradeRoutes returns a function that adds the routes of major upgrades to a router.
//
// Deprecated: Use Table with Options.Upgrades.
func UpgradeRoutes(o Options, source UpgradeSource) func(chi.Router) {
	o.Upgrades = source
	return newTable(o, newServer(o).listUpgradeRoutes()).Mount
}

// OpenAPI describes all routes of this package.
//
// Deprecated: Use Table.
func OpenAPI() json.RawMessage { return slices.Clone(openAPI) }

// BackupOpenAPI returns an empty document, because OpenAPI describes the routes of backups.
//
// Deprecated: Use Table.
func BackupOpenAPI() json.RawMessage { return json.RawMessage("{}") }

// SurveyOpenAPI returns an empty document, because OpenAPI describes the preflight check.
//
// Deprecated: Use Table.
func SurveyOpenAPI() json.RawMessage { return json.RawMessage("{}") }

// UpgradeOpenAPI returns an empty document, because OpenAPI describes the routes of major upgrades.
//
// Deprecated: Use Table.
func UpgradeOpenAPI() json.RawMessage { return json.RawMessage("{}") }
