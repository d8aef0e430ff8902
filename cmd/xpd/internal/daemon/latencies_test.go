package daemon

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/tuning/queries"
)

// The API's real histogram buckets can distinguish delayed TCP acknowledgements from ordinary slowness.
func TestLatencies_nameTheRouteWithDelayedAcks(t *testing.T) {
	t.Parallel()
	d := newDaemon(t)
	d.handler().ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/healthz", nil))
	served, err := gatherLatencies(d.Registry)
	if err != nil || len(served) != 1 {
		t.Fatalf("gatherLatencies() = %v, %v; want those of one route", served, err)
	}
	took := prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "xpd_http_request_duration_seconds", Help: "Of a test.", Buckets: served[0].Upper}, []string{"route", "method", "code"})
	registry := prometheus.NewRegistry()
	registry.MustRegister(took)
	for i := range 300 {
		took.WithLabelValues("/v1/treatments", "POST", "200").Observe(0.002)
		took.WithLabelValues("/v1/treatments", "POST", "200").Observe(0.044)
		took.WithLabelValues("/v1/events", "POST", "200").Observe(float64(i) / 3000)
	}
	took.WithLabelValues("/v1/treatments", "POST", "503").Observe(30)
	all, err := gatherLatencies(registry)
	if got := queries.DelayedAcks(all); err != nil || len(got) != 1 || got[0].Route != "POST /v1/treatments" || !strings.HasPrefix(got[0].Problem, "300 of 601 ") {
		t.Errorf("findings: %+v, %v; want one about treatments that counts the request of 30 s", got, err)
	}
}
