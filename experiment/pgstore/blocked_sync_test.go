package pgstore

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/internal/problem"
)

func TestGroup_failsFastInALongOutage(t *testing.T) {
	t.Parallel()
	const usual, upgrade = 15 * time.Second, 45 * time.Second
	for _, tt := range []struct {
		name                 string
		first, later, expect time.Duration // the limit at the start of the outage and after ten seconds, and the effective limit
	}{
		{"an outage", usual, usual, usual},
		{"an upgrade that begins during the outage", usual, upgrade, upgrade},
		{"an upgrade that ends during the outage", upgrade, usual, upgrade},
	} {
		synctest.Test(t, func(t *testing.T) {
			var limit atomic.Int64
			limit.Store(int64(tt.first))
			s := &Store{now: time.Now, maxBlocked: func() time.Duration { return time.Duration(limit.Load()) }}
			s.metrics = newMetrics(s, prometheus.NewRegistry())
			var flushed []int
			recovered := make(chan struct{})
			g := newGroup(s, groupEvent, 100, func(_ context.Context, requests []int) ([]int, error) {
				<-recovered
				flushed = append(flushed, requests...)
				return requests, nil
			})
			go func() { _ = g.run(t.Context()) }()

			started, failedAfter := time.Now(), make(chan time.Duration, 3)
			expectFailure := func(request int) {
				_, err := g.submit(t.Context(), request, 1)
				if p := problem.Classify(err); p == nil || p.Kind.Status != http.StatusServiceUnavailable || !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("%s: request %d returned %v, want a 503 that counts as a timeout", tt.name, request, err)
				}
				failedAfter <- time.Since(started)
			}
			go expectFailure(1) // is being flushed
			<-time.After(10 * time.Second)
			limit.Store(int64(tt.later))
			expectFailure(2) // is queued
			expectFailure(3) // arrives after the limit
			for range 3 {
				if got := <-failedAfter; got != tt.expect {
					t.Errorf("%s: a request failed after %v, want %v", tt.name, got, tt.expect)
				}
			}

			close(recovered)
			synctest.Wait()
			if _, err := g.submit(t.Context(), 4, 1); err != nil || !slices.Equal(flushed, []int{1, 4}) {
				t.Errorf("%s: after the outage, got %v and the flushed requests %v, want 1 and 4", tt.name, err, flushed)
			}
		})
	}
}
