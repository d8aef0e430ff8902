package access

import (
	"log/slog"
	"math"
	"net/http"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/xpd-platform/xpd/internal/problem"
)

// result is the outcome of an access check. It is a metric label, so the set of values is fixed.
type result string

const (
	resultAllowed       result = "allowed"
	resultMissing       result = "missing"        // no token
	resultUnknown       result = "unknown"        // invalid token
	resultExpired       result = "expired"        // expired token
	resultNoCertificate result = "no_certificate" // node token without a node certificate
	resultForbidden     result = "forbidden"      // valid token without the required role
	resultLimited       result = "limited"        // invalid token from a source that exceeded the failure limit
	resultCrowded       result = "crowded"        // valid token, but the connection limit is reached
	resultThrottled     result = "throttled"      // browser client over its quota
)

// Unauthorized is the problem kind for a request without valid credentials.
func Unauthorized() problem.Kind {
	return problem.Kind{Slug: "unauthorized", Title: "The request does not show that it may do this", Status: http.StatusUnauthorized}
}

// Forbidden is the problem kind for a caller who lacks permission.
func Forbidden() problem.Kind {
	return problem.Kind{Slug: "forbidden", Title: "Whoever asks may not do this", Status: http.StatusForbidden}
}

// TooManyFailures is the problem kind for a source that has sent too many invalid tokens.
func TooManyFailures() problem.Kind {
	return problem.Kind{Slug: "too-many-failures", Title: "Too many wrong tokens came from this address", Status: http.StatusTooManyRequests}
}

// refusal describes why a request was rejected.
type refusal struct {
	result  result
	problem problem.Problem
	name    string        // the token's name, if known
	wait    time.Duration // the value for Retry-After
}

func unauthorized(r result, detail string) *refusal {
	return &refusal{result: r, problem: problem.Problem{Kind: Unauthorized(), Detail: detail}}
}

func forbidden(detail string) *refusal {
	return &refusal{result: resultForbidden, problem: problem.Problem{Kind: Forbidden(), Detail: detail}}
}

func tooManyFailures(wait time.Duration) *refusal {
	return &refusal{result: resultLimited, wait: wait, problem: problem.Problem{
		Kind: TooManyFailures(), Detail: "this token is not known here, and too many such came from this address: wait before the next try; right ones still work",
	}}
}

func tooManyConnections(name string) *refusal {
	return &refusal{result: resultCrowded, name: name, problem: problem.Problem{
		Kind:   problem.Kind{Slug: "too-many-connections", Title: "This node has too many connections", Status: http.StatusServiceUnavailable},
		Detail: "every connection has a request under way: ask another node, or again in a moment",
	}}
}

func (f *refusal) writeResponse(w http.ResponseWriter, logger *slog.Logger, r *http.Request) {
	switch f.result {
	case resultMissing, resultNoCertificate:
		w.Header().Set("WWW-Authenticate", `Bearer realm="xpd"`)
	case resultUnknown, resultExpired:
		w.Header().Set("WWW-Authenticate", `Bearer realm="xpd", error="invalid_token"`)
	case resultForbidden:
		w.Header().Set("WWW-Authenticate", `Bearer realm="xpd", error="insufficient_scope"`)
	case resultLimited, resultThrottled:
		w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(f.wait.Seconds()))))
	case resultCrowded:
		w.Header().Set("Connection", "close")
		w.Header().Set("Retry-After", "1")
	case resultAllowed:
	}
	if err := f.problem.Write(w); err != nil {
		logger.ErrorContext(r.Context(), "refusal not answered", "error", err)
	}
}

// The log accepts logBurst refusals at once, and then one per logPeriod.
const (
	logBurst  = 20
	logPeriod = time.Second
)

// refusalLog is a rate-limited log of rejected requests.
type refusalLog struct {
	logger *slog.Logger

	mu      sync.Mutex
	bucket  bucket
	skipped int
}

// write logs a refusal, without the token.
func (l *refusalLog) write(r *http.Request, from netip.Addr, why *refusal, now time.Time) {
	l.mu.Lock()
	if l.bucket.take(now, logBurst, logPeriod) > 0 {
		l.skipped++
		l.mu.Unlock()
		return
	}
	skipped := l.skipped
	l.skipped = 0
	l.mu.Unlock()
	l.logger.WarnContext(r.Context(), "request refused", "result", string(why.result), "source", from.String(),
		"method", r.Method[:min(len(r.Method), 16)], "route", problem.Route(r), "token_name", why.name, "reason", why.problem.Detail, "not_logged", skipped)
}

type metrics struct {
	requests *prometheus.CounterVec
}

func newMetrics(reg prometheus.Registerer, t *Tokens) *metrics {
	f := promauto.With(reg)
	if t != nil {
		f.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "xpd_access_tokens",
			Help: "Tokens that count, of the token file and of the cluster, expired ones too.",
		}, func() float64 { return float64(len(t.effective().entries)) })
		f.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "xpd_access_token_expiry_timestamp_seconds",
			Help: "When the next token with the role assign, ingest or page expires; +Inf if none does.",
		}, func() float64 { return t.effective().nextExpiry(time.Now()) })
		f.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "xpd_access_tokens_stale",
			Help: "1 while the token file cannot be used as it is, and what it was before counts.",
		}, func() float64 {
			if t.stale.Load() {
				return 1
			}
			return 0
		})
	}
	return &metrics{requests: f.NewCounterVec(prometheus.CounterOpts{
		Name: "xpd_access_total",
		Help: "Requests by how they were judged, and by the first of the roles that their route takes.",
	}, []string{"result", "role"})}
}
