package backoff_test

import (
	"math"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/backoff"
)

func TestDelay_doublesUpToTheLimit(t *testing.T) {
	t.Parallel()
	for failures, want := range map[int]time.Duration{
		-1: 0, 0: 0, 1: time.Second, 2: 2 * time.Second, 4: 8 * time.Second, 5: 10 * time.Second, math.MaxInt: 10 * time.Second,
	} {
		if got := backoff.Delay(failures, time.Second, 10*time.Second); got != want {
			t.Errorf("delay after %d failures = %v, want %v", failures, got, want)
		}
	}
}

func TestNext_limitOverridesFirstDelay(t *testing.T) {
	t.Parallel()
	if got := backoff.Next(0, time.Minute, time.Second); got != time.Second {
		t.Errorf("first delay = %v, want the limit of 1s", got)
	}
}
