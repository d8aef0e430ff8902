// Package inbox serves the page that lists and decides everything that waits for approval: versions of experiments, proposed
// changes of flags, and change requests.
package inbox

import "github.com/xpd-platform/xpd/console/internal/web"

// Routes returns the routes of the inbox. The inbox is also served at the URL of the former page for change requests.
func Routes() map[string]web.Handler {
	return map[string]web.Handler{
		"GET approvals":        serveInbox,
		"POST approvals":       serveInbox,
		"GET approvals/count":  serveCount,
		"GET change-requests":  serveInbox,
		"POST change-requests": serveInbox,
	}
}
