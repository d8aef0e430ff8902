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

// requestSeconds is how far back the figures of requests go.
const requestSeconds = 10

// requestTimes are upper bounds of how long requests take; what takes longer counts as the last.
var requestTimes = func() [45]time.Duration { //nolint:gochecknoglobals // a constant table
	var all [45]time.Duration
	for i, d := 0, 100*time.Microsecond; i < len(all); i++ {
		all[i] = d
		d += d / 3
	}
	return all
}()

// requests counts how long requests about units take and how many fail, for the trials of
// settings and for pgctl top. It is on the way of every request, so there is no lock.
type requests struct {
	seconds [requestSeconds + 1]second // the one that begins is emptied first

	underWay atomic.Int64
}

type second struct {
	at     atomic.Int64 // in seconds since 1970
	failed atomic.Int64
	took   [len(requestTimes)]atomic.Int64
}

// ofUnits reports whether a route or path is one that people's pages wait for.
func ofUnits(path string) bool {
	begins := func(prefix string) bool { return strings.HasPrefix(path, prefix) }
	return slices.ContainsFunc([]string{"/v1/treatments", "/v1/exposures", "/v1/events", "/ofrep/v1/evaluate"}, begins)
}

// observe counts an answer.
func (q *requests) observe(route string, code int, now time.Time, took time.Duration) {
	if !ofUnits(route) {
		return
	}
	at := now.Unix()
	s := &q.seconds[at%int64(len(q.seconds))]
	if was := s.at.Load(); was != at && s.at.CompareAndSwap(was, at) {
		s.failed.Store(0) // a count of another goroutine may be lost with it
		for i := range s.took {
			s.took[i].Store(0)
		}
	}
	if code >= http.StatusInternalServerError {
		s.failed.Add(1)
	}
	i, _ := slices.BinarySearch(requestTimes[:], took)
	s.took[min(i, len(s.took)-1)].Add(1)
}

// answers are those of some seconds.
type answers struct {
	count, failed int
	took          [len(requestTimes)]int
}

// between returns the answers of the seconds from first to last.
func (q *requests) between(first, last int64) answers {
	var a answers
	for i := range q.seconds {
		s := &q.seconds[i]
		if at := s.at.Load(); at < first || at > last {
			continue
		}
		a.failed += int(s.failed.Load())
		for j := range s.took {
			n := int(s.took[j].Load())
			a.took[j] += n
			a.count += n
		}
	}
	return a
}

// percentile returns how long so many of a hundred took at most; 0 if there are none.
func (a answers) percentile(p int) time.Duration {
	below := 0
	for i, n := range a.took {
		if below += n; below > 0 && below*100 >= a.count*p {
			return requestTimes[i]
		}
	}
	return 0
}

// recent returns the figures of the last seconds, or nil if there were no requests.
func (q *requests) recent(now time.Time) *pgcluster.Requests {
	a := q.between(now.Unix()-requestSeconds, now.Unix())
	if a.count == 0 {
		return nil
	}
	return &pgcluster.Requests{Count: a.count, Failed: a.failed, P95: a.percentile(95)}
}

// rates returns the figures of the last whole seconds, as many as an onlooker takes.
func (q *requests) rates(now time.Time) activity.Requests {
	const seconds = activity.Window / time.Second
	a := q.between(now.Unix()-int64(seconds), now.Unix()-1)
	return activity.Requests{
		PerSecond: float64(a.count) / float64(seconds), Failed: float64(a.failed) / float64(seconds),
		P50: a.percentile(50), P95: a.percentile(95), P99: a.percentile(99),
	}
}
