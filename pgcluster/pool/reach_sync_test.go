package pool

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestReachability(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var r reachability
		check := func(want time.Duration, wantTried bool) {
			t.Helper()
			if got, tried := r.downtime(); got != want || tried != wantTried {
				t.Errorf("downtime() = %v, %v; want %v, %v", got, tried, want, wantTried)
			}
		}
		check(0, false)
		r.record(false)
		time.Sleep(time.Second)
		r.record(false)
		time.Sleep(time.Second)
		check(2*time.Second, true) // The downtime counts from the first failure.
		r.record(true)
		check(0, true)
		r.record(false)
		check(0, true)
		time.Sleep(time.Second)
		check(time.Second, true)
	})
}
