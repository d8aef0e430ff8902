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

// maintainer is a Reporter that helps to mend what its reports are made of.
type maintainer interface {
	Outliers(ctx context.Context, q content.OutlierQuery) (content.Outliers, error)
	RebuildSums(ctx context.Context, experimentKey string) error
}

func upkeepRoutes(r chi.Router, m maintainer, guard *access.Guard, logger *slog.Logger) {
	r.With(guard.Require(access.RoleExperimenter)).Get("/v1/outliers", problem.Handle(logger, httpapi.Classify, func(w http.ResponseWriter, req *http.Request) error {
		q, err := content.ParseOutlierQuery(req.URL.Query())
		if err != nil {
			return err
		}
		found, err := m.Outliers(req.Context(), q)
		if err != nil {
			return err
		}
		return problem.WriteJSON(w, http.StatusOK, found)
	}))
	r.With(guard.Experiments).Delete("/v1/experiments/{key}/report/sums", problem.Handle(logger, httpapi.Classify, func(w http.ResponseWriter, req *http.Request) error {
		key, err := httpapi.KeyParam(req)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(req.Context(), timeout)
		defer cancel()
		if err := m.RebuildSums(ctx, key); err != nil {
			return err
		}
		w.WriteHeader(http.StatusNoContent)
		return nil
	}))
}
