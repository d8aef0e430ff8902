package daemon

import (
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestRequestStats(t *testing.T) {
	t.Parallel()
	var q requestStats
	start := time.Date(2026, 11, 21, 12, 0, 0, 0, time.UTC)
	if got := q.recent(start); got != nil {
		t.Errorf("before the first request: %+v, want no data", got)
	}
	q.observe("/v1/treatments", 200, start, 2*time.Millisecond) // Open the bucket first, because samples that race with a second's first sample may be lost.
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for i := range 25 {
				code, took := 200, 2*time.Millisecond
				if i >= 23 {
					code, took = 503, time.Second
				}
				q.observe("/v1/treatments", code, start, took)
				q.observe("/v1/experiments/{key}/report", 500, start, time.Minute) // Reports are excluded, because no application waits for them.
			}
		})
	}
	all.Wait()
	q.observe("/v1/events", 200, start.Add(time.Second), 2*time.Millisecond)
	got := q.recent(start.Add(time.Second))
	// Only 92 % of the requests are fast, so the 95th percentile is slow.
	if got == nil || got.P95 < time.Second || got.P95 > 1500*time.Millisecond {
		t.Fatalf("%+v, want 95 of 100 to take a second", got)
	}
	if diff := cmp.Diff(&pgcluster.Requests{Count: 102, Failed: 8, P95: got.P95}, got); diff != "" {
		t.Errorf("recent() (-want +got):\n%s", diff)
	}
	if got := q.recent(start.Add(11 * time.Second)); got == nil || got.Count != 1 || got.P95 > 3*time.Millisecond {
		t.Errorf("after 11 s: %+v, want only the request of the last 10 s", got)
	}
	q.observe("/v1/events", 200, start.Add(11*time.Second), time.Millisecond) // reuses the bucket of the first second
	if got := q.recent(start.Add(11 * time.Second)); got == nil || got.Count != 2 || got.Failed != 0 {
		t.Errorf("%+v, want two", got)
	}
}
