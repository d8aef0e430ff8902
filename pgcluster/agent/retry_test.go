package agent

import (
	"errors"
	"testing"
	"time"
)

func TestFailureStreak(t *testing.T) {
	t.Parallel()
	now := time.Unix(0, 0)
	var r failureStreak
	var last time.Duration
	for range 100 {
		r = r.add("no WAL at 0/"+now.Format("150405"), now)
		pause := r.retryDelay(now)
		if pause < last || pause > maxRetryDelay {
			t.Fatalf("after %v: pause %v, and before it %v", now.Sub(r.since), pause, last)
		}
		if early := now.Sub(r.since) < fastRetryPeriod; early != (pause == retryInterval && !r.isStuck(now)) {
			t.Errorf("after %v: pause %v, stuck %v", now.Sub(r.since), pause, r.isStuck(now))
		}
		last = pause
		now = now.Add(pause)
	}
	if last != maxRetryDelay {
		t.Errorf("the pause ends at %v, want %v", last, maxRetryDelay)
	}
	if r = r.add("another reason", now); r.isStuck(now) || r.retryDelay(now) != retryInterval {
		t.Errorf("another reason counts as the same: %+v", r)
	}
}

func TestBackoff(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		expensive bool
		maxWait   time.Duration
	}{"cheap": {false, longBackoff}, "dear": {true, expensiveBackoff}} {
		var b copyBackoff
		for range 20 {
			_ = b.recordFailure("n1", errors.New("no"), c.expensive)
		}
		if b.wait != c.maxWait {
			t.Errorf("%s: waits %v in the end, want %v", name, b.wait, c.maxWait)
		}
		_ = b.recordFailure("n2", errors.New("no"), c.expensive)
		if b.wait != firstBackoff {
			t.Errorf("%s: waits %v for something else, want %v", name, b.wait, firstBackoff)
		}
	}
}
