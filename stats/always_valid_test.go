package stats_test

import (
	"math/rand/v2"
	"testing"

	"github.com/xpd-platform/xpd/stats"
)

// TestWatched looks at a fair coin and at a biased one a hundred times each.
func TestWatched(t *testing.T) {
	t.Parallel()
	alarmed := func(share float64) float64 {
		const runs, looks, between = 2000, 100, 200
		rng := rand.New(rand.NewPCG(7, 7))
		alarms := 0
		for range runs {
			var heads, units int64
			for range looks {
				for range between {
					units++
					if rng.Float64() < share {
						heads++
					}
				}
				test, err := stats.ChiSquareGOF([]int64{heads, units - heads}, []float64{1, 1})
				if err != nil {
					t.Fatal(err)
				}
				if stats.Watched(test.Statistic.Value, test.DF, units) < 0.05 {
					alarms++
					break
				}
			}
		}
		return float64(alarms) / runs
	}
	if got := alarmed(0.5); got > 0.05 {
		t.Errorf("a fair split is called unfair in %.3f of all runs, want at most 0.05", got)
	}
	if got := alarmed(0.52); got < 0.9 {
		t.Errorf("a split of 52:48 is noticed in %.3f of all runs, want most", got)
	}
}
