package columnar

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/xpd-platform/xpd/internal/finding"
)

// The codes of this package's findings.
const (
	CodeEngineMissing finding.Code = "XPD-D069"
	CodeEngineFails   finding.Code = "XPD-D070"
)

const (
	stageStarting   = "starting the report engine"
	stageBuilding   = "building the columnar copy"
	stageCatchingUp = "adding recent changes to the columnar copy"
	stageRewriting  = "removing deleted rows from the columnar copy"
)

// Status says whether the copy can serve reports.
type Status struct {
	Stage   string  // the work that a report would have to wait for, or ""
	Share   float64 // the share of that work that is done, or 0 if that is unknown
	Problem error   // why waiting is futile, or nil
}

// IsReady reports whether the copy is at most one step behind PostgreSQL.
func (s Status) IsReady() bool { return s.Stage == "" && s.Problem == nil }

// IsBuilding reports whether the copy is being built, which can take long.
func (s Status) IsBuilding() bool { return s.Stage == stageBuilding }

type status struct {
	restarts, builds atomic.Int64

	mu          sync.Mutex
	current     Status
	exactAt     time.Time // when the copy was last up to date
	lastFailure error
	failedAt    time.Time
}

func (s *status) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *status) get() (out Status) {
	s.update(func() { out = s.current })
	return out
}

func (s *status) setReady()            { s.update(func() { s.current, s.exactAt = Status{}, time.Now() }) }
func (s *status) setProblem(err error) { s.update(func() { s.current.Problem = err }) }
func (s *status) setStarting()         { s.setBehind(stageStarting, 0) }

func (s *status) clearProblem(kind error) {
	s.update(func() {
		if errors.Is(s.current.Problem, kind) {
			s.current.Problem = nil
		}
	})
}

// setBehind keeps a problem, because only a copy that has caught up shows that the problem is over.
func (s *status) setBehind(stage string, share float64) {
	s.update(func() { s.current.Stage, s.current.Share = stage, share })
}

// Status returns the current status.
func (c *Copy) Status() Status { return c.status.get() }

// ReportFailure logs a failure of the engine, and shows it in Findings for some minutes.
func (c *Copy) ReportFailure(ctx context.Context, err error) {
	c.o.Logger.WarnContext(ctx, "the report engine failed", "error", err)
	c.status.update(func() { c.status.lastFailure, c.status.failedAt = err, time.Now() })
}

// Findings explains why reports do not come from the engine.
func (c *Copy) Findings() []finding.Finding {
	const (
		showFailureFor = 5 * time.Minute
		fallback       = "reports come from PostgreSQL, which is slow for large experiments: "
	)
	c.status.mu.Lock()
	defer c.status.mu.Unlock()
	f := finding.Finding{
		Code: CodeEngineFails, Severity: finding.SeverityWarning,
		Do: "xpd retries by itself; if the failure repeats, check this node's log, its free memory, and the setting --report-engine-memory-mb",
	}
	switch problem := c.status.current.Problem; {
	case errors.Is(problem, errOff):
		return nil
	case errors.Is(problem, errUpdate) && time.Since(c.status.exactAt) < 2*time.Minute: // A short outage has its own findings.
		return nil
	case errors.Is(problem, errMissing):
		f.Code, f.Severity, f.Problem = CodeEngineMissing, finding.SeverityNotice, fallback+problem.Error()
		f.Do = "install xpd-engine in the same directory as xpd, or set --report-engine to its path or to off"
	case errors.Is(problem, errNoSpace):
		f.Problem, f.Do = fallback+problem.Error(), "free disk space, raise --report-engine-disk-mb or shorten the event retention, and then restart xpd"
	case problem != nil:
		f.Problem = fallback + problem.Error()
	case time.Since(c.status.failedAt) < showFailureFor:
		f.Problem = "the report engine failed in the last five minutes: " + c.status.lastFailure.Error()
	default:
		return nil
	}
	return []finding.Finding{f}
}

func (c *Copy) registerMetrics() {
	metrics := promauto.With(c.o.Registry)
	metrics.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "xpd_report_engine_ready", Help: "1 if the report engine of this node can serve reports.",
	}, func() float64 { return map[bool]float64{true: 1}[c.Status().IsReady()] })
	metrics.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "xpd_report_engine_lag_seconds", Help: "Time since the columnar copy of this node was last up to date.",
	}, func() (seconds float64) {
		c.status.update(func() { seconds = time.Since(c.status.exactAt).Seconds() })
		return seconds
	})
	metrics.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "xpd_report_engine_copy_bytes", Help: "Size of the columnar copy of this node.",
	}, func() float64 { return float64(c.o.copyBytes()) })
	metrics.NewCounterFunc(prometheus.CounterOpts{
		Name: "xpd_report_engine_restarts_total", Help: "Failures after which this node has restarted its report engine.",
	}, func() float64 { return float64(c.status.restarts.Load()) })
	metrics.NewCounterFunc(prometheus.CounterOpts{
		Name: "xpd_report_engine_builds_total", Help: "Builds of the columnar copy that this node has started.",
	}, func() float64 { return float64(c.status.builds.Load()) })
}
