package console

// sdkRoutes returns the routes for the SDK set-up and SDK leases.
func sdkRoutes() map[string]handler {
	return map[string]handler{
		"GET leases":         leasesPage,
		"POST leases":        endLease,
		"GET setup":          serveSetup,
		"GET setup/received": serveReceivedNames,
	}
}
