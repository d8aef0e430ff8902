package poll_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/internal/poll"
)

func TestPace_slowsLoopsOnlyWhileResting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		pace := &poll.Pace{}
		ctx, cancel := context.WithCancel(poll.NewContext(t.Context(), pace))
		defer cancel()
		var paced, unpaced atomic.Int64
		go poll.PaceOf(ctx).Every(ctx, time.Second, 0, func(context.Context) { paced.Add(1) })
		go poll.Every(ctx, time.Second, 0, func(context.Context) { unpaced.Add(1) })
		// expect runs action, waits for d, and checks how often each loop has run meanwhile.
		expect := func(name string, action func(), d time.Duration, wantPaced, wantUnpaced int64) {
			t.Helper()
			synctest.Wait()
			paced.Store(0)
			unpaced.Store(0)
			action()
			time.Sleep(d)
			synctest.Wait()
			if paced.Load() != wantPaced || unpaced.Load() != wantUnpaced {
				t.Errorf("%s: the paced loop ran %d times and the other loop %d times, want %d and %d", name, paced.Load(), unpaced.Load(), wantPaced, wantUnpaced)
			}
		}
		expect("awake", func() {}, time.Minute, 60, 60)
		pace.SetResting(true)
		time.Sleep(2 * poll.RestInterval) // The current pause keeps its length.
		expect("resting", func() {}, time.Minute, 12, 60)
		expect("woken", pace.Wake, 0, 1, 0)
		expect("resting again", func() {}, time.Minute, 12, 60)
		expect("at the end of the rest", func() { pace.SetResting(false) }, 0, 1, 0)
		expect("awake again", func() {}, time.Minute, 60, 60)
	})
}
