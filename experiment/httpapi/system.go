package httpapi

import (
	"net/http"

	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
)

// statusJSON is the result of a health check.
//
//openapi:name Status
type statusJSON struct {
	Status string `json:"status"`
}

// healthz reports that the process responds. It does not check the database.
func (s *server) healthz(_ *route.Request) (statusJSON, error) {
	return statusJSON{"ok"}, nil
}

// readyz reports whether the node should get requests. It writes the 503 response itself, so that frequent probes are
// not logged as failures.
func (s *server) readyz(w http.ResponseWriter, _ *http.Request) error {
	if err := s.Ready(); err != nil {
		return (&problem.Problem{Kind: problem.Unavailable(), Detail: err.Error()}).Write(w)
	}
	return problem.WriteJSON(w, http.StatusOK, statusJSON{"ready"})
}
