package aggregates

import (
	"testing"
	"time"
)

func TestBatchSizer_limitsIdleBatchesByTime(t *testing.T) {
	t.Parallel()
	for want, perChange := range map[int]time.Duration{maxBatchSize: time.Microsecond, 5000: 200 * time.Microsecond, minBatchSize: time.Second} {
		b := newBatchSizer()
		for range 5 {
			b.recordBatch(b.size(false), time.Duration(b.size(false))*perChange)
		}
		if got := b.size(false); got != want {
			t.Errorf("at %v per change, the size is %d, want %d", perChange, got, want)
		}
	}
}

// The throttle allows one batch every two seconds.
func TestBatchSizer_keepsUpWithNewChanges(t *testing.T) {
	t.Parallel()
	b, now := newBatchSizer(), time.Now()
	var queued int64
	for _, c := range []struct{ perSecond, want int }{{100, minBatchSize}, {1500, 4000}, {100, minBatchSize}} {
		for range 100 {
			b.recordBatch(b.size(true), time.Second)
			now, queued = now.Add(2*time.Second), queued+2*int64(c.perSecond)
			if b.isWindowOver(now) {
				b.startWindow(now, queued)
			}
		}
		if got := b.size(true); got != c.want {
			t.Errorf("at %d new changes per second, the size is %d, want %d", c.perSecond, got, c.want)
		}
	}
}
