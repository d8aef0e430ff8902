package throttle

import "time"

// The share of the time for which jobs may work while the cluster serves requests.
const (
	minShare     = 0.05
	initialShare = 0.25
	maxShare     = 0.9
	shareStep    = 0.02 // the increase after a second without delays
)

const (
	// idleRequests is the number of requests per second below which the cluster counts as idle. Health probes and a
	// person's occasional request should not slow an import down.
	idleRequests = 5
	// idleSeconds is the number of consecutive idle seconds after which jobs run at full speed. A short lull must not start a
	// large batch, which could not pause when the requests return.
	idleSeconds = 10
	// minLatencyLimit is the latency that never counts as a delay, however low the baseline is.
	minLatencyLimit = 10 * time.Millisecond
	// maxLagBytes is the replay lag from which jobs slow down. A failover must replay that much WAL before it accepts writes.
	maxLagBytes = 64 << 20
	// baselineSeconds is the number of seconds without jobs that form the baseline.
	baselineSeconds = 30
	// A baseline is outdated after this many seconds in which jobs worked. The lower limit applies at minShare, where the
	// latency may have another cause than the jobs.
	maxBaselineAge           = 300
	maxBaselineAgeAtMinShare = 10
	// slowingSeconds is the number of consecutive seconds with delayed requests after which the jobs are named as the cause.
	slowingSeconds = 2
)

// Sample describes the whole cluster during one second.
type Sample struct {
	Latencies Histogram // the requests that end users waited for
	HasJobs   bool      // a job worked on any node
	LagBytes  int64     // the replay lag of the standby that a failover would promote
}

// policy chooses the jobs' share of the time from successive samples. It reads no clock.
type policy struct {
	loadedShare    float64     // the share while there are requests or lag; it is remembered across idle periods
	idleFor        int         // consecutive samples with neither requests nor lag
	hadJobs        bool        // the previous sample had jobs
	delayedSeconds int         // consecutive samples in which jobs worked and requests were delayed
	baseline       []Histogram // the latest samples without jobs, oldest first
	baselineAge    int         // the samples with jobs and requests since the baseline's last sample
}

func newPolicy() policy { return policy{loadedShare: initialShare, idleFor: idleSeconds} }

// share returns the share of the time for which jobs may work.
func (p *policy) share() float64 {
	if p.idleFor >= idleSeconds {
		return 1
	}
	return p.loadedShare
}

// observe adjusts the share to the next sample.
func (p *policy) observe(s Sample) {
	// The nodes' seconds are not aligned, and a job's WAL is still being replayed after the job has paused. The sample
	// after one with jobs is therefore not part of the baseline.
	isQuiet := !s.HasJobs && !p.hadJobs
	hasRequests, isLagging := s.Latencies.Count() >= idleRequests, s.LagBytes > maxLagBytes
	p.hadJobs = s.HasJobs
	if p.idleFor++; hasRequests || isLagging {
		p.idleFor = 0
	}

	areDelayed := s.HasJobs && hasRequests && p.areDelayed(&s.Latencies)
	if p.delayedSeconds++; !areDelayed {
		p.delayedSeconds = 0
	}
	if s.HasJobs && hasRequests {
		p.baselineAge++
	}
	switch {
	case isQuiet && hasRequests:
		if p.isBaselineOutdated() {
			p.baseline = nil
		}
		p.baselineAge = 0
		p.baseline = append(p.baseline[max(0, len(p.baseline)-baselineSeconds+1):], s.Latencies)
	case areDelayed, s.HasJobs && isLagging:
		p.loadedShare = max(p.loadedShare/2, minShare)
	case s.HasJobs && hasRequests:
		p.loadedShare = min(p.loadedShare+shareStep, maxShare)
	}
}

// isBaselineOutdated reports whether the jobs should pause, so that the baseline can be measured again.
func (p *policy) isBaselineOutdated() bool {
	return p.baselineAge >= maxBaselineAge || p.baselineAge >= maxBaselineAgeAtMinShare && p.loadedShare == minShare
}

// areDelayed reports whether more than 1 % of the requests exceed the latency limit. A single slow request never counts.
func (p *policy) areDelayed(latencies *Histogram) bool {
	slow := latencies.countAbove(p.latencyLimit())
	return slow > 1 && slow*100 > latencies.Count()
}

// latencyLimit returns the latency above which a request counts as delayed: one bucket above the baseline's p99.
func (p *policy) latencyLimit() time.Duration {
	var sum Histogram
	for _, h := range p.baseline {
		sum.Add(h[:])
	}
	p99 := sum.Percentile(99)
	return max(p99+p99/3, minLatencyLimit)
}
