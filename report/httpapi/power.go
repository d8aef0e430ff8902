package httpapi

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/report/content"
)

// planner is a Reporter that knows how long experiments must run.
type planner interface {
	Power(ctx context.Context, q content.PowerQuery) (content.Power, error)
}

// maxQuestion is how many bytes a question may have.
const maxQuestion = 64 << 10

func powerRoute(r chi.Router, p planner, guard *access.Guard, logger *slog.Logger) {
	r.With(guard.Require(access.RoleExperimenter, access.RoleViewer)).Post("/v1/power", problem.Handle(logger, httpapi.Classify, func(w http.ResponseWriter, req *http.Request) error {
		var q content.PowerQuery
		if err := problem.Decode(w, req, maxQuestion, &q); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(req.Context(), timeout)
		defer cancel()
		found, err := p.Power(ctx, q)
		if err != nil {
			return err
		}
		return problem.WriteJSON(w, http.StatusOK, found)
	}))
}
