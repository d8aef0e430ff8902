package fence

import (
	"testing"
	"time"
)

// A suspended host resumes after its lease has expired. The helper gives xpd time to send a heartbeat before it stops
// PostgreSQL.
func TestHelper_dueAfterASuspension(t *testing.T) {
	t.Parallel()
	const second = time.Second
	h := &helper{beat: Beat{Fenced: true, Until: 13 * second}, lastBeatAt: 10 * second, lastStepAt: 10 * second}
	tickUntilDue := func(from, to time.Duration) (due time.Duration) {
		for now := from; now <= to; now += tick {
			if h.isDue(now) {
				return now
			}
		}
		return 0
	}
	if at := tickUntilDue(10*second, 12*second); at > 0 {
		t.Fatalf("due at %v, within the lease", at)
	}
	if at, want := tickUntilDue(20*second, 30*second), 20*second+minSilence; at != want {
		t.Errorf("due at %v, want %v: a second after it woke up", at, want)
	}
	h.beat.Until, h.lastBeatAt = 40*second, 30*second
	if at := tickUntilDue(30*second, 41*second); at != 40*second {
		t.Errorf("due at %v, want it when the next lease ends", at)
	}
	h.stopped = true
	if at := tickUntilDue(41*second, 50*second); at > 0 {
		t.Errorf("due at %v, although PostgreSQL is already stopped", at)
	}
}
