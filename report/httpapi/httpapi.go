// Package httpapi serves reports over HTTP. It makes none itself.
package httpapi

import (
	"context"
	_ "embed" // for the fragment of OpenAPI
	"encoding/json"
	"log/slog"
	"net/http"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

//go:embed openapi.json
var openAPI []byte

// Reporter makes a report, within a time of its own. It returns
// experiment.ErrNotFound, or an *experiment.InvalidError for an experiment that
// has not run yet.
type Reporter interface {
	Report(ctx context.Context, experimentKey string) (report.Report, error)
}

// chooser is a Reporter that lets the request choose what counts.
type chooser interface {
	ReportWith(ctx context.Context, experimentKey string, s report.Settings) (report.Report, error)
}

// timeout bounds a report with its wait for a primary.
const timeout = report.DefaultTimeout + 10*time.Second

// Routes returns the routes of reports and, if reporter has them, of histories, series, holdouts and plans, for the Extra of experiment/httpapi.Options.
func Routes(reporter Reporter, guard *access.Guard, logger *slog.Logger) func(chi.Router) {
	return func(r chi.Router) {
		if h, ok := reporter.(seriesReporter); ok {
			seriesRoute(r, h, guard, logger)
		}
		if c, ok := reporter.(historyReporter); ok {
			historyRoute(r, c, guard, logger)
		}
		if s, ok := reporter.(holdoutReporter); ok {
			holdoutRoute(r, s, guard, logger)
		}
		if m, ok := reporter.(maintainer); ok {
			upkeepRoutes(r, m, guard, logger)
		}
		routesAround(r, reporter, guard, logger)
		if p, ok := reporter.(planner); ok {
			powerRoute(r, p, guard, logger)
		}
		r.With(guard.Experiments).Get("/v1/experiments/{key}/report", problem.Handle(logger, httpapi.Classify, func(w http.ResponseWriter, req *http.Request) error {
			key, err := httpapi.KeyParam(req)
			if err != nil {
				return err
			}
			settings, err := content.ParseSettings(req.URL.Query())
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(req.Context(), timeout)
			defer cancel()
			found, err := ask(ctx, reporter, key, settings)
			if err != nil {
				return err
			}
			return problem.WriteJSON(w, http.StatusOK, found)
		}))
	}
}

func ask(ctx context.Context, r Reporter, key string, s report.Settings) (report.Report, error) {
	if c, ok := r.(chooser); ok {
		return c.ReportWith(ctx, key, s)
	}
	return r.Report(ctx, key)
}

// OpenAPI describes the routes, for the OpenAPI of experiment/httpapi.Options.
func OpenAPI() json.RawMessage { return openAPI }
