package daemon

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning/activity"
)

// requestSeconds is the length of the window of request statistics, in seconds.
const requestSeconds = 10

// latencyBuckets are the upper bounds of the latency histogram. Each bound is a third larger than the previous bound.
// Slower requests count in the last bucket.
var latencyBuckets = func() [45]time.Duration { //nolint:gochecknoglobals // a constant table
	var bounds [45]time.Duration
	for i, d := 0, 100*time.Microsecond; i < len(bounds); i++ {
		bounds[i] = d
		d += d / 3
	}
	return bounds
}()

// requestStats records the latency and failures of unit requests (see isUnitRoute), for settings trials and pgctl top.
// It is lock-free because it is on the path of every request.
type requestStats struct {
	seconds [requestSeconds + 1]secondStats // ring buffer; a slot is cleared when its second begins

	inFlight atomic.Int64
}

type secondStats struct {
	at        atomic.Int64 // Unix time in seconds
	failed    atomic.Int64
	latencies [len(latencyBuckets)]atomic.Int64 // the number of requests in each latency bucket
}

// isUnitRoute reports whether a route or path serves treatments, exposures or events, which end users wait for.
func isUnitRoute(path string) bool {
	begins := func(prefix string) bool { return strings.HasPrefix(path, prefix) }
	return slices.ContainsFunc([]string{"/v1/treatments", "/v1/exposures", "/v1/events", "/ofrep/v1/evaluate"}, begins)
}

// observe records a response.
func (q *requestStats) observe(route string, code int, now time.Time, took time.Duration) {
	if !isUnitRoute(route) {
		return
	}
	at := now.Unix()
	s := &q.seconds[at%int64(len(q.seconds))]
	if previous := s.at.Load(); previous != at && s.at.CompareAndSwap(previous, at) {
		s.failed.Store(0) // A concurrent increment may be lost here.
		for i := range s.latencies {
			s.latencies[i].Store(0)
		}
	}
	if code >= http.StatusInternalServerError {
		s.failed.Add(1)
	}
	i, _ := slices.BinarySearch(latencyBuckets[:], took)
	s.latencies[min(i, len(s.latencies)-1)].Add(1)
}

// requestTotals sums the statistics of several seconds.
type requestTotals struct {
	count, failed int
	latencies     [len(latencyBuckets)]int
}

// sumSeconds returns the totals of the Unix seconds from first to last, inclusive.
func (q *requestStats) sumSeconds(first, last int64) requestTotals {
	var a requestTotals
	for i := range q.seconds {
		s := &q.seconds[i]
		if at := s.at.Load(); at < first || at > last {
			continue
		}
		a.failed += int(s.failed.Load())
		for j := range s.latencies {
			n := int(s.latencies[j].Load())
			a.latencies[j] += n
			a.count += n
		}
	}
	return a
}

// percentile returns an upper bound of the p-th percentile of latency, or 0 if there were no requests.
func (a requestTotals) percentile(p int) time.Duration {
	below := 0
	for i, n := range a.latencies {
		if below += n; below > 0 && below*100 >= a.count*p {
			return latencyBuckets[i]
		}
	}
	return 0
}

// recent returns the statistics of the last requestSeconds seconds, or nil if there were no requests.
func (q *requestStats) recent(now time.Time) *pgcluster.Requests {
	a := q.sumSeconds(now.Unix()-requestSeconds, now.Unix())
	if a.count == 0 {
		return nil
	}
	return &pgcluster.Requests{Count: a.count, Failed: a.failed, P95: a.percentile(95)}
}

// rates returns the request rates and latencies over the last complete seconds of activity.Window.
func (q *requestStats) rates(now time.Time) activity.Requests {
	const seconds = activity.Window / time.Second
	a := q.sumSeconds(now.Unix()-int64(seconds), now.Unix()-1)
	return activity.Requests{
		PerSecond: float64(a.count) / float64(seconds), Failed: float64(a.failed) / float64(seconds),
		P50: a.percentile(50), P95: a.percentile(95), P99: a.percentile(99),
	}
}
