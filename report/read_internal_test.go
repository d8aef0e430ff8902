package report

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLimitSmallRun(t *testing.T) {
	t.Parallel()
	const never = time.Minute
	for name, c := range map[string]struct {
		isSmall       bool
		statementTime time.Duration
		want          time.Duration // when PostgreSQL takes over
	}{
		"a small run on a stalled engine": {true, never, smallRunStall},
		"a small run on a slow engine":    {true, 1400 * time.Millisecond, 4*1400*time.Millisecond + smallRunStall},
		"a large run on a stalled engine": {false, never, never},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				started := time.Now()
				ctx, onProgress, stop := limitSmallRun(t.Context(), func() bool { return c.isSmall })
				defer stop()
				for ctx.Err() == nil && time.Since(started) < never {
					select {
					case <-ctx.Done():
					case <-time.After(c.statementTime):
						onProgress()
					}
				}
				if got := time.Since(started); got != c.want {
					t.Errorf("the engine had %v, want %v", got, c.want)
				}
			})
		})
	}
}

func TestChooseEngineSlots_letsUrgentWorkPassLargeReports(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ isFull, isSmall, guardsNewRun, wantSpare bool }{
		{true, true, false, true}, {true, false, true, true}, {true, false, false, false}, {false, true, true, false},
	} {
		r := reading{Reporter: &Reporter{engineSlots: newLimiter(1, 0), spareEngineSlot: newLimiter(1, 0)}, guardsNewRun: c.guardsNewRun}
		if c.isFull {
			r.engineSlots.running <- struct{}{}
		}
		if isSpare := r.chooseEngineSlots(c.isSmall) == r.spareEngineSlot; isSpare != c.wantSpare {
			t.Errorf("%+v: the computation gets the spare slot: %t", c, isSpare)
		}
	}
}
