package httpapi

import (
	"context"
	"errors"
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

// metrics holds the request histogram. Its labels (route pattern, method and status) have few, fixed values.
type metrics struct {
	duration *prometheus.HistogramVec
	served   func(route string, code int, now time.Time, took time.Duration) // Options.Served; may be nil
}

func newMetrics(reg prometheus.Registerer, served func(string, int, time.Time, time.Duration)) *metrics {
	return &metrics{
		served: served,
		duration: promauto.With(reg).NewHistogramVec(prometheus.HistogramOpts{
			Name:    "xpd_http_request_duration_seconds",
			Help:    "Duration of HTTP requests, from the request header to the end of the response.",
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
		elapsed, route := time.Since(start), problem.Route(r)
		code := findRecordedStatus(r, ww.Status(), elapsed)
		m.duration.WithLabelValues(route, methodOf(r), strconv.Itoa(code)).Observe(elapsed.Seconds())
		if m.served != nil {
			m.served(route, code, start.Add(elapsed), elapsed)
		}
	})
}

const (
	// statusClientClosed is recorded for a request that its client no longer needed. nginx uses the same number.
	statusClientClosed = 499
	// clientTimeout is just under the SDKs' default timeout. A client that gives up later has probably timed out.
	clientTimeout = 900 * time.Millisecond
)

// findRecordedStatus returns the status under which a response is counted. A client cancels the slower of two hedged requests, which
// must not count as a failure of the node, because failures raise alerts and revert settings trials.
func findRecordedStatus(r *http.Request, written int, elapsed time.Duration) int {
	switch {
	case written == 0:
		return http.StatusOK
	case written == http.StatusServiceUnavailable && errors.Is(r.Context().Err(), context.Canceled) && elapsed < clientTimeout:
		return statusClientClosed
	default:
		return written
	}
}

// methodOf returns the request's method for use as a metric label. Unusual methods become "other", which bounds the label's values.
func methodOf(r *http.Request) string {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch,
		http.MethodDelete, http.MethodOptions:
		return r.Method
	default:
		return "other"
	}
}

// recoverPanics logs a panic and responds with 500. Otherwise the client would see a lost connection and retry the
// broken request.
func recoverPanics(logger *slog.Logger) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return problem.Handle(logger, problem.Classify, func(w http.ResponseWriter, r *http.Request) (err error) {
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

// deadline cancels the context of a request after d, plus any extension from extendDeadlines. A request that is still
// waiting for a primary then gets 503.
func deadline(d time.Duration) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			extension, _ := r.Context().Value(deadlineExtensionKey{}).(time.Duration)
			ctx, cancel := context.WithTimeout(r.Context(), d+extension)
			defer cancel()
			next.ServeHTTP(w, r.WithContext(ctx))
		})
	}
}

type deadlineExtensionKey struct{}

// extendDeadlines extends every deadline of a request by the duration that extension returns.
func extendDeadlines(extension func() time.Duration) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		if extension == nil {
			return next
		}
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if d := extension(); d > 0 {
				r = r.WithContext(context.WithValue(r.Context(), deadlineExtensionKey{}, d))
			}
			next.ServeHTTP(w, r)
		})
	}
}
