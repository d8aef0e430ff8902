package daemon

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// requestSeconds is how far back the figures of requests go.
const requestSeconds = 10

// requestTimes are upper bounds of how long requests take; what takes longer counts as the last.
var requestTimes = func() [40]time.Duration { //nolint:gochecknoglobals // a constant table
	var all [40]time.Duration
	for i, d := 0, 100*time.Microsecond; i < len(all); i++ {
		all[i] = d
		d += d / 3
	}
	return all
}()

// requests counts how long requests about units take and how many fail, for the trials of
// settings. It is on the way of every request, so there is no lock.
type requests struct {
	seconds [requestSeconds + 1]second // the one that begins is emptied first
}

type second struct {
	at     atomic.Int64 // in seconds since 1970
	failed atomic.Int64
	took   [len(requestTimes)]atomic.Int64
}

// observe counts an answer.
func (q *requests) observe(route string, code int, now time.Time, took time.Duration) {
	ofUnits := func(prefix string) bool { return strings.HasPrefix(route, prefix) }
	if !slices.ContainsFunc([]string{"/v1/treatments", "/v1/exposures", "/v1/events", "/ofrep/"}, ofUnits) {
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

// recent returns the figures of the last seconds, or nil if there were no requests.
func (q *requests) recent(now time.Time) *pgcluster.Requests {
	var out pgcluster.Requests
	var took [len(requestTimes)]int
	for i := range q.seconds {
		s := &q.seconds[i]
		if age := now.Unix() - s.at.Load(); age < 0 || age > requestSeconds {
			continue
		}
		out.Failed += int(s.failed.Load())
		for j := range s.took {
			n := int(s.took[j].Load())
			took[j] += n
			out.Count += n
		}
	}
	if out.Count == 0 {
		return nil
	}
	below := 0
	for i, n := range took {
		if below += n; below*100 >= out.Count*95 {
			out.P95 = requestTimes[i]
			break
		}
	}
	return &out
}
