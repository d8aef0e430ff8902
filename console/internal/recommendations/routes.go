// Package recommendations serves the pages that manage recommendation models.
package recommendations

import (
	"net/http"

	"github.com/xpd-platform/xpd/console/internal/web"
)

// Routes returns the routes for recommendation models.
func Routes() map[string]web.Handler {
	return map[string]web.Handler{
		"GET models":         func(v *web.Visit) error { return showModels(v, http.StatusOK, "") },
		"POST models":        addModel,
		"GET models/{name}":  func(v *web.Visit) error { return showModel(v, http.StatusOK, "") },
		"POST models/{name}": changeModel,
	}
}
