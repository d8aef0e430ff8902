package results_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/report/internal/results"
)

// A request to recompute must not accept the earlier snapshot of another caller, but a repeated request must not start over.
func TestStore_recomputesAfterTheRequest(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		firstWaits   time.Duration
		want         int64
		wantIsStored bool
	}{
		"another caller is waiting": {time.Hour, 2, false},
		"the request is repeated":   {time.Second, 1, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, s := &counter{refreshAfter: time.Hour, release: make(chan struct{})}, results.New(nil, nil)
			defer s.Start()()
			var first sync.WaitGroup
			defer first.Wait()
			first.Go(func() {
				_, _, _ = results.Get[int64](t.Context(), s, c.job("v1"), results.Wait{Timeout: tt.firstWaits, Recompute: true})
			})
			time.Sleep(time.Minute)
			time.AfterFunc(time.Second, func() { close(c.release) })
			got, origin, err := results.Get[int64](t.Context(), s, c.job("v1"), results.Wait{Timeout: time.Minute, Recompute: true})
			if got != tt.want || origin.IsStored != tt.wantIsStored || err != nil {
				t.Errorf("%s: Get() = %d, %t, %v, want %d, %t", name, got, origin.IsStored, err, tt.want, tt.wantIsStored)
			}
		})
	}
}
