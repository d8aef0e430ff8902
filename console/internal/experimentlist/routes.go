// Package experimentlist serves the list of experiments with a summary of each result, and the outcomes of last year's
// experiments.
package experimentlist

import "github.com/xpd-platform/xpd/console/internal/web"

// Routes returns the routes of the pages that list experiments.
func Routes() map[string]web.Handler {
	return map[string]web.Handler{
		"GET experiments":               serveExperiments,
		"GET experiments/{key}/summary": serveSummary,
		"GET overview":                  serveOverview,
		"GET overview/lessons":          serveLessons,
	}
}
