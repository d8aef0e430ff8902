// Package experimentpage serves the page of one experiment with its tabs, notes and share links. It also serves the
// results of holdouts and the time series, which use the same parts.
package experimentpage

import "github.com/xpd-platform/xpd/console/internal/web"

// Routes returns the routes of an experiment's tabs, of share links, of holdout results and of time series.
func Routes() map[string]web.Handler {
	return map[string]web.Handler{
		"GET figures":                     serveSeries,
		"GET figures/series.csv":          serveSeriesCSV,
		"GET experiments/{key}":           serveExperiment,
		"GET experiments/{key}/breakdown": serveBreakdown,
		"POST experiments/{key}/notes":    changeNotes,
		"GET domains/{key}/result":        serveHoldoutResult,
		"GET experiments/{key}/history":   serveHistory,
		"GET experiments/{key}/links":     linksPage,
		"POST experiments/{key}/links":    changeLinks,
		"GET shared":                      serveSharedResult,
	}
}
