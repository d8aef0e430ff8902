package httpapi

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/report/content"
)

// historyReporter is a Reporter that knows how results came about.
type historyReporter interface {
	History(ctx context.Context, experimentKey string, q content.HistoryQuery) (content.History, error)
}

func historyRoute(r chi.Router, c historyReporter, guard *access.Guard, logger *slog.Logger) {
	r.With(guard.Experiments).Get("/v1/experiments/{key}/report/history", problem.Handle(logger, httpapi.Classify, func(w http.ResponseWriter, req *http.Request) error {
		key, err := httpapi.KeyParam(req)
		if err != nil {
			return err
		}
		q, err := content.ParseHistoryQuery(req.URL.Query())
		if err != nil {
			return err
		}
		format := req.URL.Query().Get("format")
		if format != "" && format != "json" && format != "csv" {
			return &experiment.InvalidError{Field: "format", Reason: "must be json or csv"}
		}
		ctx, cancel := context.WithTimeout(req.Context(), timeout)
		defer cancel()
		found, err := c.History(ctx, key, q)
		if err != nil {
			return err
		}
		if format != "csv" {
			return problem.WriteJSON(w, http.StatusOK, found)
		}
		var b bytes.Buffer
		if err := found.WriteCSV(&b); err != nil {
			return err
		}
		writeFile(w, "text/csv; charset=utf-8; header=present", "history.csv", b.Bytes())
		return nil
	}))
}
