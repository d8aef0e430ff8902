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
	return problem.Kind{Slug: "unauthorized", Title: "Authentication required", Status: http.StatusUnauthorized}
}

// Forbidden is the problem kind for a caller who lacks permission.
func Forbidden() problem.Kind {
	return problem.Kind{Slug: "forbidden", Title: "Permission denied", Status: http.StatusForbidden}
}

// TooManyFailures is the problem kind for a source that has sent too many invalid tokens.
func TooManyFailures() problem.Kind {
	return problem.Kind{Slug: "too-many-failures", Title: "Too many invalid tokens from this address", Status: http.StatusTooManyRequests}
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
		Kind:   TooManyFailures(),
		Detail: "unknown token, and this address has sent too many invalid tokens: wait before you retry; valid tokens are still accepted",
	}}
}

func tooManyConnections(name string) *refusal {
	return &refusal{result: resultCrowded, name: name, problem: problem.Problem{
		Kind:   problem.Kind{Slug: "too-many-connections", Title: "This node has too many connections", Status: http.StatusServiceUnavailable},
		Detail: "all connections to this node are busy with requests: use another node, or retry shortly",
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
		logger.ErrorContext(r.Context(), "could not write the response to a rejected request", "error", err)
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
	skipped int // refusals that the rate limit has suppressed since the last log entry
}

// write logs a refusal, without the token.
func (l *refusalLog) write(r *http.Request, from netip.Addr, rejection *refusal, now time.Time) {
	l.mu.Lock()
	if l.bucket.take(now, logBurst, logPeriod) > 0 {
		l.skipped++
		l.mu.Unlock()
		return
	}
	skipped := l.skipped
	l.skipped = 0
	l.mu.Unlock()
	l.logger.WarnContext(r.Context(), "request refused", "result", string(rejection.result), "source", from.String(),
		"method", r.Method[:min(len(r.Method), 16)], "route", problem.Route(r), "token_name", rejection.name, "reason", rejection.problem.Detail, "not_logged", skipped)
}

type metrics struct {
	requests *prometheus.CounterVec
}

func newMetrics(reg prometheus.Registerer, t *Tokens) *metrics {
	f := promauto.With(reg)
	if t != nil {
		f.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "xpd_access_tokens",
			Help: "Number of tokens in the token file and in the cluster, including expired tokens and excluding revoked tokens.",
		}, func() float64 { return float64(len(t.effective().entries)) })
		f.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "xpd_access_token_expiry_timestamp_seconds",
			Help: "Unix time at which the next token with the role assign, ingest or page expires, or +Inf if no such token expires.",
		}, func() float64 { return t.effective().nextExpiry(time.Now()) })
		f.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "xpd_access_tokens_stale",
			Help: "1 while the token file cannot be loaded and the previously loaded tokens stay in effect, otherwise 0.",
		}, func() float64 {
			if t.stale.Load() {
				return 1
			}
			return 0
		})
	}
	return &metrics{requests: f.NewCounterVec(prometheus.CounterOpts{
		Name: "xpd_access_total",
		Help: "Requests by the result of the access check and by the first role that their route accepts.",
	}, []string{"result", "role"})}
}
