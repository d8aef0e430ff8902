package console

// experimentListRoutes returns the routes of the pages that list experiments.
func experimentListRoutes() map[string]Handler {
	return map[string]Handler{
		"GET experiments":               serveExperiments,
		"GET experiments/{key}/summary": serveSummary,
		"GET overview":                  serveOverview,
		"GET overview/lessons":          serveLessons,
	}
}
