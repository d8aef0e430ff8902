package httpapi

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"strconv"
	"time"

	"github.com/go-chi/chi/v5/middleware"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/xpd-platform/xpd/internal/problem"
)

// metrics holds the histogram of requests by route pattern, method and status:
// small, closed sets.
type metrics struct {
	duration *prometheus.HistogramVec
	served   func(route string, code int, now time.Time, took time.Duration) // nil: nobody asks
}

func newMetrics(reg prometheus.Registerer, served func(string, int, time.Time, time.Duration)) *metrics {
	return &metrics{
		served: served,
		duration: promauto.With(reg).NewHistogramVec(prometheus.HistogramOpts{
			Name:    "xpd_http_request_duration_seconds",
			Help:    "Time from the request's header to the end of the answer.",
			Buckets: []float64{0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10},
		}, []string{"route", "method", "code"}),
	}
}

// observe measures every request.
func (m *metrics) observe(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		start := time.Now()
		ww := middleware.NewWrapResponseWriter(w, r.ProtoMajor)
		next.ServeHTTP(ww, r)
		code := ww.Status()
		if code == 0 {
			code = http.StatusOK
		}
		took, route := time.Since(start), problem.Route(r)
		m.duration.WithLabelValues(route, methodOf(r), strconv.Itoa(code)).Observe(took.Seconds())
		if m.served != nil {
			m.served(route, code, start.Add(took), took)
		}
	})
}

func methodOf(r *http.Request) string {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch,
		http.MethodDelete, http.MethodOptions:
		return r.Method
	default:
		return "other"
	}
}

// recoverPanics answers a panic with a 500 and logs it, so that one broken
// request does not look like a lost connection, which clients send again.
func recoverPanics(logger *slog.Logger) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return problem.Handle(logger, Classify, func(w http.ResponseWriter, r *http.Request) (err error) {
			defer func() {
				switch cause := recover(); cause {
				case nil:
				case http.ErrAbortHandler:
					panic(cause)
				default:
					err = fmt.Errorf("panic: %v\n%s", cause, debug.Stack())
				}
			}()
			next.ServeHTTP(w, r)
			return nil
		})
	}
}

// deadline ends the context of a request after d. What then is still waiting for
// a primary answers 503.
func deadline(d time.Duration) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			longer, _ := r.Context().Value(longerKey{}).(time.Duration)
			ctx, cancel := context.WithTimeout(r.Context(), d+longer)
			defer cancel()
			next.ServeHTTP(w, r.WithContext(ctx))
		})
	}
}

type longerKey struct{}

// prolong has every deadline of a request come later by what longer returns.
func prolong(longer func() time.Duration) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		if longer == nil {
			return next
		}
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if d := longer(); d > 0 {
				r = r.WithContext(context.WithValue(r.Context(), longerKey{}, d))
			}
			next.ServeHTTP(w, r)
		})
	}
}
