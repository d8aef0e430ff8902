// Package sdks serves the SDK set-up page with its example code, and the page of SDK leases.
package sdks

import "github.com/xpd-platform/xpd/console/internal/web"

// Routes returns the routes for the SDK set-up and SDK leases.
func Routes() map[string]web.Handler {
	return map[string]web.Handler{
		"GET leases":         leasesPage,
		"POST leases":        endLease,
		"GET setup":          serveSetup,
		"GET setup/received": serveReceivedNames,
	}
}
