package daemon

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/internal/throttle"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning/activity"
)

// requestSeconds is the length of the window of request statistics, in seconds.
const requestSeconds = 10

// requestStats records the latency and failures of unit requests (see isUnitRoute), for settings trials, the throttle
// and pgctl top. It is lock-free because it is on the path of every request.
type requestStats struct {
	seconds [requestSeconds + 1]secondStats // ring buffer; a slot is cleared when its second begins

	inFlight atomic.Int64
	routes   routeHealth
}

type secondStats struct {
	at        atomic.Int64 // Unix time in seconds
	failed    atomic.Int64
	latencies [throttle.Buckets]atomic.Int64 // the number of requests in each latency bucket
}

// isUnitRoute reports whether a route or path serves treatments, exposures or events, which end users wait for.
func isUnitRoute(path string) bool {
	begins := func(prefix string) bool { return strings.HasPrefix(path, prefix) }
	return slices.ContainsFunc([]string{"/v1/treatments", "/v1/exposures", "/v1/events", "/ofrep/v1/evaluate"}, begins)
}

// observe records a response.
func (q *requestStats) observe(route string, code int, now time.Time, took time.Duration) {
	q.routes.observe(route, code, now)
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
	s.latencies[throttle.BucketOf(took)].Add(1)
}

// requestTotals sums the statistics of several seconds.
type requestTotals struct {
	count, failed int
	latencies     throttle.Histogram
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

// lastSecond returns the latencies of the last complete second.
func (q *requestStats) lastSecond(now time.Time) throttle.Histogram {
	return q.sumSeconds(now.Unix()-1, now.Unix()-1).latencies
}

// recent returns the statistics of the last requestSeconds seconds, or nil if there were no requests.
func (q *requestStats) recent(now time.Time) *pgcluster.Requests {
	a := q.sumSeconds(now.Unix()-requestSeconds, now.Unix())
	if a.count == 0 {
		return nil
	}
	return &pgcluster.Requests{Count: a.count, Failed: a.failed, P95: a.latencies.Percentile(95)}
}

// rates returns the request rates and latencies over the last complete seconds of activity.Window.
func (q *requestStats) rates(now time.Time) activity.Requests {
	const seconds = activity.Window / time.Second
	a := q.sumSeconds(now.Unix()-int64(seconds), now.Unix()-1)
	return activity.Requests{
		PerSecond: float64(a.count) / float64(seconds), Failed: float64(a.failed) / float64(seconds),
		P50: a.latencies.Percentile(50), P95: a.latencies.Percentile(95), P99: a.latencies.Percentile(99),
	}
}
