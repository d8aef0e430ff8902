package console

// lifecycleRoutes returns the routes for state transitions, approvals and conclusions.
func lifecycleRoutes() map[string]Handler {
	return map[string]Handler{
		"GET experiments/{key}/steps/{step}":  serveStepForm,
		"POST experiments/{key}/steps/{step}": takeStep,
		"POST experiments/{key}/agreement":    changeApproval,
		"POST experiments/{key}/conclusion":   changeConclusion,
	}
}
