// Package pipelines serves the pages about data that enters or leaves xpd in the background: feeds, SQL tracking and
// sinks.
package pipelines

import "github.com/xpd-platform/xpd/console/internal/web"

// Routes returns the routes for feeds, sinks and SQL tracking.
func Routes() map[string]web.Handler {
	return map[string]web.Handler{
		"GET sinks":         serveSinks,
		"GET tracking":      serveTracking,
		"POST sinks":        changeSink,
		"GET feeds":         feedsPage,
		"GET feeds/{name}":  feedPage,
		"POST feeds/{name}": changeFeed,
	}
}
