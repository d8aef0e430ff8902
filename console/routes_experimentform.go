package console

// experimentFormRoutes returns the routes of the form that creates and edits an experiment.
func experimentFormRoutes() map[string]handler {
	return map[string]handler{
		"GET new-experiment":          serveNewExperiment,
		"POST new-experiment":         createExperiment,
		"GET experiments/{key}/edit":  editExperiment,
		"POST experiments/{key}/edit": updateExperiment,
	}
}
