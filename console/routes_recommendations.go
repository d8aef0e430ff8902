package console

import "net/http"

// recommendationRoutes returns the routes for recommendation models.
func recommendationRoutes() map[string]Handler {
	return map[string]Handler{
		"GET models":         func(v *Visit) error { return showModels(v, http.StatusOK, "") },
		"POST models":        addModel,
		"GET models/{name}":  func(v *Visit) error { return showModel(v, http.StatusOK, "") },
		"POST models/{name}": changeModel,
	}
}
