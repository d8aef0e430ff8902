package console

// experimentListRoutes returns the routes of the pages that list experiments.
func experimentListRoutes() map[string]handler {
	return map[string]handler{
		"GET experiments":               serveExperiments,
		"GET experiments/{key}/summary": serveSummary,
		"GET overview":                  serveOverview,
		"GET overview/lessons":          serveLessons,
	}
}
