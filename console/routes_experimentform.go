package console

// experimentFormRoutes returns the routes of the form that creates and edits an experiment.
func experimentFormRoutes() map[string]Handler {
	return map[string]Handler{
		"GET new-experiment":          serveNewExperiment,
		"POST new-experiment":         createExperiment,
		"GET experiments/{key}/edit":  editExperiment,
		"POST experiments/{key}/edit": updateExperiment,
	}
}
