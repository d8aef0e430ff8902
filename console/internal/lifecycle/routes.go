// Package lifecycle serves the pages that start, pause, ship and stop an experiment, and the forms for its approvals
// and conclusions.
package lifecycle

import "github.com/xpd-platform/xpd/console/internal/web"

// Routes returns the routes for state transitions, approvals and conclusions.
func Routes() map[string]web.Handler {
	return map[string]web.Handler{
		"GET experiments/{key}/steps/{step}":  serveStepForm,
		"POST experiments/{key}/steps/{step}": takeStep,
		"POST experiments/{key}/agreement":    changeApproval,
		"POST experiments/{key}/conclusion":   changeConclusion,
	}
}
