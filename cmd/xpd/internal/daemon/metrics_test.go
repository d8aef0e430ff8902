package daemon

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Package simulation/alerts checks the unauthenticated port of a real node.
func TestWithoutNamedMetrics(t *testing.T) {
	t.Parallel()
	registry := prometheus.NewRegistry()
	for name, label := range map[string]string{
		"xpd_rule_failures_total": "experiment", "units_total": "experiment", "rows_total": "sink", "commits_total": "datname", "kept_total": "kind",
	} {
		c := promauto.With(registry).NewCounterVec(prometheus.CounterOpts{Name: name, Help: "Some."}, []string{label})
		c.WithLabelValues("a").Add(1)
		c.WithLabelValues("b").Add(2)
	}
	w := httptest.NewRecorder()
	newScrapeHandler(withoutNamedMetrics(registry)).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
	var got strings.Builder
	for line := range strings.Lines(w.Body.String()) {
		if line[0] != '#' {
			got.WriteString(line)
		}
	}
	if want := "kept_total{kind=\"a\"} 1\nkept_total{kind=\"b\"} 2\nxpd_rule_failures_total 3\n"; got.String() != want {
		t.Errorf("the open port serves\n%swant\n%s", &got, want)
	}
}
