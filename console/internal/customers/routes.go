// Package customers serves the pages about single users of the application: the user lookup, an experiment's testers,
// and excluded users.
package customers

import "github.com/xpd-platform/xpd/console/internal/web"

// Routes returns the routes for the user lookup, testers and excluded users.
func Routes() map[string]web.Handler {
	return map[string]web.Handler{
		"GET customers":                  serveCustomer,
		"GET excluded":                   serveExcludedUnits,
		"POST excluded":                  serveExcludedUnits,
		"GET experiments/{key}/testers":  serveTesters,
		"POST experiments/{key}/testers": serveTesters,
	}
}
