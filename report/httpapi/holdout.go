package httpapi

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// holdoutReporter is a Reporter that knows what all experiments brought together.
type holdoutReporter interface {
	Holdout(ctx context.Context, q content.HoldoutQuery) (report.Report, error)
}

func holdoutRoute(r chi.Router, s holdoutReporter, guard *access.Guard, logger *slog.Logger) {
	r.With(guard.Experiments).Get("/v1/domains/{key}/report", problem.Handle(logger, httpapi.Classify, func(w http.ResponseWriter, req *http.Request) error {
		key, err := httpapi.KeyParam(req)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(req.Context(), timeout)
		defer cancel()
		found, err := s.Holdout(ctx, content.ParseHoldoutQuery(key, req.URL.Query()))
		if err != nil {
			return err
		}
		return problem.WriteJSON(w, http.StatusOK, found)
	}))
}
