package console

// customerRoutes returns the routes for the user lookup, testers and excluded users.
func customerRoutes() map[string]Handler {
	return map[string]Handler{
		"GET customers":                  serveCustomer,
		"GET excluded":                   serveExcludedUnits,
		"POST excluded":                  serveExcludedUnits,
		"GET experiments/{key}/testers":  serveTesters,
		"POST experiments/{key}/testers": serveTesters,
	}
}
