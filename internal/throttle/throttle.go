package throttle

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

const (
	// Interval is the time between two calls of Throttle.Adjust.
	Interval = time.Second
	// maxPause limits the pause after a batch, because jobs have timeouts of ten seconds and more.
	maxPause = 2 * time.Second
	// While the baseline is outdated, all jobs pause for the first baselinePause of each baselinePeriod. The periods follow
	// the wall clock, so that the jobs of all nodes pause together.
	baselinePeriod = 30 * time.Second
	baselinePause  = 4 * time.Second
	// minBusy is the work per Interval from which a job counts as running. Most tasks only find that nothing is to be done.
	minBusy = Interval / 40
)

// Throttle paces the background jobs of one node. Its methods may be called concurrently.
type Throttle struct {
	pausedSeconds *prometheus.CounterVec

	mu        sync.Mutex
	policy    policy
	resumeAt  time.Time                // when the jobs have paused long enough for their work so far
	heldUntil time.Time                // the end of the pause in which the baseline is measured
	working   map[*job]bool            // the jobs that are neither paused nor finished
	busy      map[string]time.Duration // the work of each job since the last call of Adjust
	jobs      []string                 // the jobs that ran in the previous interval, sorted
}

// New returns a Throttle that lets jobs run at full speed until Adjust is called. registry may be nil.
func New(registry prometheus.Registerer) *Throttle {
	t := &Throttle{policy: newPolicy(), working: map[*job]bool{}, busy: map[string]time.Duration{}}
	metrics := promauto.With(registry)
	t.pausedSeconds = metrics.NewCounterVec(prometheus.CounterOpts{
		Name: "xpd_throttle_paused_seconds_total", Help: "Time for which a background job has paused in favor of requests and replication.",
	}, []string{"task"})
	metrics.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "xpd_throttle_share_ratio", Help: "Share of the time for which background jobs may work on this node. 1 means full speed.",
	}, func() float64 { return t.Status().Share })
	return t
}

// Adjust adapts the jobs' share of the time to a sample of the cluster. Call Adjust at every Interval. The sample need
// not include this node's own jobs.
func (t *Throttle) Adjust(s Sample) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for j := range t.working {
		t.recordWork(j, now)
	}
	maps.DeleteFunc(t.busy, func(_ string, d time.Duration) bool { return d < minBusy })
	t.jobs = slices.Sorted(maps.Keys(t.busy))
	clear(t.busy)
	s.HasJobs = s.HasJobs || len(t.jobs) > 0
	t.policy.observe(s)
	if elapsed := now.Sub(now.Truncate(baselinePeriod)); elapsed < Interval && t.policy.isBaselineOutdated() && t.policy.share() < 1 {
		t.heldUntil = now.Add(baselinePause - elapsed)
	}
}

// recordWork adds the work that j has done since the previous call to t.busy. The caller must hold t.mu.
func (t *Throttle) recordWork(j *job, now time.Time) {
	t.busy[j.name] += now.Sub(j.recordedAt)
	j.recordedAt = now
}

// Status describes a Throttle during the previous Interval.
type Status struct {
	Jobs      []string // the names of the jobs that ran on this node
	Share     float64  // the share of the time for which jobs may work
	IsSlowing bool     // requests have been delayed for several seconds while these jobs ran
}

// Status returns the current status.
func (t *Throttle) Status() Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	return Status{Jobs: t.jobs, Share: t.policy.share(), IsSlowing: len(t.jobs) > 0 && t.policy.delayedSeconds >= slowingSeconds}
}
