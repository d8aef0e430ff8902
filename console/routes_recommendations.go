package console

import "net/http"

// recommendationRoutes returns the routes for recommendation models.
func recommendationRoutes() map[string]handler {
	return map[string]handler{
		"GET models":         func(v *visit) error { return showModels(v, http.StatusOK, "") },
		"POST models":        addModel,
		"GET models/{name}":  func(v *visit) error { return showModel(v, http.StatusOK, "") },
		"POST models/{name}": changeModel,
	}
}
