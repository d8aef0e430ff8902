package console

// sdkRoutes returns the routes for the SDK set-up and SDK leases.
func sdkRoutes() map[string]Handler {
	return map[string]Handler{
		"GET leases":         leasesPage,
		"POST leases":        endLease,
		"GET setup":          serveSetup,
		"GET setup/received": serveReceivedNames,
	}
}
