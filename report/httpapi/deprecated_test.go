package httpapi

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/go-chi/chi/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/report"
)

type minimalReporter struct{}

func (minimalReporter) Report(context.Context, string) (report.Report, error) {
	return report.Report{}, nil
}

func TestRoutes_mountsWhatTheReporterSupports(t *testing.T) {
	t.Parallel()
	logger := slog.New(slog.DiscardHandler)
	guard := access.New(access.Options{Logger: logger, Registry: prometheus.NewRegistry()})
	minimal, full := chi.NewRouter(), chi.NewRouter()
	Routes(minimalReporter{}, guard, logger)(minimal)
	for path, want := range map[string]int{"/v1/experiments/a/report": http.StatusOK, "/v1/series": http.StatusNotFound} {
		w := httptest.NewRecorder()
		minimal.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
		if w.Code != want {
			t.Errorf("GET %s = %d, want %d", path, w.Code, want)
		}
	}
	Routes(&report.Reporter{}, guard, logger)(full)
	ArchiveRoutes(report.Archive{}, guard, logger)(full)
	for _, r := range Table(Options{}).Routes {
		if !full.Match(chi.NewRouteContext(), r.Method(), r.Path()) {
			t.Errorf("%s is not mounted", r.Pattern)
		}
	}
}
