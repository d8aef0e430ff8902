package console

// pipelineRoutes returns the routes for feeds, sinks and SQL tracking.
func pipelineRoutes() map[string]Handler {
	return map[string]Handler{
		"GET sinks":         serveSinks,
		"GET tracking":      serveTracking,
		"POST sinks":        changeSink,
		"GET feeds":         feedsPage,
		"GET feeds/{name}":  feedPage,
		"POST feeds/{name}": changeFeed,
	}
}
