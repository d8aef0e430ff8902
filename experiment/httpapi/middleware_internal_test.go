package httpapi

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/internal/problem"
)

// The slower of two hedged requests is canceled early, and is no failure. A request that times out is a failure.
func TestMetrics_canceledRequests(t *testing.T) {
	t.Parallel()
	const serverTimeout = 5 * time.Second
	for _, c := range []struct {
		cancelAfter time.Duration
		want        int
	}{
		{150 * time.Millisecond, 499},
		{time.Second, http.StatusServiceUnavailable},
		{2 * serverTimeout, http.StatusServiceUnavailable},
	} {
		synctest.Test(t, func(t *testing.T) {
			blocked := problem.Handle(slog.New(slog.DiscardHandler), problem.Classify, func(_ http.ResponseWriter, r *http.Request) error {
				<-r.Context().Done()
				return r.Context().Err()
			})
			var got int
			m := newMetrics(prometheus.NewRegistry(), func(_ string, code int, _ time.Time, _ time.Duration) { got = code })
			ctx, cancel := context.WithCancel(t.Context())
			defer time.AfterFunc(c.cancelAfter, cancel).Stop()
			request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/v1/treatments", nil)
			m.observe(deadline(serverTimeout)(blocked)).ServeHTTP(httptest.NewRecorder(), request)
			if got != c.want {
				t.Errorf("a request that is canceled after %s is counted under %d, want %d", c.cancelAfter, got, c.want)
			}
		})
	}
}
