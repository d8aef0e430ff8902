// Package experimentform serves the form that creates and edits an experiment. It converts between the form's input and
// a definition, and previews each change before saving it.
package experimentform

import "github.com/xpd-platform/xpd/console/internal/web"

// Routes returns the routes of the form that creates and edits an experiment.
func Routes() map[string]web.Handler {
	return map[string]web.Handler{
		"GET new-experiment":          serveNewExperiment,
		"POST new-experiment":         createExperiment,
		"GET experiments/{key}/edit":  editExperiment,
		"POST experiments/{key}/edit": updateExperiment,
	}
}
